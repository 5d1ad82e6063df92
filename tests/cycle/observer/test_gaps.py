"""The observer reports what it could not read, and reads it again."""

import asyncio
import contextlib
from collections.abc import Callable
from typing import override

import pytest

from qlop.cycle.observer.cluster.guest_reader import FAILURES_MAX
from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.reading import Known, Unknown
from qlop.ports import ErrorKind, Json, PortError, PveCall, RemoteShell
from tests.cycle.observer.fake_cluster import (
    DOWN,
    IDLE,
    NO_EXTRAS,
    Cluster,
    config_of,
    observed_once,
    path,
)


@pytest.mark.parametrize(
    ("route", "gap"),
    [
        (
            "/cluster/resources",
            "the cluster's resources could not be read: /cluster/resources: no answer",
        ),
        (
            "/cluster/status",
            "it is unknown whether the cluster has a quorum: /cluster/status: no answer",
        ),
    ],
)
async def test_observation_without_list_or_status_is_incomplete(route: str, gap: str) -> None:
    cluster = Cluster()
    reader, _ = await observed_once(cluster)
    cluster.broken[route] = DOWN

    seen = await reader.observe(NO_EXTRAS)

    assert (seen.complete, seen.gaps) == (False, (gap,))


@pytest.mark.parametrize(
    ("route", "gap"),
    [
        ("/cluster/tasks", "tasks could not be read: /cluster/tasks: no answer"),
        ("/cluster/log", "the cluster's log could not be read: /cluster/log: no answer"),
    ],
)
async def test_missing_tasks_or_log_are_a_gap(route: str, gap: str) -> None:
    cluster = Cluster()
    reader, before = await observed_once(cluster)
    cluster.broken[route] = DOWN

    seen = await reader.observe(NO_EXTRAS)

    assert (seen.complete, seen.gaps) == (True, (gap,))
    assert seen.guests is before.guests


async def test_guests_are_the_same_objects_after_a_failed_list() -> None:
    cluster = Cluster()
    reader, before = await observed_once(cluster)
    cluster.broken["/cluster/resources"] = DOWN
    failed = await reader.observe(NO_EXTRAS)
    cluster.broken.clear()

    after = await reader.observe(NO_EXTRAS)

    assert failed.guests == {}
    assert after.guests is before.guests


async def test_observation_without_quorum_is_incomplete() -> None:
    cluster = Cluster()
    cluster.quorate = 0

    _, seen = await observed_once(cluster)

    assert (seen.quorate, seen.complete) == (Known(value=False), False)


@pytest.mark.parametrize("odd", [{"template": "perhaps"}, {"type": "oci"}, {"name": {}}])
async def test_unreadable_entry_makes_only_its_guest_unknown(odd: dict[str, Json]) -> None:
    cluster = Cluster(guests=3)
    cluster.guests[VmId(101)].row |= odd

    reader, first = await observed_once(cluster)
    second = await reader.observe(NO_EXTRAS)

    assert not any("/101/" in one.path for one in cluster.asked)
    for seen in (first, second):
        assert (set(seen.guests), seen.complete, seen.skipped) == ({100, 101, 102}, True, 1)
        (gap,) = seen.gaps
        assert gap.startswith("PVE's entry for guest 101 on pve2 is invalid")
        assert seen.guests[VmId(101)].config == Unknown(gap)
        assert seen.guests[VmId(101)].power is Power.UNKNOWN
        assert config_of(seen, 100).mark
        assert config_of(seen, 102).mark


async def test_entry_without_vmid_makes_the_observation_incomplete() -> None:
    cluster = Cluster(guests=2)
    reader, before = await observed_once(cluster)
    cluster.guests[VmId(101)].row["vmid"] = "none"

    for _ in range(2):
        seen = await reader.observe(NO_EXTRAS)

        assert (seen.complete, seen.skipped) == (False, 1)
        assert "has no valid VMID or node" in seen.gaps[0]
    cluster.guests[VmId(101)].row["vmid"] = 101
    assert (await reader.observe(NO_EXTRAS)).guests == before.guests


async def test_guest_is_known_again_after_an_unreadable_entry() -> None:
    cluster = Cluster(guests=1)
    reader, before = await observed_once(cluster)
    cluster.guests[VmId(100)].row["template"] = "perhaps"
    odd = await reader.observe(NO_EXTRAS)
    cluster.guests[VmId(100)].row["template"] = 0

    after = await reader.observe(NO_EXTRAS)

    assert isinstance(odd.guests[VmId(100)].config, Unknown)
    assert after.guests == before.guests


@pytest.mark.parametrize(
    ("permissions", "complete"),
    [
        ({"/vms": {"VM.Audit": 1}}, True),
        ({"/": {"VM.Audit": 1}}, True),
        ({"/vms": {"VM.PowerMgmt": 1}}, False),
        ({"/pool/web": {"VM.Audit": 1}}, False),
    ],
)
async def test_observation_is_incomplete_if_the_token_may_not_see_all_guests(
    permissions: dict[str, Json], *, complete: bool
) -> None:
    cluster = Cluster()
    cluster.permissions = permissions

    _, seen = await observed_once(cluster)

    assert seen.complete is complete
    assert [gap[:46] for gap in seen.gaps] == (
        [] if complete else ["the API token lacks VM.Audit on /vms, so some "]
    )


async def test_unreadable_configuration_is_read_again() -> None:
    cluster = Cluster(guests=1)
    reader, before = await observed_once(cluster)
    route = "/nodes/{node}/qemu/{vmid}/pending"
    cluster.broken[route] = DOWN
    reader.touch(VmId(100))
    failed = await reader.observe(NO_EXTRAS)
    cluster.broken.clear()

    after = await reader.observe(NO_EXTRAS)

    assert failed.guests[VmId(100)].config == Unknown(f"{path(100, 'pending')}: no answer")
    assert after.guests[VmId(100)] == before.guests[VmId(100)]


async def test_guests_are_read_again_after_an_outage_of_the_api() -> None:
    """During the outage the background reads fail, and no event names these guests."""
    cluster = Cluster(guests=30)
    reader, before = await observed_once(cluster)
    cluster.broken["/nodes/{node}/qemu/{vmid}/pending"] = DOWN
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(700):
            await reader.refresh_forever()
    cluster.broken.clear()

    after = await reader.observe(NO_EXTRAS)

    assert after.guests == before.guests


async def test_failing_node_gets_few_requests_until_it_answers() -> None:
    cluster = Cluster(guests=60)

    def refuse(call: PveCall) -> None:
        if call.at.get("node") == "pve2":
            raise DOWN

    cluster.before = refuse
    reader, _ = await observed_once(cluster)
    await reader.observe(NO_EXTRAS)
    asked = len(cluster.asked)
    cluster.before = lambda _: None

    after = await reader.observe(NO_EXTRAS)

    assert asked == len(IDLE) + FAILURES_MAX
    assert all(isinstance(guest.config, Known) for guest in after.guests.values())


async def test_guests_that_always_fail_do_not_delay_others() -> None:
    cluster = Cluster(guests=20)
    always_failing = {VmId(100 + 2 * number) for number in range(FAILURES_MAX + 1)}
    refused = {*cluster.guests}

    def refuse(call: PveCall) -> None:
        if call.at.get("vmid") in refused:
            raise DOWN

    cluster.before = refuse
    reader, _ = await observed_once(cluster)
    refused &= always_failing
    await reader.observe(NO_EXTRAS)

    after = await reader.observe(NO_EXTRAS)

    unread = {vmid for vmid, one in after.guests.items() if isinstance(one.config, Unknown)}
    assert unread == always_failing


async def test_configuration_is_unknown_without_its_pending_changes() -> None:
    cluster = Cluster(guests=1)
    cluster.broken["/nodes/{node}/qemu/{vmid}/pending"] = DOWN

    _, seen = await observed_once(cluster)

    assert seen.guests[VmId(100)].config == Unknown(f"{path(100, 'pending')}: no answer")


@pytest.mark.parametrize(
    ("damage", "complete", "gap"),
    [
        pytest.param(
            lambda cluster: setattr(cluster, "tasks", [7]),
            True,
            "1 row of the task list or the cluster log could not be read",
            id="tasks",
        ),
        pytest.param(
            lambda cluster: setattr(cluster, "log", [{"uid": "9", "msg": {}}]),
            True,
            "1 row of the task list or the cluster log could not be read",
            id="log",
        ),
        pytest.param(
            lambda cluster: setattr(cluster, "_resources", dict),
            False,
            "the list of the cluster's resources is invalid: expected a list, got an object",
            id="resources",
        ),
        pytest.param(
            lambda cluster: setattr(cluster, "_status", lambda: None),
            False,
            "it is unknown whether the cluster has a quorum: PVE's answer about the cluster's"
            " status is invalid: expected a list, got null",
            id="status",
        ),
    ],
)
async def test_invalid_answer_is_a_gap(
    damage: Callable[[Cluster], None], gap: str, *, complete: bool
) -> None:
    cluster = Cluster()
    reader, _ = await observed_once(cluster)
    damage(cluster)

    seen = await reader.observe(NO_EXTRAS)

    assert (seen.complete, seen.gaps) == (complete, (gap,))


@pytest.mark.parametrize("printed", ["", "permission denied", '{"starttime": 1}\n{"version": 1x'])
async def test_invalid_file_versions_are_a_gap(printed: str) -> None:
    cluster = Cluster()

    class Odd(RemoteShell):
        @override
        async def run(self, command: str, *, timeout_s: float) -> str:
            return printed

    _, seen = await observed_once(cluster, shell=Odd())

    assert seen.complete
    assert len(seen.gaps) == 1


async def test_log_that_pve_can_not_decode_is_explained() -> None:
    cluster = Cluster()
    reader, _ = await observed_once(cluster)
    text = "exactly four hexadecimal digits expected, at character offset 4100"
    cluster.broken["/cluster/log"] = PortError(ErrorKind.INVALID, text, status=500)

    (gap,) = (await reader.observe(NO_EXTRAS)).gaps

    assert "No action needed" in gap
    assert "hexadecimal" not in gap
