"""After a takeover, PVE refuses the predecessor."""

import asyncio

import pytest

from qlop.ports import PortError
from tests.pvesim.documented import CREDENTIAL, granted
from tests.upkeep.lease.machines import (
    PAIR,
    WITH_GUESTS,
    Machine,
    cluster_with_lease,
    lease_text,
)
from tests.upkeep.lease.test_cluster_lease import run


async def test_vm_that_was_paused_after_its_last_check_is_refused() -> None:
    cluster = cluster_with_lease(WITH_GUESTS)
    first, second = Machine(cluster, pair=PAIR), Machine(cluster, pair=PAIR[::-1])
    await first.lease.refresh()
    first.on_send = lambda call: first.pause(60 if call.is_mutation else 0, stops_clock=True)

    async with second.lease.kept():
        with pytest.raises(PortError) as refused:
            await first.stop_guest()
        await second.stop_guest()

    assert refused.value.status == 401


@pytest.mark.parametrize("cut_off", ["pve1", "pve2"], ids=["node-of-guest", "node-that-forwards"])
async def test_paused_change_is_refused_although_a_node_is_cut_off(cut_off: str) -> None:
    cluster = cluster_with_lease(WITH_GUESTS)
    first, second = Machine(cluster, pair=PAIR), Machine(cluster, node="pve3", pair=PAIR[::-1])
    await first.lease.refresh()
    first.on_send = lambda call: first.pause(90 if call.is_mutation else 0, stops_clock=True)
    asyncio.get_running_loop().call_later(10, run, cluster, f"node {cut_off} isolate")

    async with second.lease.kept():
        with pytest.raises(PortError) as refused:
            await first.stop_guest("pve1")

    assert refused.value.status in {401, 595}


async def test_node_that_is_cut_off_gets_no_change() -> None:
    cluster = cluster_with_lease(WITH_GUESTS)
    first, second = Machine(cluster, node="pve3", pair=PAIR), Machine(cluster, pair=PAIR[::-1])
    first.speed = 0
    await first.lease.refresh()
    run(cluster, "node pve3 isolate")

    async with second.lease.kept():
        await asyncio.sleep(60)
        assert (first.lease.obstacle(), second.lease.obstacle()) == ("", "")
        with pytest.raises(PortError, match="has no quorum") as refused:
            await first.stop_guest()

    assert refused.value.is_unsent


@pytest.mark.parametrize(
    "expiry", [0, 1_600_000_020, 2_000_000_040], ids=["never", "past", "2033"]
)
async def test_expiry_time_of_an_administrator_survives_takeovers(expiry: int) -> None:
    cluster = cluster_with_lease()
    token = cluster.world.access.users["root@pam"].tokens["second"]
    token.expire = expiry

    async with Machine(cluster, pair=PAIR).lease.kept():
        assert 0 < token.expire < 10**8
    async with Machine(cluster, pair=PAIR[::-1]).lease.kept():
        assert token.expire == expiry


async def test_daemon_that_may_not_fence_does_not_act() -> None:
    cluster = cluster_with_lease(granted(WITH_GUESTS))
    lease = Machine(cluster, token=CREDENTIAL, pair=PAIR).lease

    assert "token can't be expired" in await lease.confirm()
    assert (lease_text(cluster), bool(lease.awaited())) == ("free", True)


POLICIES = ["require-expiry=1", "max-lifetime=86400", "disallow-expiry-extension=1"]


@pytest.mark.parametrize("policy", POLICIES)
async def test_no_token_is_expired_that_the_policy_would_keep_expired(policy: str) -> None:
    cluster = cluster_with_lease(WITH_GUESTS)
    cluster.world.options["token-policy"] = policy

    for pair in (PAIR, PAIR[::-1], PAIR):
        machine = Machine(cluster, pair=pair)
        async with machine.lease.kept():
            assert machine.lease.obstacle() == ""
            await machine.stop_guest()


@pytest.mark.parametrize("policy", POLICIES)
async def test_standby_that_a_new_policy_locks_out_leaves_the_other_token(policy: str) -> None:
    cluster = cluster_with_lease()
    async with Machine(cluster, pair=PAIR).lease.kept():
        cluster.world.options["token-policy"] = policy

    assert "token-policy keeps" in await Machine(cluster, pair=PAIR[::-1]).lease.confirm()
    assert cluster.world.access.users["root@pam"].tokens["first"].expire == 0
    assert await Machine(cluster, pair=PAIR).lease.confirm() == ""
