"""Usage figures are true or missing, and cause no planning."""

from collections.abc import Callable

import pytest

from qlop.adapters.pve.parsers.parse_usage import (
    FILE_SYSTEMS_MAX,
    parse_file_systems,
    parse_listed_load,
    parse_load,
)
from qlop.cycle.observer.cluster.guest_cache import GuestCache
from qlop.model.ids import VmId
from qlop.model.observed.growth import daily_growth
from qlop.model.observed.usage import DAY_S, FileSystem, Load
from qlop.model.reading import Known, Unknown
from qlop.ports import Json
from tests.monitoring.small_site import DB, LAB, SmallSite, small_site

pytestmark = pytest.mark.slow  # runs the whole daemon


def agent_calls(site: SmallSite) -> int:
    return sum(count for call, count in site.api.calls.items() if "fsinfo" in str(call))


async def test_changing_usage_does_not_cause_a_new_plan() -> None:
    async with small_site() as site:
        await site.after(6)
        before = site.results[-1]

        await site.after(2, f"guest {DB} load cpu 77", f"guest {DB} load disk 50")

        load = site.status.usage.guests[VmId(DB)]
        assert (load.cpu, [found.used_share for found in load.file_systems]) == (0.77, [0.5])
        assert site.results[-1].plan is before.plan
        assert site.status.subjects is before.status.subjects


async def test_agents_of_unmanaged_and_locked_guests_are_not_asked() -> None:
    async with small_site() as site:
        await site.after(1, f"lock {DB} backup")
        before = agent_calls(site)

        await site.after(5)

        assert 0 < before == agent_calls(site)
        assert site.status.usage.guests[VmId(DB)].file_systems


async def test_old_figures_are_not_shown() -> None:
    async with small_site() as site:
        await site.after(2, f"guest {DB} agent hang", "node pve3 down")
        assert LAB not in site.status.usage.guests
        assert [*site.status.usage.nodes] == ["pve1", "pve2"]
        assert "pve3" not in {store.node for store in site.status.usage.storages}

        await site.after(3)
        assert site.status.usage.guests[VmId(DB)].file_systems == ()
        assert site.status.usage.details[VmId(DB)].agent_answers is False

        await site.after(2, "fault refuse times=all")
        assert not [name for name in site.scrapes[-1] if "_used_" in name or "_down" in name]


@pytest.mark.parametrize(
    ("days", "used", "growth"),
    [
        pytest.param(7, lambda hour: hour * 10, 240, id="steady"),
        pytest.param(7, lambda hour: hour + 900 * (hour % 24 < 3), 24, id="nightly-backups"),
        pytest.param(7, lambda hour: 5000 * (hour > 100), 0, id="one-new-disk"),
        pytest.param(7, lambda hour: hour * 10 - 900 * (hour > 100), 240, id="one-cleanup"),
        pytest.param(2, lambda hour: hour * 10, None, id="too-short"),
    ],
)
def test_daily_growth(days: int, used: Callable[[int], int], growth: int | None) -> None:
    assert daily_growth({at: used(at // 3600) for at in range(0, days * DAY_S, 1800)}) == growth


def mount(name: str, path: str, kind: str = "ext4", total: int = 10) -> Json:
    return {"name": name, "mountpoint": path, "type": kind, "used-bytes": 5, "total-bytes": total}


def test_images_reserved_volumes_bind_mounts_and_impossible_sizes_are_left_out() -> None:
    mounts = [
        mount("sda1", "/srv/bound"),
        mount("sda1", "/"),
        mount("sdb1", "/"),
        mount("loop0", "/snap/core", "squashfs"),
        mount("cd", "D:\\", "CDFS"),
        mount("recovery", "System Reserved", "NTFS"),
        mount("empty", "/empty", total=0),
        mount("huge", "/huge", total=10**400),
        mount("c", "C:\\\x1b\n", "NTFS"),
    ]

    assert parse_file_systems({"result": mounts}).value.file_systems == tuple(
        FileSystem(mountpoint=path, used_bytes=5, total_bytes=10, device=device, type=kind)
        for path, device, kind in (("/", "sdb1", "ext4"), ("C:\\", "c", "ntfs"))
    )


def test_guest_cannot_report_any_number_of_file_systems() -> None:
    found = parse_file_systems({"result": [mount(str(n), f"/{n}") for n in range(500)]})

    assert isinstance(found, Known)
    assert len(found.value.file_systems) == FILE_SYSTEMS_MAX


def test_invalid_answers_are_unknown() -> None:
    assert isinstance(parse_file_systems({"result": {"error": {"desc": "is frozen"}}}), Unknown)
    assert parse_load({"cpu": [], "mem": 1, "maxmem": 2}) is None
    assert parse_load({"cpu": 0, "mem": "much", "maxmem": 2}) is None


def test_each_list_of_guests_has_its_own_loads() -> None:
    row: dict[str, Json] = {"vmid": 100, "type": "lxc", "node": "pve1", "status": "running"}
    row |= {"cpu": 0.5, "mem": 1, "maxmem": 2, "disk": 3, "maxdisk": 4}
    root = FileSystem(mountpoint="/", used_bytes=3, total_bytes=4)
    cache, lists = GuestCache(), []

    for changed in (row, row | {"mem": 2}, row | {"status": "stopped"}):
        cache.take([changed])
        lists.append(cache.loads)

    assert [parse_listed_load(only, ()) for (only,) in lists] == [
        Load(cpu=0.5, memory_used_bytes=1, memory_bytes=2, file_systems=(root,)),
        Load(cpu=0.5, memory_used_bytes=2, memory_bytes=2, file_systems=(root,)),
        None,
    ]
