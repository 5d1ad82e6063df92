"""Which disks qlop may format, and what the journal keeps of them."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal.compact import outdated
from qlop.adapters.pve.parsers.parse_usage import parse_mount_table
from qlop.cycle.executor.intent import intended_for
from qlop.cycle.planner.planner import plan
from qlop.cycle.safety.audit import audit
from qlop.manifest.schema.guest.hardware import Disk
from qlop.model.action import expect
from qlop.model.action.action import GrowFileSystems, WriteFile
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredDisk, EmptySource
from qlop.model.features.files import DesiredFile
from qlop.model.guest.device import empty_slots
from qlop.model.guest.guest import FileLocation
from qlop.model.guest.guest_run import GuestRun, RunKind, RunState
from qlop.model.guest.health import Condition
from qlop.model.history.folds.empty_disks import EmptyDiskFold
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import OURS, Finished, GuestsSeen, Outcome
from qlop.model.ids import CycleId
from qlop.model.reading import Absent, Known, Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.preconditions.readiness import readiness_of
from tests import builders as b
from tests.cycle.safety.features.test_software import SCRIPT
from tests.cycle.safety.one_action import declared, seen
from tests.features.software.test_growth import site

KEY = (b.WEB_VMID, "scsi1")


def mounting(created, gap=()):
    source = site(Known({}), slot="scsi1", has_key=False)
    disk = DesiredDisk(slot="scsi1", size_bytes=8 * GIB, path="/srv/a", file_system="xfs")
    history = replace(source.history, empty_disks=created, gap=gap)
    return replace(source, desired=b.desired(b.desired_guest(disks=(disk,))), history=history)


@pytest.mark.parametrize(
    ("created", "gap", "new_file_system"),
    [
        pytest.param({KEY: "local-lvm:a"}, (), "xfs", id="created"),
        pytest.param({KEY: ""}, (), "xfs", id="just-created"),
        pytest.param({}, (), "", id="adopted"),
        pytest.param({KEY: "local-lvm:b"}, (), "", id="swapped-by-hand"),
        pytest.param({KEY: "local-lvm:a"}, ("a sign",), "", id="gap"),
    ],
)
def test_only_a_disk_that_qlop_has_created_may_be_formatted(created, gap, new_file_system):
    source, with_proof = mounting(created, gap), plan(mounting({KEY: ""}))
    found = plan(source)

    (mount,) = found.actions[0].action.mounts
    assert mount.new_file_system == new_file_system
    assert not audit(source, found)
    assert bool(audit(source, with_proof)) == (not new_file_system)
    assert with_proof.seen.new_volumes == ((*KEY, "local-lvm:a"),)


def test_only_an_allocation_is_an_empty_disk():
    options = {
        "scsi0": "nas:0,import-from=nas:import/a.qcow2",
        "scsi1": "nas:0.5,backup=0",
        "scsi2": "nas:110/vm-110-disk-0.raw",
        "scsi3": "/dev/disk/by-id/usb-0:0",
        "ide2": "nas:cloudinit",
        "efidisk0": "nas:1",
    }
    assert empty_slots(options) == ["scsi1"]


@pytest.mark.parametrize(
    ("verb", "expects", "stays"),
    [
        (Verb.START, {}, True),
        (Verb.GROW_FILE_SYSTEMS, expect.MOUNTED.of(["scsi2"]), True),
        (Verb.GROW_FILE_SYSTEMS, expect.MOUNTED.of(["scsi1"]), False),
        (Verb.CONFIGURE, expect.OWNER.of(OURS), False),
        (Verb.HAND_OVER, expect.SLOT.of("scsi1"), False),
        (Verb.RESTORE, {}, False),
        (Verb.CLONE, {}, False),
    ],
)
def test_proof_ends_when_the_disk_may_have_data(verb, expects, stays):
    disks, first = EmptyDiskFold(), replace(b.intended(), vmid=b.WEB_VMID)
    disks.succeed(replace(first, verb=Verb.CREATE, expects=expect.EMPTY_DISKS.of(["scsi1"])))
    for volume in ("nas:a", "nas:b"):
        disks.see(GuestsSeen(at=b.NOW, new_volumes=((*KEY, volume),)))
    disks.succeed(replace(first, verb=verb, expects=expects))

    assert disks.volumes == ({KEY: "nas:a"} if stays else {})


def test_playbooks_wait_for_the_mount():
    source = declared(mounting({KEY: ""}), provision=SCRIPT)

    found = plan(source)

    assert [type(one.action) for one in found.actions] == [GrowFileSystems]
    assert held_in(found.object_verdicts["provision/web"].verdict).reason is Hold.DEPENDENCY


@pytest.mark.parametrize("path", ["/", "srv", "/srv/", "/a/../b", "/a//b", "/a\n", "/a\tb"])
def test_invalid_path_is_refused(path):
    assert Disk.model_validate({"path": "/it's a"}).path
    with pytest.raises(ValueError, match="path"):
        Disk.model_validate({"path": path})


@pytest.mark.parametrize("is_mounted", [False, True])
def test_compaction_neither_loses_nor_revives_the_proof(is_mounted):
    def done(number, verb, expects):
        one = replace(b.intended(), vmid=b.WEB_VMID, verb=verb, expects=expects, attempt=number)
        return one, Finished(
            at=b.NOW, action=one.action, attempt=number, outcome=Outcome.SUCCEEDED
        )

    records = [
        *done(1, Verb.CONFIGURE, expect.EMPTY_DISKS.of(["scsi1"])),
        GuestsSeen(at=b.NOW, new_volumes=((*KEY, "nas:a"),)),
        *done(2, Verb.GROW_FILE_SYSTEMS, expect.MOUNTED.of(["scsi1"] * is_mounted)),
        *done(3, Verb.GROW_FILE_SYSTEMS, {}),
        GuestsSeen(at=b.NOW),
    ]
    gone = outdated(records, fold(records), b.NOW + timedelta(days=1))

    kept = fold(one for index, one in enumerate(records) if index not in gone)
    assert gone
    assert kept.empty_disks == ({} if is_mounted else {KEY: "nas:a"})


def finished(planned, at=b.NOW):
    """Return the records of a planned action that has succeeded."""
    intended = intended_for(planned, cycle=CycleId("c"), attempt=1, at=at)
    return [intended, Finished(at=at, action=planned.id, attempt=1, outcome=Outcome.SUCCEEDED)]


def creation(path, age=timedelta(0)):
    """Return the records of the creation of a VM with an empty disk."""
    disk = DesiredDisk(slot="scsi1", storage=b.LOCAL, size_bytes=8 * GIB, path=path)
    want = b.desired_guest(disks=(disk,), vmid=b.WEB_VMID, source=EmptySource())
    return finished(plan(b.plan_input(b.desired(want), b.observed())).actions[0], b.NOW - age)


@pytest.mark.parametrize(
    ("path", "hours", "new_file_system"), [("", 1, "xfs"), ("", 25, ""), ("/srv/a", 999, "xfs")]
)
def test_disk_that_may_be_in_raw_use_is_not_formatted(path, hours, new_file_system):
    source = replace(mounting({}), history=fold(creation(path, timedelta(hours=hours))))

    (mount,) = plan(source).actions[0].action.mounts

    assert mount.new_file_system == new_file_system
    assert bool(audit(source, plan(mounting({KEY: ""})))) == (not new_file_system)


@pytest.mark.parametrize("path", ["", "/srv/a"])
def test_only_a_new_guest_is_not_ready_before_its_mount(path):
    def is_ready(records):
        one = replace(source, history=fold(records))
        return readiness_of(PlanBuilder(one), one.desired.guests["web"])[0] is Condition.HEALTHY

    records = creation(path)
    source = replace(mounting({}), history=fold(records))
    (mount,) = plan(source).actions

    assert is_ready(records) == (not path)
    assert not audit(source, plan(source))
    records += [
        *finished(mount),
        *finished(replace(mount, action=replace(mount.action, mounts=()))),
    ]
    gone = outdated(records, fold(records), b.NOW + timedelta(days=1))
    assert is_ready(one for index, one in enumerate(records) if index not in gone)


@pytest.mark.parametrize(
    ("file", "state", "is_written"),
    [
        ("/srv/a/x", None, False),
        ("/srv/a/x", RunState.FAILED, False),
        ("/srv/a/x", RunState.SUCCEEDED, True),
        ("/srv/ab", None, True),
    ],
)
def test_file_below_the_path_waits_for_the_mount(file, state, is_written):
    source = mounting({KEY: ""})
    (mount,) = plan(source).actions
    if state is not None:
        basis, own = mount.action.basis, mount.hardware_id
        run = GuestRun(id="1", at=b.NOW, state=state, basis=basis, hardware_id=own)
        table = listing(at_path()) if state is RunState.SUCCEEDED else listing()
        runs, mounts = {b.WEB_VMID: Known({RunKind.GROW: run})}, {b.WEB_VMID: Known(table)}
        source = seen(source, guest_runs=runs, mounts=mounts)
    source = declared(source, files=(DesiredFile(path=file, content="x"),))
    place = FileLocation(vmid=b.WEB_VMID, node=b.PVE1, path=file)

    found = plan(seen(source, guest_files={place: Absent()}))

    assert any(isinstance(one.action, WriteFile) for one in found.actions) == is_written


def listing(*rows):
    """Return the agent's list of a VM whose system is on sda1."""
    return parse_mount_table({"result": [*rows, {"mountpoint": "/", "name": "sda1"}]}).value


def at_path(name="sdb", **disk):
    return {"mountpoint": "/srv/a", "name": name, "disk": [disk] if disk else []}


def scsi(name):
    return {"bus-type": "scsi", "serial": f"0QEMU_QEMU_HARDDISK_{name}"}


def virtio(address):
    return {"bus-type": "virtio", "pci-controller": {"slot": address}}


@pytest.mark.parametrize(
    ("slot", "rows", "lacks"),
    [
        pytest.param("scsi1", [], True, id="absent"),
        pytest.param("scsi1", [at_path()], False, id="without-sizes-and-disk"),
        pytest.param("scsi1", [at_path(**scsi("drive-scsi1"))], False, id="scsi"),
        pytest.param("scsi1", [at_path(**scsi("drive-scsi10"))], True, id="other-scsi"),
        pytest.param("scsi1", [at_path(**scsi("DATA"))], True, id="other-serial"),
        pytest.param("scsi10", [at_path(**scsi("DATA"))], False, id="serial"),
        pytest.param("scsi1", [at_path(**virtio(11))], True, id="other-bus"),
        pytest.param("virtio1", [at_path(**virtio(11))], False, id="virtio"),
        pytest.param("virtio7", [at_path(**virtio(2))], False, id="virtio-behind-bridge"),
        pytest.param("virtio1", [at_path(**virtio(12))], True, id="other-virtio"),
        pytest.param("scsi1", [at_path("sda1")], True, id="bind-mount-of-the-system"),
        pytest.param("scsi1", [at_path("sda1"), at_path()], True, id="hidden"),
        pytest.param("scsi1", [{"mountpoint": "/b", "name": "sdb"}, at_path()], False, id="twice"),
        pytest.param(
            "scsi1", [*({"mountpoint": f"/{n}"} for n in range(99)), at_path()], False, id="many"
        ),
    ],
)
def test_path_needs_the_file_system_of_its_own_disk(slot, rows, lacks):
    with_serial = replace(b.disk("scsi10"), properties={"serial": "DATA"})
    disks = {"scsi1": b.disk("scsi1"), "scsi10": with_serial}
    assert listing(*rows).lacks("/srv/a", slot, disks) == lacks


def after_mount(table, error=""):
    """Return a VM with a script, whose disk qlop has mounted once."""
    source = mounting({KEY: ""})
    (mount,) = plan(source).actions
    basis, own = mount.action.basis, mount.hardware_id
    run = GuestRun(id="1", at=b.NOW, state=RunState.SUCCEEDED, basis=basis, hardware_id=own)
    if error:
        fallback = "" if "did not grow" in error else basis
        run = replace(run, state=RunState.FAILED, error=error, fallback=fallback)
        run = replace(run, only_growth_failed="did not grow" in error)
    runs = {b.WEB_VMID: Known({RunKind.GROW: run})}
    return declared(seen(source, guest_runs=runs, mounts={b.WEB_VMID: table}), provision=SCRIPT)


@pytest.mark.parametrize("error", ["", "it was interrupted", "scsi0 did not grow: it has swap"])
def test_missing_mount_asks_formats_nothing_and_keeps_the_script_out(error):
    source = after_mount(Known(listing()), error)

    found = plan(source)

    (request,) = found.awaiting_approval
    assert "scsi1 is not mounted at /srv/a" in request.reason
    assert [one.new_file_system for one in request.action.mounts] == [""]
    assert not found.actions
    assert held_in(found.object_verdicts["provision/web"].verdict).reason is Hold.DEPENDENCY
    assert "again without an approval" in str(audit(source, replace(found, actions=(request,))))


@pytest.mark.parametrize(
    ("table", "path", "asks", "runs"),
    [
        pytest.param(Known(listing()), "/srv/a", True, False, id="missing"),
        pytest.param(Unknown("no answer"), "/srv/a", False, False, id="unknown"),
        pytest.param(Known(listing(at_path())), "/srv/a", False, True, id="mounted"),
        pytest.param(Known(listing()), "/srv/b", False, True, id="new-path"),
    ],
)
def test_run_for_a_moved_disk_waits_while_its_mount_may_be_missing(table, path, asks, runs):
    source = after_mount(Known(listing()))
    (watched,) = plan(source).seen.watched
    have, want = source.observed.guests[b.WEB_VMID].config.value, source.desired.guests["web"]
    moved = replace(have, disks={"scsi1": replace(have.disks["scsi1"], volume="local-lvm:b")})
    source = seen(source, guests={b.WEB_VMID: b.guest(config=moved)}, mounts={b.WEB_VMID: table})
    desired = b.desired(replace(want, disks=(replace(want.disks[0], path=path),)))
    history = replace(source.history, watched={b.WEB_VMID: watched}, empty_disks={})

    found = plan(replace(source, desired=desired, history=history))

    assert [one.action.remounts for one in found.awaiting_approval] == [("scsi1",)] * asks
    assert any(isinstance(one.action, GrowFileSystems) for one in found.actions) is runs


@pytest.mark.parametrize(
    "table",
    [Unknown("no answer"), Known(replace(listing(), boots_until=b.NOW + timedelta(minutes=1)))],
    ids=["silent", "booting"],
)
def test_unknown_mount_neither_matches_nor_asks(table):
    found = plan(after_mount(table))

    assert held_in(found.object_verdicts["file-systems/web"].verdict)
    assert not found.awaiting_approval
    assert not found.actions
