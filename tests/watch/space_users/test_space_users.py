"""Each volume of a storage gets its use, and the report says what it can't know."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.observed.account import TokenRights
from qlop.model.observed.node import ObservedStorage
from qlop.model.observed.storage_report import (
    ListedVolume,
    SpaceUse,
    StorageForecast,
    StorageReport,
)
from qlop.model.reading import Unknown
from qlop.model.text.line import plain
from qlop.watch.space_users.plan import users, volumes
from qlop.watch.space_users.show import report_lines
from tests import builders as b
from tests.daemon.web.views import VIEW

READS = TokenRights(by_path={"/vms": frozenset({"VM.Audit"})}, version=(9, 1))
ALL = replace(READS, by_path={**READS.by_path, "/storage/tank": frozenset({"Datastore.Allocate"})})
TANK = ObservedStorage(
    storage="tank",
    node=b.PVE1,
    shared=False,
    active=True,
    content=frozenset({"images", "backup"}),
    plugin="zfspool",
    used_bytes=50 * b.GIB,
    total_bytes=100 * b.GIB,
)
DISKS = (
    b.disk("scsi0", volume="tank:vm-100-disk-0"),
    b.disk("scsi1", volume="/dev/mapper/tank-vm--100--disk--5"),
)
ERP = b.guest(100, name="erp", config=b.config(disks=DISKS, unused={"unused0": "tank:vm-100-old"}))
AWAY = b.guest(101, name="lis", node=b.PVE2, config=b.config())
STATUS = replace(VIEW.status, guests={100: ERP, 101: AWAY}, snapshots={})


def seen(rights=ALL, guests=(ERP, AWAY), **changes):
    return replace(b.observed(*guests, with_template=False), own_rights=rights, **changes)


def row(name, vmid, content="images", gib=1):
    return ListedVolume(
        volume=f"tank:{name}",
        content=content,
        vmid=vmid,
        size_bytes=gib * b.GIB,
        is_nominal=False,
        created_at=b.NOW - timedelta(days=90),
    )


def found(listed, observed=None):
    return volumes.volumes_of(TANK, listed, b.plan_input(b.desired(), observed or seen()), STATUS)


def text_of(**changes):
    report = StorageReport(
        storage="tank",
        node=b.PVE1,
        plugin="zfspool",
        used_bytes=TANK.used_bytes,
        total_bytes=TANK.total_bytes,
        times=(int((b.NOW - timedelta(days=365)).timestamp()),),
        used_bytes_then=(10 * b.GIB,),
        year=None,
        week=None,
        users=(),
        notes=(),
    )
    _, lines = report_lines.answer(replace(VIEW, now=b.NOW), [replace(report, **changes)])
    return " ".join(plain(lines).split())


@pytest.mark.parametrize(
    ("listed", "use"),
    [
        (row("vm-100-disk-0", 100), SpaceUse.DISK),
        (row("vm-100-disk-5", 100), SpaceUse.DISK),
        (row("vm-100-old", 100), SpaceUse.UNUSED_DISK),
        (row("vm-100-cloudinit", 100), SpaceUse.CLOUD_INIT),
        (row("vm-100-fleece-0", 100), SpaceUse.FLEECING),
        (row("vm-100-disk-9", 100), SpaceUse.NO_GUEST),
        (row("vm-101-disk-0", 101), SpaceUse.REPLICA),
        (row("vm-555-disk-0", 555), SpaceUse.NO_GUEST),
        (row("scratch", None), SpaceUse.NO_GUEST),
        (row("iso/debian.iso", None, "iso"), SpaceUse.FILE),
        (row("backup/100", 100, "backup"), SpaceUse.BACKUP),
        (row("backup/555", 555, "backup"), SpaceUse.DELETED_GUEST),
    ],
    ids=lambda value: getattr(value, "volume", ""),
)
def test_volume_gets_its_use(listed, use):
    assert [volume.use for volume in found([listed])] == [use]


def test_base_of_a_linked_clone_is_no_leftover():
    listed = [row("base-900-disk-0", 900), row("base-900-disk-0/vm-100-disk-0", 100)]

    assert [volume.use for volume in found(listed)] == [SpaceUse.BASE, SpaceUse.DISK]


def test_backup_is_not_called_that_of_a_deleted_guest_while_guests_may_be_hidden():
    (backup,) = found([row("backup/555", 555, "backup")], seen(complete=False))

    assert backup.use is SpaceUse.BACKUP


def test_token_that_only_reads_gets_the_disks_of_the_configurations_and_is_told_so():
    taken = found([], seen(READS))

    assert [volume.listed.volume for volume in taken] == ["tank:vm-100-disk-0", "tank:vm-100-old"]
    disks, backups = users.hidden_from_token(TANK, seen(READS))
    assert "can't list disks" in disks
    assert "can't list backups" in backups
    assert users.hidden_from_token(TANK, seen()) == []
    assert "unknown" in users.hidden_from_token(TANK, seen(None))[0]
    assert "nominal size" in next(users.limits(TANK, taken, STATUS))


@pytest.mark.parametrize(
    ("observed", "why"),
    [
        (seen(), ""),
        (seen(complete=False), "the list of guests may be incomplete"),
        (seen(nodes={b.PVE2: replace(b.node(b.PVE2), online=False)}), "node pve2 is offline"),
        (
            seen(guests=[replace(ERP, config=Unknown("no answer"))]),
            "the configuration of guest 100 is not read",
        ),
    ],
    ids=["known", "incomplete", "offline", "unread"],
)
def test_no_volume_is_a_leftover_while_a_guest_is_unknown(observed, why):
    assert volumes.why_unchecked(observed) == why


def test_report_has_the_largest_users_first_and_the_leftovers_apart():
    listed = [
        row("vm-100-disk-0", 100, gib=8),
        row("vm-100-old", 100, gib=2),
        *(row(f"backup/100-{day}", 100, "backup", gib=5) for day in (1, 2)),
        row("backup/555", 555, "backup"),
    ]
    taken = found(listed)

    text = text_of(
        users=tuple(users.users_of(TANK, taken, STATUS)),
        notes=tuple(users.limits(replace(TANK, shared=True), taken, STATUS)),
    )

    largest, _, leftovers = text.partition("STILL NEEDED?")
    assert largest.index("erp (100): 2 backups") < largest.index("erp (100): 1 disk")
    assert "100 > Hardware" in largest
    assert "unused disk vm-100-old" in leftovers
    assert "deleted guest 555: 1 backup" in leftovers
    assert "are not in this list" in leftovers
    assert "The snapshots of 1 guest are not read." in leftovers
    assert "Another cluster may own" in leftovers


def test_long_list_of_users_is_cut():
    taken = found([row(f"iso/{number}.iso", None, "iso") for number in range(12)])

    assert "and 2 more. --json" in text_of(users=tuple(users.users_of(TANK, taken, STATUS)))


def rate(days, gib, left=None):
    return StorageForecast(days=days, bytes_per_day=gib * b.GIB, full_in_days=left)


@pytest.mark.parametrize(
    ("changes", "said"),
    [
        ({}, "Too little history is known for a forecast."),
        ({"used_bytes": None}, "its use is unknown."),
        ({"week": rate(7, 1)}, "a day. Too little history is known for a long-term forecast."),
        ({"year": rate(365, 0)}, "Last 365 days: no steady growth."),
        ({"year": rate(365, 1, 50)}, "it is full in 50 days"),
        ({"year": rate(365, 0.01, 5000)}, "room for more than five years"),
        ({"year": rate(365, 1, 50), "week": rate(7, 5, 10)}, "it is full in 10 days"),
    ],
)
def test_growth_is_told(changes, said):
    assert said in text_of(**changes)


def test_week_like_the_year_is_not_told():
    assert "Last 7 days" not in text_of(year=rate(365, 1, 50), week=rate(7, 1.5, 33))
