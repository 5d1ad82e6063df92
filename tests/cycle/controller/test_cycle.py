"""One cycle: what it reads, plans, starts and reports."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.pve.reads.limits import WantedReads
from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.desired.state import Snapshots
from qlop.model.guest.guest import Power
from qlop.model.history.records import Dispatched, Finished, JournalRecord, Outcome
from qlop.model.ids import ActionId, OrderId, ServiceName, Upid, VmId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.state import Observed, ObservedTask
from qlop.model.orders.active_orders import Orders
from qlop.model.orders.orders import Claim
from qlop.model.plan.questions import FIRST, Questions
from qlop.model.reading import Known, Unknown
from qlop.model.status.event import EventKind
from qlop.model.verdict import Converged, Held, Hold
from qlop.prediction.preview import problem_of
from qlop.sources.tree_process import hanging
from tests import builders as b
from tests.cycle.controller.fake_parts import Setup

WANT = b.desired(b.desired_guest())
OFF = b.observed(b.guest(power=Power.STOPPED))
ON = b.observed(b.guest())
BAD = Finding(severity=Severity.ERROR, code="unknown-key", message="unknown key")


async def test_ready_action_is_started() -> None:
    setup = Setup(WANT, [OFF])

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert result.plan is not None
    assert result.started == tuple(setup.executor.started) == (result.plan.actions[0].id,)
    assert (result.status.stalled, result.status.reconciled_at) == ("", b.NOW)


@pytest.mark.parametrize(
    ("setup", "act"),
    [
        pytest.param(Setup(WANT, [OFF]), False, id="plan-only"),
        pytest.param(Setup(WANT, [OFF], acting=False), True, id="without-executor"),
        pytest.param(Setup(WANT, [OFF], leading=False), True, id="without-lease"),
        pytest.param(Setup(WANT, [ON]), True, id="nothing-to-do"),
    ],
)
async def test_nothing_is_started(setup: Setup, act: bool) -> None:  # noqa: FBT001 - a column
    result = await setup.cycle_runner.cycle(read_manifests=True, act=act)

    assert (result.started, setup.executor.started) == ((), [])
    assert result.plan is not None


@pytest.mark.parametrize(
    ("setup", "stalled"),
    [
        pytest.param(Setup(WANT, [ON]), "", id="no-problem"),
        pytest.param(Setup(WANT, [ON], leading=False), "another qlop holds the lease", id="lease"),
        pytest.param(
            Setup(WANT, [replace(ON, quorate=Known(value=False))]),
            "the cluster has no quorum",
            id="no-quorum",
        ),
        pytest.param(
            Setup(WANT, [replace(ON, complete=False, gaps=("pve2: x", "pve3: y"))]),
            "pve2: x; pve3: y",
            id="incomplete",
        ),
        pytest.param(
            Setup(WANT, [replace(ON, complete=False)]),
            "the cluster could not be read completely",
            id="incomplete-without-reason",
        ),
        pytest.param(
            Setup(WANT, [ON], findings=(BAD,)),
            "the newest manifests have errors; the last valid revision stays in force",
            id="bad-manifests",
        ),
        pytest.param(Setup(None, [ON]), "there are no valid manifests", id="without-manifests"),
    ],
)
async def test_reason_for_no_changes_is_in_the_status_and_an_event(
    setup: Setup, stalled: str
) -> None:
    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert result.status.stalled == stalled
    messages = [event.message for event in setup.events if event.kind is EventKind.STALLED]
    assert messages == ([stalled] if stalled else [])


async def test_refused_manifests_do_not_hide_a_problem_of_the_lease() -> None:
    setup = Setup(WANT, [ON], findings=(BAD,))
    setup.cycle_runner.statuses.lease_obstacle = lambda: "the lease was not renewed in time"

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert result.status.stalled == "the lease was not renewed in time"


async def test_error_of_the_journal_is_in_the_status() -> None:
    setup = Setup(WANT, [ON])
    setup.executor.journal_error = "disk full"

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert result.status.stalled == "disk full"


async def test_cluster_is_not_read_without_valid_manifests() -> None:
    setup = Setup(None, [ON], findings=(BAD,))

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert (result.plan, result.inputs, setup.observer.interests) == (None, None, [])
    assert result.status.findings == (BAD,)


async def test_manifests_are_read_only_if_requested() -> None:
    setup = Setup(WANT, [ON])

    await setup.cycle_runner.cycle(read_manifests=True, act=True)
    await setup.cycle_runner.cycle(read_manifests=False, act=True)

    assert setup.manifests.read == 1


def just_ended(verb: Verb, expects: dict[str, str] | None = None) -> list[JournalRecord]:
    """Return a journal in which an action on guest web ended during the observation."""
    clone = b.intended(
        Verb.CLONE, source=9000, hardware_id=b.mark().hardware_id, action="web/clone/1"
    )
    last = b.intended(verb, expects=expects)
    soon = b.NOW + timedelta(seconds=1)
    return [clone, b.finished(action="web/clone/1"), last, b.finished(verb, at=soon)]


OLD_HARDWARE_ID = b.observed(
    b.guest(config=Known(replace(b.config(b.mark()), hardware_id="uuid:chosen-by-pve")))
)


@pytest.mark.parametrize(
    ("seen", "records"),
    [
        pytest.param(
            OLD_HARDWARE_ID,
            just_ended(Verb.CONFIGURE, {expect.HARDWARE_ID.name: b.mark().hardware_id}),
            id="hardware-id-set-after-the-configuration-was-read",
        ),
        pytest.param(OFF, just_ended(Verb.START), id="started-after-the-list-was-read"),
        pytest.param(ON, just_ended(Verb.SHUTDOWN), id="shut-down-after-the-list-was-read"),
    ],
)
async def test_guest_is_held_if_an_action_ended_during_the_observation(
    seen: Observed, records: list[JournalRecord]
) -> None:
    setup = Setup(WANT, [seen], records)

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    (web,) = result.status.subjects
    assert isinstance(web.verdict, Held)
    assert (web.verdict.reason, web.verdict.remedy) == (
        Hold.IN_FLIGHT,
        "No action needed.",
    )
    assert (web.inflight, setup.executor.started) == (None, [])
    (noted,) = setup.executor.noted
    assert ([one.is_template for one in noted.guests], noted.watched, noted.vanished) == (
        [True],
        (),
        (),
    )


@pytest.mark.parametrize("after_s", [1, 2])
async def test_observation_after_the_end_of_an_action_counts(after_s: int) -> None:
    seen = b.observed(b.guest(), taken_at=b.NOW + timedelta(seconds=after_s))
    setup = Setup(WANT, [seen], just_ended(Verb.START))

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert [one.verdict for one in result.status.subjects] == [Converged()]


async def test_plan_is_kept_if_nothing_has_changed() -> None:
    setup = Setup(WANT, [ON])
    await setup.cycle_runner.cycle(read_manifests=True, act=True)  # It also checks the journal.

    first = await setup.cycle_runner.cycle(read_manifests=True, act=True)
    setup.clock.instant += timedelta(seconds=15)
    second = await setup.cycle_runner.cycle(read_manifests=False, act=True)

    assert second.plan is first.plan
    assert second.status.subjects is first.status.subjects
    assert second.status.reconciled_at == b.NOW + timedelta(seconds=15)


async def test_change_leads_to_a_new_plan_and_events() -> None:
    setup = Setup(WANT, [ON, OFF, ON])

    plans = [
        (await setup.cycle_runner.cycle(read_manifests=False, act=True)).plan for _ in range(3)
    ]

    assert [len(plan.actions) for plan in plans if plan is not None] == [0, 1, 0]
    kinds = [event.kind for event in setup.events if event.subject == "web"]
    assert kinds == [EventKind.DRIFT_SEEN, EventKind.SUBJECT_CONVERGED]


async def test_incomplete_cycle_keeps_the_times_of_the_last_complete_one() -> None:
    setup = Setup(WANT, [ON, replace(ON, complete=False, taken_at=b.NOW + timedelta(hours=1))])
    await setup.cycle_runner.cycle(read_manifests=True, act=True)
    setup.clock.instant += timedelta(hours=1)

    result = await setup.cycle_runner.cycle(read_manifests=False, act=True)

    assert (result.status.observed_at, result.status.reconciled_at) == (b.NOW, b.NOW)
    assert result.status.at == b.NOW + timedelta(hours=1)


async def test_last_known_nodes_are_shown_while_they_can_not_be_read() -> None:
    without_nodes = replace(ON, complete=False, nodes={}, taken_at=b.NOW + timedelta(hours=1))
    setup = Setup(WANT, [ON, without_nodes, replace(ON, taken_at=b.NOW + timedelta(hours=2))])
    nodes = []
    for _ in range(3):
        result = await setup.cycle_runner.cycle(read_manifests=True, act=True)
        nodes.append(result.status.nodes)
        setup.clock.instant += timedelta(hours=1)

    seen, unseen, again = nodes
    assert {(node.online, node.seen) for node in seen} == {(True, True)}
    assert unseen == tuple(replace(node, seen=False) for node in seen)
    assert again == seen


async def test_observer_reads_the_data_that_the_manifests_need() -> None:
    with_snapshots = b.desired_guest("db", snapshots=Snapshots(keep=("a",)))
    setup = Setup(b.desired(b.desired_guest(), with_snapshots), [ON])

    await setup.cycle_runner.cycle(read_manifests=True, act=True)

    first, second = setup.observer.interests
    assert first == WantedReads(
        cluster=b.CLUSTER,
        snapshots_of=frozenset({with_snapshots.service}),
        own_vmids=(range(10000, 11000), ()),
        node_zones=True,
        questions=FIRST,
    )
    asked = Questions(vmid_uses=True, vmids=frozenset({VmId(10001)}), site=True, archived=True)
    assert second == replace(first, questions=asked)


async def test_data_that_a_plan_needs_is_read_in_the_same_cycle() -> None:
    """Before a guest is created, a second observation lists the storages."""
    setup = Setup(WANT, [b.observed()])

    await setup.cycle_runner.cycle(read_manifests=True, act=True)
    await setup.cycle_runner.cycle(read_manifests=False, act=True)

    listed = Questions(vmid_uses=True, vmids=frozenset({b.WEB_VMID}), site=True, archived=True)
    assert [one.questions for one in setup.observer.interests] == [FIRST, listed, listed]


START = b.intended(Verb.START)
LATE = b.NOW + timedelta(seconds=61)


def without_answer() -> list[JournalRecord]:
    end = Finished(at=b.NOW, action=START.action, attempt=1, outcome=Outcome.UNKNOWN)
    return [START, end]


TASK = ObservedTask(
    upid=Upid("UPID:pve1:1:1:1:qmstart:10000:root@pam:"),
    node=b.PVE1,
    verb="qmstart",
    vmid=b.WEB_VMID,
    user="root@pam",
    started_at=b.NOW,
)
ID = ActionId("web/start/f00d")


@pytest.mark.parametrize(
    ("setup", "settled", "touched"),
    [
        pytest.param(
            Setup(WANT, [ON], without_answer()),
            [(ID, Outcome.SUCCEEDED, None)],
            [],
            id="effect-is-visible",
        ),
        pytest.param(
            Setup(WANT, [replace(OFF, tasks=(TASK,))], without_answer()),
            [(ID, Outcome.SUCCEEDED, TASK.upid)],
            [],
            id="task-was-found",
        ),
        pytest.param(Setup(WANT, [OFF], without_answer()), [], [VmId(10000)], id="no-effect-yet"),
        pytest.param(
            Setup(WANT, [replace(OFF, taken_at=LATE)], without_answer()),
            [(ID, Outcome.FAILED, None)],
            [],
            id="no-effect-after-a-minute",
        ),
        pytest.param(
            Setup(WANT, [replace(OFF, quorate=Unknown("x"))], without_answer()),
            [],
            [VmId(10000)],
            id="cluster-can-not-be-read",
        ),
        pytest.param(
            Setup(WANT, [ON], [START, Dispatched(at=b.NOW, action=ID, attempt=1, upid=None)]),
            [],
            [],
            id="answer-was-not-lost",
        ),
    ],
)
async def test_actions_with_lost_answers_are_settled_before_the_plan(
    setup: Setup, settled: list[object], touched: list[VmId]
) -> None:
    setup.clock.instant = LATE

    await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert (setup.executor.settled, setup.observer.touched) == (settled, touched)
    assert setup.executor.started == []


async def test_nothing_is_settled_for_a_plan_only() -> None:
    setup = Setup(WANT, [ON], without_answer())

    await setup.cycle_runner.cycle(read_manifests=True, act=False)

    assert setup.executor.settled == []


async def test_running_time_is_recorded_again_until_the_journal_has_it() -> None:
    """With a full disk, every cycle tries this again."""
    setup = Setup(WANT, [ON], [])

    for _ in range(3):
        await setup.cycle_runner.cycle(read_manifests=False, act=True)

    assert len(setup.executor.heartbeats) == 3


async def test_guest_is_not_changed_while_qlop_works_in_it() -> None:
    """A reboot would end the dump of its databases, for example."""
    setup = Setup(WANT, [OFF])
    work = ObservedTask(
        upid=Upid("qlop:dump:web"),
        node=b.PVE1,
        verb="work with database dumps",
        vmid=VmId(b.WEB_VMID),
        user="qlop",
        started_at=b.NOW,
    )
    setup.cycle_runner.input_builder.background.guest_tasks = lambda: (work,)

    result = await setup.cycle_runner.cycle(read_manifests=True, act=True)

    assert result.started == ()
    verdict = result.status.subjects[0].verdict
    assert isinstance(verdict, Held)
    assert verdict.message == (
        "qlop started work with database dumps on the guest at 08:00:00 UTC. It is still running."
    )


async def test_claimed_guest_is_read_again_once() -> None:
    """The person has seen that its mark is gone. PVE logs nothing for an edit of the file."""
    setup, vmid = Setup(WANT, [ON]), VmId(500)
    claim = Claim(
        id=OrderId("o1"),
        at=b.NOW,
        by="ana",
        reason="",
        until=b.NOW + timedelta(hours=1),
        vmid=vmid,
        hardware_id="uuid",
        service=ServiceName("web"),
        index=1,
    )
    setup.cycle_runner.order_watch.read_orders = lambda: Orders(claims={vmid: claim})

    for _ in range(2):
        await setup.cycle_runner.cycle(read_manifests=True, act=False)

    assert setup.observer.touched == [vmid]


async def test_journal_is_checked_until_the_old_tasks_were_read() -> None:
    setup = Setup(WANT, [replace(b.observed(), past_tasks=None)])
    runner = setup.cycle_runner
    runner.input_builder.caller = "qlop@pve!daemon"

    await runner.cycle(read_manifests=True, act=True)
    assert runner.journal_check.is_due

    setup.observer.observations = [b.observed()]
    await runner.cycle(read_manifests=True, act=True)
    assert not runner.journal_check.is_due


async def test_command_is_told_that_the_read_of_the_manifests_took_too_long() -> None:
    setup = Setup(None, [ON], findings=(hanging("/srv/site", 60),))

    result = await setup.cycle_runner.cycle(read_manifests=True, act=False)

    assert "/srv/site took more than 60 s" in problem_of(result)
