"""Plans for other manifests use the last observation of the daemon."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.planner import planner
from qlop.model.desired.manifest_files import ManifestReads
from qlop.model.desired.site_policy import Policy, Prune, Pruning
from qlop.model.guest.guest import Power
from qlop.model.history.past import Past
from qlop.model.ids import ClusterName, OrderId
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import Freeze
from qlop.model.plan.plan import Plan, PlanInput
from qlop.ports import ErrorKind, PortError
from qlop.prediction import preview
from tests import builders as b
from tests.cycle.controller.fake_parts import FixedManifests, Ids, Setup

WANT = b.desired(b.desired_guest("web"))
WITH_DB = b.desired(b.desired_guest("web"), b.desired_guest("db"))
SOON = b.NOW + timedelta(hours=1)
HAVE = b.observed(b.template(), b.guest(b.WEB_VMID, config=b.config(b.mark())))


async def run_cycle(setup: Setup) -> CycleResult:
    return await setup.cycle_runner.cycle(read_manifests=True, act=False)


async def test_active_manifests_have_the_plan_of_the_daemon() -> None:
    last = await run_cycle(Setup(WANT, [HAVE]))

    found = await preview.planned(FixedManifests(WANT), last, Past(), Ids())

    assert (found.plan, found.problem) == (last.plan, "")
    assert found.seen_at == HAVE.taken_at


@pytest.mark.parametrize(
    "of_daemon",
    [
        {"runs_load_tests": True},
        {"last_addresses": {b.WEB_VMID: ()}},
        {"past_twins": {b.WEB_VMID: {}}},
        {"replica_starts": {b.WEB_VMID: object()}},
    ],
    ids=",".join,
)
async def test_empty_plan_of_the_daemon_is_not_made_again(of_daemon) -> None:
    last = await run_cycle(Setup(WANT, [HAVE]))
    last = replace(last, inputs=replace(last.inputs, **of_daemon))

    found = await preview.planned(FixedManifests(WANT), last, Past(), Ids())

    assert found.plan is last.plan


async def test_other_manifests_have_the_same_plan_as_in_a_cycle() -> None:
    last = await run_cycle(Setup(WANT, [HAVE]))
    in_a_cycle = await run_cycle(Setup(WITH_DB, [HAVE]))

    found = await preview.planned(FixedManifests(WITH_DB), last, Past(), Ids())

    assert found.plan == in_a_cycle.plan
    assert found.plan is not None
    assert {planned.action.subject for planned in found.plan.actions} == {"db"}
    assert found.later


async def test_new_guest_is_planned_without_a_list_of_used_vmids() -> None:
    last = await run_cycle(Setup(WANT, [replace(HAVE, vmid_uses=None)]))

    found = await preview.planned(FixedManifests(WITH_DB), last, Past(), Ids())

    assert found.plan is not None
    assert {planned.action.subject for planned in found.plan.actions} == {"db"}


async def test_preview_reads_and_changes_nothing() -> None:
    setup = Setup(WITH_DB, [b.observed(b.template(), b.guest(power=Power.STOPPED))])
    last = await run_cycle(setup)
    observations = len(setup.observer.interests)

    await preview.planned(FixedManifests(WANT), last, Past(), Ids())

    assert (len(setup.observer.interests), setup.executor.started, setup.executor.noted) == (
        observations,
        [],
        [],
    )
    assert setup.cycle_runner.last is last


async def test_order_from_after_the_last_cycle_applies() -> None:
    freeze = Freeze(id=OrderId("o1"), at=b.NOW, by="ani", reason="", until=SOON)
    last = await run_cycle(Setup(WANT, [HAVE]))

    found = await preview.planned(
        FixedManifests(WITH_DB), last, Past(), Ids(), orders=Orders(freezes=(freeze,))
    )

    assert found.plan is not None
    assert found.plan.actions == ()


async def test_manifests_with_another_cluster_name_are_refused() -> None:
    last = await run_cycle(Setup(WANT, [HAVE]))
    other = replace(WANT, cluster=replace(WANT.cluster, name=ClusterName("clinic")))

    with pytest.raises(PortError) as refused:
        await preview.planned(FixedManifests(other), last, Past(), Ids())
    assert refused.value.kind is ErrorKind.NOT_FOUND


async def test_plan_from_an_incomplete_observation_has_a_problem() -> None:
    partial = replace(HAVE, complete=False, gaps=("pve2 does not answer",))
    last = await run_cycle(Setup(WANT, [partial]))

    found = await preview.planned(FixedManifests(WANT), last, Past(), Ids())

    assert found.problem == "pve2 does not answer"
    assert not found.is_seen_whole


async def test_new_questions_cause_no_second_plan_of_the_same_observation(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    last = await run_cycle(Setup(WANT, [HAVE]))
    plan, times = planner.plan, list[datetime]()

    def counted(source: PlanInput) -> Plan:
        times.append(source.now)
        return plan(source)

    monkeypatch.setattr(planner, "plan", counted)

    found = await preview.planned(FixedManifests(WITH_DB), last, Past(), Ids())

    assert found.plan is not None
    assert last.plan is not None
    assert not found.plan.questions.is_answered_by(last.plan.questions)
    assert times.count(last.status.at) == 1


async def test_plan_that_has_counted_free_memory_is_not_made_again() -> None:
    last = await run_cycle(Setup(WANT, [HAVE]))
    last = replace(last, plan=replace(last.plan, needs_room=True))

    found = await preview.planned(FixedManifests(WANT), last, Past(), Ids())

    assert found.plan is not None
    assert last.plan is not None
    assert found.plan.verdicts is last.plan.verdicts


async def test_removal_is_shown_while_the_daemon_waits_for_more_edits() -> None:
    empty = b.desired(policy=Policy(prune=Pruning(mode=Prune.DESTROY)))
    setup, edited = Setup(empty, [HAVE]), FixedManifests(empty)
    reads = ManifestReads(last_at=b.NOW, changed_at=b.NOW, steady_since=b.NOW)
    edited.active = replace(edited.active, reads=reads)
    setup.cycle_runner.manifests = edited
    last, alone = await run_cycle(setup), await run_cycle(Setup(empty, [HAVE]))

    found = await preview.planned(FixedManifests(empty), last, Past(), Ids())

    assert found.plan == alone.plan != last.plan


async def test_plan_with_actions_does_not_read_the_nightly_backups():
    last, asked = await run_cycle(Setup(WANT, [HAVE])), []
    past = Past(records=lambda wanted: asked.append(wanted) or ())

    found = await preview.planned(FixedManifests(WITH_DB), last, past, Ids())

    assert found.plan.actions
    assert [one.with_backups for one in asked] == [False]
