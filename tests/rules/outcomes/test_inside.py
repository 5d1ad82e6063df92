"""A plan says when a value arrives inside a guest, and what a person does if it never will."""

from dataclasses import replace

import pytest

from qlop.model.desired.change_policy import ChangeMode, ChangePolicy
from qlop.model.desired.state import DesiredDisk, EmptySource
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.outcomes.key_outcome import TakesEffect
from qlop.model.units import GIB
from qlop.rules.config.instance_id import Standing
from qlop.rules.outcomes import inside, keys, mounts
from tests import builders as b

NOW, BOOT = TakesEffect.NOW, TakesEffect.WAITS_FOR_BOOT
NEW_ONLY, NEVER = TakesEffect.NEW_GUEST_ONLY, TakesEffect.NO_EFFECT
ANI, BUDI = "ssh-ed25519 AAAAani ani", "ssh-ed25519 AAAAbudi budi"
DRIVE = b.disk("ide2", volume="nas:vm-10000-cloudinit", media="cdrom")
WINDOWS, AGENT = {"ostype": "win11"}, {"agent": {"enabled": "1"}}
FIXED = {"ipconfig0": {"ip": "10.0.0.5/24"}}
META = {"cicustom": {"meta": "nas:snippets/meta.yaml"}}
USER_DATA = {"cicustom": {"user": "nas:snippets/user.yaml"}}
VM = b.desired_guest(disks=(DesiredDisk(slot="scsi1", size_bytes=GIB),))
STOPPED = replace(VM, power=Power.STOPPED)
FORBIDS = replace(VM, change_policy=ChangePolicy(hot=ChangeMode.WARN))
ASKS = replace(VM, change_policy=ChangePolicy(hot=ChangeMode.ASK))


def config(options):
    disks = [DRIVE, b.disk("scsi1")]
    return b.config(b.mark(), options=options, disks=disks, nics=[b.nic(), b.nic("net1")])


def said(reach):
    return f"{reach.reason} {reach.remedy}"


@pytest.mark.parametrize(
    ("options", "field", "value", "outcome", "words"),
    [
        ({}, "cicustom.vendor", "nas:snippets/v.yaml", NEW_ONLY, "does not run again"),
        ({}, "ciuser", "", NEW_ONLY, "removes no user"),
        (META, "ciuser", "ani", NEW_ONLY, "another instance-id"),
        (META, "sshkeys", ANI, NEW_ONLY, "only then remove an old key"),
        (USER_DATA, "sshkeys", ANI, NEVER, "only then remove an old key"),
        (WINDOWS | FIXED, "searchdomain", "lan", NEVER, "no search domains"),
        (WINDOWS | {"sshkeys": ANI}, "sshkeys", BUDI, BOOT, "removes all other keys"),
        (FIXED | {"ipconfig1": {"ip": "dhcp"}}, "nameserver", "10.0.0.1", BOOT, "DHCP server too"),
    ],
)
def test_value_for_cloud_init(options, field, value, outcome, words):
    reach = inside.reach(VM, config(options), field, value)

    assert reach.outcome is outcome
    assert words in said(reach)


@pytest.mark.parametrize(
    ("standing", "options", "outcome", "words"),
    [
        (Standing.UNCHANGED, {}, NOW, "has not booted since"),
        (Standing.KNOWN, {}, NEW_ONLY, "cloud-init clean"),
        (Standing.KNOWN, WINDOWS | {"sshkeys": BUDI}, NEW_ONLY, "add it there. Log in with"),
        (Standing.SAME_ID, WINDOWS | USER_DATA, NEW_ONLY, "reads this value only once"),
    ],
)
def test_ssh_key_depends_on_the_earlier_boots(standing, options, outcome, words):
    reach = inside.reach(VM, config(options), "sshkeys", ANI, standing=standing)

    assert reach.outcome is outcome
    assert words in said(reach)


@pytest.mark.parametrize(
    ("options", "field", "value", "outcome", "words"),
    [
        ({}, keys.SSH_KEYS, ANI, NEW_ONLY, "/root/.ssh/authorized_keys"),
        ({}, "timezone", "", NEW_ONLY, "leaves the present one"),
        ({}, "timezone", "UTC", BOOT, "write power: running"),
        ({}, "net0.ip", "dhcp", BOOT, "only when it starts"),
        ({"ostype": "unmanaged"}, "timezone", "UTC", NEVER, "writes no file"),
    ],
)
def test_value_for_a_stopped_container(options, field, value, outcome, words):
    reach = inside.reach(replace(STOPPED, kind=GuestKind.CONTAINER), config(options), field, value)

    assert reach.outcome is outcome
    assert words in said(reach)


@pytest.mark.parametrize(
    ("want", "options", "outcome", "words"),
    [
        (VM, AGENT, NOW, ""),
        (STOPPED, AGENT, BOOT, "only in a running VM"),
        (VM, {}, NEVER, "Install qemu-guest-agent"),
        (VM, WINDOWS | AGENT, NEVER, "file system of Windows"),
        (FORBIDS, AGENT, NEVER, "hot: ask"),
    ],
)
def test_mount_and_growth_have_the_same_obstacles(want, options, outcome, words):
    have = config(options)

    for reach in (mounts.of_path(want, have, "scsi1"), inside.of_grow_key(want, have)):
        assert reach.outcome is outcome
        assert words in said(reach)
    assert words in said(inside.of_size(want, have, "scsi1", "Grow it.", grows=True))


def test_growth_needs_a_disk_with_a_size():
    assert inside.of_grow_key(b.desired_guest(), config(AGENT)).outcome is NEVER
    assert inside.of_grow_key(b.desired_guest(), None).outcome is NOW


@pytest.mark.parametrize(
    ("want", "outcome"),
    [
        (VM, NOW),
        (replace(VM, source=EmptySource()), NEVER),
        (replace(VM, source=EmptySource(), options=AGENT), NOW),
    ],
)
def test_new_vm_has_the_agent_of_its_manifest_or_of_its_template(want, outcome):
    assert mounts.of_path(want, None, "scsi1").outcome is outcome


def test_mount_may_need_an_approval():
    assert mounts.of_path(ASKS, config(AGENT), "scsi1").outcome is TakesEffect.WAITS_FOR_PERSON


def test_only_a_person_unmounts_a_disk():
    have = config(AGENT)
    moved = mounts.of_path(VM, have, "scsi1", old="/srv/old")
    removed = mounts.of_removed_disk(b.guest(config=have), have, "scsi1", ["/srv/old"])

    for reach in (moved, removed, mounts.of_removed_path("/srv/old")):
        assert "`umount /srv/old`" in reach.remedy
    assert removed.remedy.endswith("Then detach the disk in PVE.")


@pytest.mark.parametrize(
    ("kind", "slot", "words"),
    [
        (GuestKind.CONTAINER, "mp0", "pct set 10000 --delete mp0"),
        (GuestKind.VM, "ide2", "Detach it in PVE."),
    ],
)
def test_removed_disk_stays_until_a_person_detaches_it(kind, slot, words):
    have = config(AGENT)

    reach = mounts.of_removed_disk(b.guest(kind=kind, config=have), have, slot, [])

    assert reach.outcome is NEVER
    assert words in reach.remedy


@pytest.mark.parametrize(("options", "is_offered"), [({}, True), (WINDOWS, False)])
def test_agent_is_advised_for_a_new_disk_only_where_it_helps(options, is_offered):
    remedy = mounts.of_new_disk(VM, config(options), "scsi1").remedy

    assert ("With a guest agent" in remedy) == is_offered
