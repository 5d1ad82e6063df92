"""A copy that can't work is refused with its reason, and health is judged as the manifest says."""

from dataclasses import replace
from datetime import timedelta
from ipaddress import IPv4Interface
from typing import Any

import pytest

from qlop.cli.commands.moving_in.copy_server import CopyOptions, request_of
from qlop.model.guest.health import GOOD, Answer, Reply, TcpCheck
from qlop.moving_in import new_guest, server_checks
from qlop.moving_in.failure import CopyError
from qlop.moving_in.machine import Address, Facts
from qlop.moving_in.server_record import Database, Engine, Request, ServerRecord, Target
from tests.virtual_time import VirtualClock

ADDRESS = Address(device="eno1", address=IPv4Interface("10.0.0.5/24"))
FACTS = Facts(
    system="debian 12",
    reached_at="10.0.0.5",
    macs=("aa",),
    addresses=(ADDRESS,),
    mounts={"/": "ext4"},
    programs=frozenset({"rsync", "systemctl"}),
    active=frozenset({"a.service"}),
    database_processes=(),
    copy_id="",
    is_used=False,
)
REQUEST = Request(host="old", units=("a.service",), excluded=("/srv/x",), spare_address="10.0.0.7")
RECORD = ServerRecord(
    id="1",
    request=REQUEST,
    guest=Target(name="new", hardware_id="", address="", macs=("BB",)),
    source_macs=("aa",),
    mounts=(),
    units=(),
    schedulers=(),
    databases=(),
    addresses=None,
)


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [
        ({"macs": ("bb",)}, {}, "is guest new itself"),
        ({"system": "debian 11"}, {}, "copy only data with --path"),
        ({"active": frozenset()}, {}, "a.service is not active"),
        ({}, {"copy_id": "2"}, "part of another copy"),
        ({}, {"programs": frozenset({"systemctl"})}, "apt-get install rsync"),
        ({}, {"mounts": {"/srv/nas": "nfs4"}}, "add --exclude /srv/nas"),
    ],
)
def test_obstacle_is_named(old: dict[str, Any], new: dict[str, Any], reason: str) -> None:
    (found,) = server_checks.obstacles(RECORD, replace(FACTS, **old), replace(FACTS, **new))

    assert reason in found


def test_guest_may_not_share_the_files_of_a_database_with_the_source() -> None:
    server = Database(
        engine=Engine.MYSQL, unit="mysql.service", program="", folder="/db", outside=("/nas/t",)
    )
    both = replace(FACTS, mounts={"/nas": "nfs4"})

    (found,) = server_checks.obstacles(replace(RECORD, databases=(server,)), both, both)

    assert "mysql.service has data on /nas, a nfs4 mount in the guest" in found


@pytest.mark.parametrize(
    ("paths", "excluded", "units", "remedies"),
    [
        (("/srv/app",), (), ("mysql.service",), ["add --path /var/lib/mysql"]),
        (("/srv/app", "/var/lib"), (), (), ["Add --stop mysql.service"]),
        (("/srv/app", "/var/lib/mysql"), (), ("mysql.service",), []),
        (("/srv/app",), ("/var/lib/mysql",), ("mysql.service",), []),
    ],
)
def test_server_without_a_dump_needs_its_folder_and_its_unit(
    paths: tuple[str, ...], excluded: tuple[str, ...], units: tuple[str, ...], remedies: list[str]
) -> None:
    server = Database(
        engine=Engine.MYSQL, unit="mysql.service", program="", folder="/var/lib/mysql"
    )
    record = replace(RECORD, request=replace(REQUEST, paths=paths, excluded=excluded, units=units))

    found = server_checks.undumped_obstacles(record, [server])

    assert all(remedy in text for remedy, text in zip(remedies, found, strict=True))
    assert [
        *server_checks.undumped_obstacles(replace(record, databases=(server,)), [server])
    ] == []


def test_each_file_system_that_is_not_copied_is_named() -> None:
    mounts = {"/": "btrfs", "/a": "nfs4", "/b": "overlay", "/c": "xfs", "/run": "tmpfs"}
    facts = replace(FACTS, mounts=mounts, fstab={"/c": "xfs", "/d": "ext4", "/srv/x": "ext4"})

    assert [one.partition(".")[0] for one in server_checks.notes(RECORD, facts)] == [
        "Not copied: /a (nfs4)",
        "Not copied: /b (overlay)",
        "Not copied: /d is in /etc/fstab, but is not mounted",
        "Each subvolume and snapshot of btrfs is copied in full",
    ]


def test_later_run_may_not_reach_files_that_were_not_checked_for_data() -> None:
    wider = replace(RECORD, request=replace(REQUEST, excluded=()))

    assert "--exclude /srv/x" in "".join(server_checks.changes(RECORD, wider))
    assert [*server_checks.changes(wider, RECORD)] == []


@pytest.mark.parametrize(
    ("spare", "address", "reason"),
    [
        ("10.0.1.7", ADDRESS, "unused address in 10.0.0.0/24"),
        ("10.0.0.5", ADDRESS, "unused address"),
        ("10.0.0.7", replace(ADDRESS, is_from_dhcp=True), "not a fixed"),
    ],
)
def test_address_that_cannot_move_is_refused(spare: str, address: Address, reason: str) -> None:
    with pytest.raises(CopyError, match=reason):
        server_checks.addresses(
            replace(REQUEST, spare_address=spare), replace(FACTS, addresses=(address,)), FACTS
        )


@pytest.mark.parametrize("unit", ["../x", "a b", "*", "-H", "ssh", "sshd.socket"])
def test_dangerous_unit_is_refused(unit: str) -> None:
    with pytest.raises(ValueError, match=r"not a valid name|needs SSH"):
        request_of("old", "new", CopyOptions(stop=[unit]))


async def watched(answers: str) -> None:
    left = iter(answers)

    async def ask(*_: object) -> Answer:
        return GOOD if next(left) == "+" else Answer(reply=Reply.SILENT, text="refused")

    await new_guest.require_health(
        ask, [TcpCheck(port=80)], VirtualClock(), "a", timedelta(seconds=40)
    )


async def test_failures_in_a_row_count_also_at_the_end_of_the_watch() -> None:
    await watched("-----+--+-+")
    with pytest.raises(CopyError, match="tcp :80 fails at a: refused"):
        await watched("++++---")
