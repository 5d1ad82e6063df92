"""When file systems are grown, and which commands a person gets."""

from dataclasses import replace

import pytest

from qlop.adapters.pve.parsers.parse_usage import parse_file_systems
from qlop.cycle.planner.planner import plan
from qlop.cycle.safety.audit import audit
from qlop.features.software.run.run_records import parse_records
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.guest import Disk
from qlop.model.guest.guest_run import GuestRun, RunKind, RunState
from qlop.model.observed import file_system_sizes
from qlop.model.observed.file_systems import by_hand
from qlop.model.observed.usage import FileSystem
from qlop.model.orders.orders import Freeze
from qlop.model.reading import Known, Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Converged, Hold, held_in
from tests import builders as b
from tests.cycle.safety.one_action import declared, seen
from tests.features.software.test_plans import HEAD


def site(
    runs,
    *,
    gib=8,
    slot="scsi0",
    has_key=True,
    agent="1",
    orders=(),
    hot="do",
    free_gib=900,
    lock="",
):
    disk = Disk(slot=slot, volume="local-lvm:a", storage="local-lvm", size_bytes=gib * GIB)
    config = b.config(b.mark())
    config = replace(config, disks={slot: disk}, options={**config.options, "agent": agent})
    want = b.desired_guest(disks=(DesiredDisk(slot=slot, size_bytes=gib * GIB),))
    want = replace(want, change_policy=ChangePolicy(hot=ChangeMode(hot)))
    stores = [replace(one, used_bytes=one.total_bytes - free_gib * GIB) for one in b.storages()]
    observed = b.observed(b.guest(config=config, lock=lock), stores=stores)
    source = b.plan_input(b.desired(want), observed, orders=orders)
    return seen(declared(source, grows_file_systems=has_key), guest_runs={b.WEB_VMID: runs})


def record(**changes):
    (first,) = plan(site(Known({}))).actions
    run = GuestRun(id="1", at=b.NOW, state=RunState.SUCCEEDED, basis=first.action.basis)
    return Known({RunKind.GROW: replace(run, **{"hardware_id": first.hardware_id} | changes)})


@pytest.mark.parametrize(
    ("make", "sizes", "hold"),
    [
        pytest.param(lambda: site(Known({})), [8], None, id="first"),
        pytest.param(lambda: site(record()), [], None, id="done"),
        pytest.param(lambda: site(record(), gib=9), [9], None, id="grown"),
        pytest.param(lambda: site(record(hardware_id="x")), [8], None, id="clone"),
        pytest.param(lambda: site(Known({}), has_key=False), [], None, id="no-key"),
        pytest.param(lambda: site(Known({}), slot="sata0"), [], None, id="sata"),
        pytest.param(lambda: site(Unknown("off"), agent="0"), [], None, id="no-agent"),
        pytest.param(lambda: site(Unknown("silent")), [], Hold.GUEST_UNREACHABLE, id="silent"),
        pytest.param(
            lambda: site(record(state=RunState.FAILED)), [], Hold.RUN_FAILED, id="failed"
        ),
        pytest.param(
            lambda: site(Known({}), orders=[Freeze(**HEAD)]), [], Hold.FROZEN, id="frozen"
        ),
        pytest.param(lambda: site(Known({}), hot="ask"), [], Hold.APPROVAL, id="ask"),
        pytest.param(lambda: site(Known({}), hot="window"), [], Hold.WINDOW, id="window"),
        pytest.param(lambda: site(Known({}), hot="warn"), [], None, id="report"),
        pytest.param(lambda: site(Known({}), gib=64, free_gib=2), [64], None, id="thin"),
        pytest.param(
            lambda: site(Known({}), gib=640, free_gib=2), [], Hold.NO_CAPACITY, id="thin-and-full"
        ),
    ],
)
def test_growth_runs_once_for_each_size_and_its_trouble_holds_no_guest(make, sizes, hold):
    source = make()
    found = plan(source)

    assert [disk[1] // GIB for one in found.actions for disk in one.action.disks] == sizes
    holds = [
        held.reason for one in found.object_verdicts.values() if (held := held_in(one.verdict))
    ]
    assert holds == ([hold] if hold else [])
    assert sizes or hold is Hold.FROZEN or isinstance(found.verdicts["web"].verdict, Converged)
    assert not audit(source, found)


@pytest.mark.parametrize("lock", ["backup", "snapshot", "migrate"])
def test_growth_waits_for_a_task_of_pve(lock):
    assert not plan(site(Known({}), lock=lock)).actions


def test_vm_that_qlop_cannot_reach_is_told_how_to_opt_out():
    (found,) = plan(site(Unknown("silent"))).object_verdicts.values()

    assert "growFilesystems: false" in held_in(found.verdict).remedy


def test_audit_refuses_a_growth_that_the_policy_holds():
    found = audit(site(Known({}), hot="ask"), plan(site(Known({}))))

    assert "lacks a required approval" in str(found)


def test_commands_are_those_for_the_grown_disk():
    rows = [
        {"name": name, "type": "ext4", "mountpoint": f"/{name}", "used-bytes": 1, "total-bytes": 9}
        | {"disk": [{"serial": f"0QEMU_QEMU_HARDDISK_drive-{slot}"}]}
        for name, slot in (("sda1", "scsi10"), ("sdb", "scsi1"))
    ]
    found = parse_file_systems({"result": rows}).value.file_systems

    assert by_hand(found, ["scsi1"]).startswith("To grow /sdb by hand, run `resize2fs /dev/sdb`")
    assert "`" not in by_hand(found, ["scsi2"])


@pytest.mark.parametrize(
    ("end", "layouts"),
    [
        ("", []),
        (" statuses=scsi0:11,virtio1:15, sizes=", ["SWAP_LAST", "RAID"]),
        (" statuses=scsi0:11,scsi1:1, sizes=7:8,", []),
        (" statuses=scsi0:99, sizes=", []),
    ],
    ids=["release-1.5", "refused", "also-a-failure", "newer-release"],
)
def test_record_is_a_refusal_only_if_nothing_else_has_failed(end, layouts):
    head = f"grow {'a' * 16} at=1 guest=g basis=b fallback= 7 failed 0 0"

    run = parse_records(f"{head} scsi0 is in use at /`reboot`. {end}\n")[RunKind.GROW]

    assert [layout.name for _, layout in run.refused] == layouts
    assert run.error == "scsi0 is in use at /?reboot?."
    assert run.good_digest == ("b" if end else "")


def test_ext4_that_fills_its_reserve_has_not_grown():
    def root(used_gib, total_gib):
        return [FileSystem(mountpoint="/", used_bytes=used_gib * GIB, total_bytes=total_gib * GIB)]

    before = file_system_sizes.of(root(90, 95))

    assert not file_system_sizes.has_grown(before, root(99, 99))
    assert file_system_sizes.has_grown(before, root(90, 96))
    assert file_system_sizes.has_grown(file_system_sizes.of(root(100, 100)), root(97, 98))


@pytest.mark.parametrize(
    ("error", "failed_mounts", "has_mounted"),
    [
        ("any text statuses=scsi5:1, sizes=", set(), True),
        ("scsi0 did not grow: x. statuses=mount_scsi5:1,scsi0:11, sizes=", {"scsi5"}, False),
        ("scsi0 did not grow: x.", set(), True),
        ("scsi5 is not mounted: x. scsi0 did not grow: x.", {"scsi5"}, False),
        ("it did not end within 600 s", set(), False),
    ],
    ids=["growth", "mount", "growth-of-1.5", "mount-of-1.5", "timeout"],
)
def test_record_tells_a_failed_mount_from_a_failed_growth(error, failed_mounts, has_mounted):
    head = f"grow {'a' * 16} at=1 guest=g basis=b fallback= 7 failed 0 0"

    run = parse_records(f"{head} {error}\n")[RunKind.GROW]

    assert run.failed_mounts == failed_mounts
    assert (run.good_digest == "b") is has_mounted
