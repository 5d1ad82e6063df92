"""Only the holder of the lease may change the cluster, and old installations work without it."""

import asyncio
import contextlib
from collections.abc import AsyncIterator

import pytest

from pvesim.accidents.commands import do
from pvesim.cluster import Cluster
from pvesim.cluster_spec import DEFAULT_TOKEN
from qlop.adapters.journal.memory import MemoryJournal
from qlop.model.verdict import Hold, held_in
from qlop.ports import PortError
from qlop.upkeep.background import in_background
from qlop.upkeep.lease import lease_setup
from qlop.upkeep.lease.cluster_lease import LeaseState
from tests.e2e.served import PREAMBLE, service, spec
from tests.local_manifests import Manifests
from tests.monitoring.small_site import tree
from tests.pvesim.documented import CREDENTIAL, ROLES, granted
from tests.sampling import Sample
from tests.simulated.prober import SimProber
from tests.upkeep.lease.contest import PAUSED, contests
from tests.upkeep.lease.machines import (
    EMPTY,
    Machine,
    cluster_with_lease,
    lease_text,
    set_lease,
)
from tests.virtual_time import BEGAN, VirtualClock, now_s
from tests.whole_daemon import WholeDaemon


def run(cluster: Cluster, *commands: str) -> None:
    for command in commands:
        do(cluster, command, BEGAN.timestamp() + now_s())


@pytest.mark.slow  # 2,000 runs at night
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("is_hot", [False, True], ids=["lease", "standby"])
def test_two_daemons_never_act_at_once(sample: Sample, *, is_hot: bool) -> None:
    first = (sample.seed or 0) % 1975
    seeds = range(2000) if sample.seed is None else range(first, first + 12)
    result = contests(seeds, is_hot=is_hot)

    assert result.actions > 10 * len(result.takeovers_s)
    assert {*result.late} <= (set() if is_hot else {PAUSED})
    assert max(result.takeovers_s) < 45


async def test_second_daemon_leaves_the_first_time_for_a_restart_and_a_failover() -> None:
    cluster = cluster_with_lease()
    first, restarted, moved, copy = (Machine(cluster).lease for _ in range(4))
    await first.refresh()
    async with copy.kept():
        async with first.kept():
            await asyncio.sleep(60)
        await asyncio.sleep(120)
        async with in_background(restarted.run()):
            await asyncio.sleep(1)
            assert not restarted.obstacle()
        await asyncio.sleep(300)
        async with moved.kept():
            await asyncio.sleep(35)
            assert not moved.obstacle()
            assert "'held by mgmt, process 700'" in copy.obstacle()
        await asyncio.sleep(610)
        assert not copy.obstacle()


@pytest.mark.slow  # a long outage
async def test_holder_keeps_the_lease_after_an_outage_of_the_api() -> None:
    cluster = cluster_with_lease()
    holder, copy = Machine(cluster), Machine(cluster)
    async with holder.lease.kept(), copy.lease.kept():
        await asyncio.sleep(60)
        copy.cut_until, holder.cut_until = 700, 760
        await asyncio.sleep(10)
        assert "no route to host" in holder.lease.obstacle()
        await asyncio.sleep(700)
        assert not holder.lease.obstacle()


async def test_node_that_has_not_noticed_its_isolation_grants_no_lease() -> None:
    cluster = cluster_with_lease()
    run(cluster, "node pve3 isolate")

    assert "no quorum" in await Machine(cluster, node="pve3").lease.confirm()


async def test_many_actions_share_renewals() -> None:
    machine = Machine(cluster_with_lease(granted(EMPTY)), token=CREDENTIAL)

    assert await asyncio.gather(*(machine.lease.confirm() for _ in range(24))) == [""] * 24
    assert (machine.lease.state, sum(machine.api.calls.values())) == (LeaseState.OURS, 4)


@pytest.mark.parametrize(
    ("privileges", "reason"),
    [
        ("Sys.Audit", "lacks Mapping.Modify"),
        ("Mapping.Audit", "lacks Mapping.Modify"),
        ("Mapping.Modify", "does not exist"),
        ("Mapping.Modify", "PVE 8.4"),
    ],
)
async def test_old_installation_works_with_a_warning(privileges: str, reason: str) -> None:
    cluster = cluster_with_lease(granted(EMPTY, {**ROLES, "QlopLease": frozenset({privileges})}))
    if reason == "does not exist":
        cluster.world.mappings.clear()
    if reason == "PVE 8.4":
        run(cluster, "fault 5xx status=501 times=all")
    lease = Machine(cluster, token=CREDENTIAL).lease

    assert await lease.confirm() == ""
    assert reason in lease.findings()[0].message


async def test_deleted_lease_stops_all_changes_until_it_exists_again() -> None:
    cluster = cluster_with_lease()
    cluster.world.mappings.clear()
    lease = Machine(cluster).lease
    async with lease.kept():
        set_lease(cluster)
        await asyncio.sleep(61)
        assert lease.findings() == ()
        cluster.world.mappings.clear()
        assert "does not exist. Run `qlop doctor`" in await lease.confirm()
        set_lease(cluster)
        await asyncio.sleep(40)
        assert not lease.obstacle()


async def test_mapping_of_a_real_directory_is_not_overwritten() -> None:
    cluster = cluster_with_lease()
    cluster.world.mappings["dir"]["qlop-lease"]["map"] = "node=pve1,path=/srv"

    assert "not a lease" in await Machine(cluster).lease.confirm()
    assert lease_text(cluster) == "free"


async def test_command_is_refused_while_a_daemon_runs_and_waits_for_a_dead_one() -> None:
    cluster = cluster_with_lease()
    daemon, refused, waiting = (Machine(cluster).lease for _ in range(3))
    await daemon.refresh()
    async with in_background(daemon.run()):
        with pytest.raises(PortError, match=r"Another qlop manages this cluster.*mgmt"):
            async with lease_setup.for_command(refused):
                pass

    async with lease_setup.for_command(waiting):
        assert not waiting.obstacle()
    assert lease_text(cluster).startswith("free")


@contextlib.asynccontextmanager
async def daemon_on(
    machine: Machine, cluster: Cluster, journal: MemoryJournal, names: list[str]
) -> AsyncIterator[WholeDaemon]:
    """Run a daemon for services with these names. It is killed at the end."""
    clock, head = VirtualClock(), PREAMBLE.replace("interval: 1s", "interval: 30s")
    errors: list[Exception] = []
    daemon = WholeDaemon(
        api=machine,
        prober=SimProber(cluster, clock),
        journal=journal,
        manifests=Manifests(
            lambda: tree(head + "".join(service(name, power="running") for name in names)), clock
        ),
        clock=clock,
        caller=DEFAULT_TOKEN.partition("=")[0],
        on_cycle=lambda _: None,
        on_error=errors.append,
        is_leading=lambda: not machine.lease.obstacle(),
        lease=machine.lease,
    )
    async with in_background(daemon.run()):
        yield daemon
    assert errors == []


@pytest.mark.slow  # the whole daemon
async def test_daemon_whose_clock_stood_still_changes_nothing() -> None:
    cluster = cluster_with_lease(spec())
    machine, before = Machine(cluster), set(cluster.world.guests)
    machine.speed = 0
    await machine.lease.refresh()
    set_lease(cluster, "held by another")

    async with daemon_on(machine, cluster, MemoryJournal(), ["app"]):
        await asyncio.sleep(60)

    assert (machine.lease.state, set(cluster.world.guests)) == (LeaseState.OTHERS, before)


@pytest.mark.slow  # the whole daemon
async def test_failover_with_a_journal_that_is_15_minutes_old() -> None:
    cluster, journal, names = cluster_with_lease(spec()), MemoryJournal(), ["old"]
    first, moved = Machine(cluster), Machine(cluster)
    async with in_background(first.lease.run()), daemon_on(first, cluster, journal, names):
        await asyncio.sleep(300)
        replica = MemoryJournal(journal.records())
        names += ["new", "deleted"]
        await asyncio.sleep(600)
        vmids = {guest.config.get("name"): vmid for vmid, guest in cluster.world.guests.items()}
        run(cluster, f"guest {vmids['deleted']} delete")
        await asyncio.sleep(300)
    run(cluster, f"guest {vmids['old']} crash", f"guest {vmids['new']} crash")
    before = set(cluster.world.guests)
    await asyncio.sleep(180)

    async with moved.lease.kept(), daemon_on(moved, cluster, replica, names) as daemon:
        await asyncio.sleep(90)
        assert all(cluster.world.guests[vmids[name]].is_running for name in ("old", "new"))
        await asyncio.sleep(900)

    assert set(cluster.world.guests) == before
    assert daemon.cycle_runner.last is not None
    holds = {
        one.name: held.reason
        for one in daemon.cycle_runner.last.status.subjects
        if (held := held_in(one.verdict))
    }
    assert [*holds.items()] == [("deleted", Hold.JOURNAL_INCOMPLETE)]
