"""Each changed key has one outcome, and the exit code and the texts of a plan follow from it."""

from dataclasses import replace

import pytest

from qlop.cli.client import daemon_plan
from qlop.manifest.load import load
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.outcomes.key_outcome import grouped
from qlop.model.plan.preview import Preview
from qlop.model.text.line import plain
from qlop.reporting.render.outcomes import counts_text, lacking
from qlop.reporting.render.plan import plan_lines
from qlop.reporting.render.preview import preview_document, preview_lines
from qlop.reporting.render.preview_markdown import preview_markdown
from qlop.rules.config import instance_id
from qlop.rules.outcomes import all_guests, inside
from tests import builders as b
from tests.cycle.planner import planning
from tests.laws.outcomes.cases import KEY, OTHER_KEY
from tests.manifest import trees

DRIVE = b.disk("ide2", volume="nas:vm-10000-cloudinit", media="cdrom")
ANI, BUDI = "ssh-ed25519 AAAAani ani", "ssh-ed25519 AAAAbudi budi"


def previewed(old, new, *, disks=(DRIVE,), power=Power.RUNNING, **more):
    """Return the plan for a VM that has the options ``old``, and should have ``new``."""
    guest = b.guest(config=b.config(b.mark(), options=old, disks=disks), power=power)
    base = b.desired(b.desired_guest(options=old, power=power, **more))
    want = b.desired(b.desired_guest(options=new, power=power, **more))
    source = planning.source_of(want, b.observed(guest))
    plan = planning.audited(source)
    return Preview(plan=plan, is_seen_whole=True, outcomes=all_guests.outcomes(source, plan, base))


def words(preview):
    return {one.key: one.outcome.value for one in preview.outcomes}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({}, {"onboot": "1"}, {"onBoot": "now"}),
        ({}, {"ciuser": "ani"}, {"cloudInit.user": "waits-for-boot"}),
        ({"sshkeys": ANI}, {"sshkeys": f"{ANI}\n{BUDI}"}, {"cloudInit.sshKeys": "waits-for-boot"}),
        ({"sshkeys": ANI}, {"sshkeys": BUDI}, {"cloudInit.sshKeys": "waits-for-boot"}),
        (
            {"sshkeys": f"{ANI}\n{BUDI}"},
            {"sshkeys": BUDI},
            {"cloudInit.sshKeys": "new-guest-only"},
        ),
        ({"onboot": "1"}, {}, {"onBoot": "no-effect"}),
        ({"onboot": "0"}, {}, {"onBoot": "now"}),
        ({}, {"cores": "4", "onboot": "1"}, {"cpu.cores": "waits-for-person", "onBoot": "now"}),
        (
            {"cicustom": {"user": "nas:snippets/u.yaml"}},
            {"cicustom": {"user": "nas:snippets/u.yaml"}, "ciuser": "ani"},
            {"cloudInit.user": "no-effect"},
        ),
    ],
)
def test_changed_key_has_one_outcome(old, new, expected):
    assert words(previewed(old, new)) == expected


@pytest.mark.parametrize(("user", "comparisons"), [("ani", 0), ("budi", 1)])
def test_whole_guest_is_compared_only_for_a_key_that_it_lacks(monkeypatch, user, comparisons):
    options = {"onboot": "1", "ciuser": "ani"}
    guest = b.guest(config=b.config(b.mark(), options=options, disks=(DRIVE,)))
    want = b.desired(b.desired_guest(options=options | {"ciuser": user}))
    source = planning.source_of(want, b.observed(guest))
    plan = replace(planning.audited(source), actions=())
    standing = instance_id.standing
    calls = []

    def counted(*arguments):
        calls.append(arguments)
        return standing(*arguments)

    monkeypatch.setattr(instance_id, "standing", counted)

    all_guests.changed_keys(source, plan, None, with_lacking=True)

    assert len(calls) == comparisons


def test_disk_stays_when_a_revert_removes_its_storage():
    guest = b.guest(config=b.config(b.mark(), disks=(b.disk(),)))
    base, want = (
        b.desired(
            b.desired_guest(disks=(DesiredDisk(slot="scsi0", size_bytes=None, storage=one),))
        )
        for one in ("nas", None)
    )
    source = planning.source_of(want, b.observed(guest))

    (found,) = all_guests.outcomes(source, planning.audited(source), base)

    assert (found.key, found.outcome.value) == ("disks.scsi0.storage", "no-effect")


def test_vm_without_a_drive_gets_nothing_and_its_verdict_says_so():
    assert words(previewed({}, {"ciuser": "ani"}, disks=())) == {"cloudInit.user": "no-effect"}
    settled = previewed({"ciuser": "ani"}, {"ciuser": "ani"}, disks=()).plan
    assert "no cloud-init drive: cloudInit.user" in planning.verdict(settled).note


def test_value_that_is_written_ahead_waits_for_the_approval_of_its_reboot():
    found = previewed({}, {"cores": "4"}, change_policy=ChangePolicy(writes_ahead=True))

    assert words(found) == {"cpu.cores": "waits-for-person"}


def test_reboot_by_qlop_brings_the_values_of_cloud_init_too():
    policy = ChangePolicy(reboot=ChangeMode.DO)
    found = previewed({}, {"cores": "4", "ciuser": "ani"}, change_policy=policy)

    assert words(found) == {"cpu.cores": "now", "cloudInit.user": "now"}


@pytest.mark.parametrize("mode", [ChangeMode.WARN, ChangeMode.IGNORE])
def test_change_that_is_only_reported_has_no_effect(mode):
    found = previewed({}, {"cores": "4"}, change_policy=ChangePolicy(fields={"cores": mode}))

    assert words(found) == {"cpu.cores": "no-effect"}


@pytest.mark.parametrize(("mode", "code"), [("ask", 2), ("window", 2), ("warn", 0)])
def test_waiting_change_gives_the_exit_code_for_changes(mode, code):
    policy = ChangePolicy(fields={"onboot": ChangeMode(mode)})
    found = previewed({}, {"onboot": "1"}, change_policy=policy)

    assert (found.plan.actions, daemon_plan.exit_code(preview_document(found))) == ((), code)


def test_summary_has_the_impact_of_requests_and_counts_the_warnings():
    found = previewed({}, {"cores": "4", "ciuser": "ani"}, disks=())

    summary = plain(preview_lines(found)).splitlines()[-1]

    assert summary.endswith("worst impact: reboot. But in 1 guest a change has no effect.")


def test_guests_with_one_reason_share_a_line():
    (one,) = previewed({}, {"ciuser": "ani"}).outcomes
    other = replace(one, guest="db", remedy=one.remedy.replace("web", "db"))

    (group,) = grouped([one, other])

    assert "`qlop restart web`" in one.remedy
    assert (group.guests, "`qlop restart NAME`" in group.remedy) == (("web", "db"), True)


def changed(old, new, guest, **more):
    """Return the plan for a guest whose manifests change from ``old`` to ``new``."""
    source = planning.source_of(b.desired(*new, **more), b.observed(guest))
    plan = planning.audited(source)
    found = all_guests.outcomes(source, plan, b.desired(*old, **more))
    return Preview(plan=plan, is_seen_whole=True, outcomes=found)


def texts(preview):
    """Return the plan and the comment without its details, each in one line."""
    comment = preview_markdown(preview).partition("<details>")[0]
    return [" ".join(one.split()) for one in (plain(preview_lines(preview)), comment)]


def with_disk(size_gib=20, storage="local-lvm", *, drive=""):
    disks = [DesiredDisk(slot="scsi0", storage=storage, size_bytes=size_gib << 30)]
    if drive:
        disks.append(
            DesiredDisk(slot="ide2", storage=drive, size_bytes=None, volume=CLOUD_INIT_VOLUME)
        )
    return b.desired_guest(disks=tuple(disks))


def vm(*disks):
    system = b.disk("scsi0", volume="local-lvm:vm-10000-disk-0", size_gib=20)
    return b.guest(config=b.config(b.mark(), disks=(system, *disks)))


def test_removed_guest_that_keeps_running_is_told():
    found = changed([b.desired_guest()], [], b.guest())

    (one,) = found.outcomes
    assert (one.outcome.value, "keeps running" in one.reason) == ("no-effect", True)
    assert "prune: {services: {web: stop}}" in one.remedy


def test_grown_disk_of_a_vm_names_its_file_system():
    found = changed([with_disk()], [with_disk(30)], vm())

    assert words(found) == {"disks.scsi0.size": "now"}
    assert all("not the file system" in text for text in texts(found))
    assert counts_text(lacking(found.outcomes)) == "in 1 guest a change needs a step by you"


def test_new_drive_says_that_it_needs_cloud_init():
    found = changed([with_disk()], [with_disk(drive="local-lvm")], vm())

    assert all("cloud-init is installed" in text for text in texts(found))


def test_drive_that_only_follows_the_system_disk_is_no_changed_key():
    old, new = with_disk(drive="local-lvm"), with_disk(storage="nas", drive="nas")
    drive = b.disk("ide2", volume="local-lvm:vm-10000-cloudinit", media="cdrom")

    assert [*words(changed([old], [new], vm(drive)))] == ["disks.scsi0.storage"]


def test_plan_says_what_an_approval_does_not_bring():
    policy = ChangePolicy(fields={"ciuser": ChangeMode.ASK})
    found = previewed({}, {"ciuser": "ani"}, change_policy=policy)

    assert words(found) == {"cloudInit.user": "waits-for-person"}
    assert all("only at a boot" in text for text in texts(found))


def test_container_is_told_nothing_about_a_vm():
    want = replace(b.desired_guest(), kind=GuestKind.CONTAINER)

    assert inside.reach(want, None, "hostname", "wiki").remedy == "Run `qlop restart NAME`."


def test_rotated_key_says_how_the_new_key_arrives():
    (one,) = previewed({"sshkeys": ANI}, {"sshkeys": BUDI}).outcomes

    assert "`qlop restart web`" in one.remedy
    assert "old SSH key stays" in one.reason


def test_old_key_is_named_if_qlop_reboots_the_vm_anyway():
    policy = ChangePolicy(reboot=ChangeMode.DO)
    found = previewed({"sshkeys": ANI}, {"sshkeys": BUDI, "cores": "4"}, change_policy=policy)

    assert words(found) == {"cpu.cores": "now", "cloudInit.sshKeys": "new-guest-only"}
    assert not any("qlop restart" in text for text in texts(found))


def with_keys(default, own=(), *, kind="container"):
    """Return manifests with ``default`` as cloudInit.sshKeys of the defaults."""
    defaults = f"defaults: {{cloudInit: {{sshKeys: {[*default]}}}}}" if default else "defaults: {}"
    spec, part = (trees.VM, "cloudInit") if kind == "vm" else (trees.CONTAINER, "container")
    keys = f"\n{part}: {{sshKeys: {[*own]}}}" if own else ""
    loaded = load(trees.tree(trees.cluster(f"{defaults}\n"), trees.service(spec + keys)))
    assert loaded.desired is not None, loaded.findings
    return loaded.desired


def between(base, want):
    source = planning.source_of(want, b.observed())
    assert all_guests.differ(base, want)
    return all_guests.outcomes(source, planning.audited(source), base)


@pytest.mark.parametrize(
    ("old", "new", "own", "is_named"),
    [
        ((), (KEY,), (), True),
        ((KEY,), (OTHER_KEY,), (), True),
        ((KEY,), (), (), True),
        ((), (KEY, OTHER_KEY), (KEY,), True),
        ((), (KEY,), (KEY, OTHER_KEY), False),
    ],
)
def test_container_is_named_if_the_default_keys_of_vms_change(old, new, own, is_named):
    found = between(with_keys(old, own), with_keys(new, own))

    told = [(one.key, one.outcome.value, "authorized_keys" in one.remedy) for one in found]
    assert told == ([("cloudInit.sshKeys", "no-effect", True)] if is_named else [])


def test_own_keys_of_a_service_are_told_how_to_follow_the_defaults():
    (one,) = between(with_keys((), (KEY,), kind="vm"), with_keys((OTHER_KEY,), (KEY,), kind="vm"))

    assert "move the SSH keys" in one.remedy


def test_guests_with_one_note_share_a_line():
    plan = previewed({"ciuser": "ani"}, {"ciuser": "ani"}, disks=()).plan
    other = replace(plan.verdicts["web"], subject="db")

    text = plain(plan_lines(replace(plan, verdicts={**plan.verdicts, "db": other})))

    assert (text.count("note: "), "note: db, web: no effect" in text) == (1, True)
