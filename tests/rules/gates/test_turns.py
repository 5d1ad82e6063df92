"""The interruptions of different services take turns."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import time, timedelta

import pytest

from qlop.adapters.journal import record_json
from qlop.cycle.executor.intent import intended_for
from qlop.cycle.safety.consent.turns import check_turns
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import verb_of
from qlop.model.archives.backup_job import job_with_id
from qlop.model.cluster.cluster_object import ObservedObject
from qlop.model.desired.change_policy import ChangeMode, ChangePolicy, Update
from qlop.model.desired.site_policy import Budget, Policy
from qlop.model.guest.guest import Power
from qlop.model.guest.health import CheckState, Condition, TcpCheck, health_of
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import Finished, JournalRecord, Outcome
from qlop.model.history.trial import TrialResult
from qlop.model.ids import VmId
from qlop.model.orders.orders import (
    Acknowledge,
    Approve,
    BreakGlass,
    Order,
    Restart,
    Restore,
    Scope,
    ScopeKind,
)
from qlop.model.plan import turn_order
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Unknown
from qlop.model.status.needs import Need, need_of
from qlop.model.subject import SubjectKind
from qlop.model.times.windows import CalendarWindow
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning, three_replicas
from tests.cycle.safety.backups import listed

CHANGE = ("configure", "reboot")
TURN, STOPPED = Hold.TURN, Hold.FUSE
PASSES, FAILS, UNKNOWN = Condition.HEALTHY, Condition.UNHEALTHY, Condition.UNKNOWN
PORTS = (80, 81)
DEADLINE_S = 900
CALLER = "qlop@pve!daemon"
NIGHT = CalendarWindow(
    name="night", weekdays=frozenset(range(7)), start=time(2), end=time(3), zone="UTC"
)


class Site:
    """Services with one guest each, whose manifests ask for four cores instead of two."""

    def __init__(self, *names: str, policy: Policy | None = None) -> None:
        self.now = b.NOW
        self.vmids = {name: VmId(10100 + number) for number, name in enumerate(names)}
        wants = [
            b.desired_guest(name, options={"cores": "4"}, change_policy=b.ALLOW_ALL_CHANGES)
            for name in names
        ]
        self.desired = b.desired(*wants, policy=policy)
        self.observed = b.observed()
        self.records: list[JournalRecord] = []
        self.orders: list[Order] = []
        self.silent: frozenset[VmId] = frozenset()
        for name in names:
            self.observe(name, cores="2")

    def observe(self, name: str, cores: str = "4", power: Power = Power.RUNNING) -> None:
        vmid = self.vmids[name]
        config = b.config(b.mark(name, 1, vmid), options={"cores": cores})
        guest = b.guest(vmid, name=name, config=config, power=power)
        self.observed = replace(self.observed, guests={**self.observed.guests, vmid: guest})

    def declare(self, name: str, **keys: object) -> None:
        guests = {**self.desired.guests, name: replace(self.desired.guests[name], **keys)}
        self.desired = replace(self.desired, guests=guests)

    def declare_service(self, name: str, **keys: object) -> None:
        services = {**self.desired.services, name: replace(self.desired.services[name], **keys)}
        self.desired = replace(self.desired, services=services)

    def check(self, name: str, *conditions: Condition) -> None:
        """Give a guest checks that only report, with these results since now."""
        ports = PORTS[: len(conditions)]
        self.declare_service(name, reported_checks=tuple(TcpCheck(port=port) for port in ports))
        states = tuple(
            CheckState(check=f"tcp :{port}", condition=result, since=self.now, only_reports=True)
            for port, result in zip(ports, conditions, strict=True)
        )
        healths = {**self.observed.reported_health, self.vmids[name]: health_of(states)}
        self.observed = replace(self.observed, reported_health=healths)

    def inputs(self) -> PlanInput:
        stored = [record_json.decode(record_json.encode(record)) for record in self.records]
        inputs = b.plan_input(self.desired, self.observed, fold(stored), self.now, self.orders)
        return replace(inputs, silent_agents=self.silent, caller=CALLER)

    def plan(self, after_s: int = 0) -> Plan:
        """Return the plan after some seconds, and record what it has found out."""
        self.now += timedelta(seconds=after_s)
        plan = planning.audited(self.inputs())
        if plan.seen is not None:
            self.records.append(plan.seen)
        return plan

    def carry_out(self, name: str, *, steps: int | None = None) -> None:
        """Let the planned actions of a guest succeed."""
        chain = [planned for planned in self.plan().on_guests if planned.action.subject == name]
        assert chain
        for planned in chain[:steps]:
            self.records.append(intended_for(planned, cycle="c", attempt=1, at=self.now))
            self.now += timedelta(seconds=1)
            self.records.append(
                Finished(at=self.now, action=planned.id, attempt=1, outcome=Outcome.SUCCEEDED)
            )
        if steps is None:
            self.observe(name, power=self.desired.guests[name].power)

    def order(self, kind: type, **keys: object) -> None:
        self.now += timedelta(seconds=1)
        head = planning.ORDER | {"id": f"o{len(self.orders)}", "at": self.now}
        self.orders.append(kind(**head, **keys))

    def approve(self, name: str) -> None:
        (request,) = (ask for ask in self.plan().awaiting_approval if ask.action.subject == name)
        self.order(Approve, action=approval_key(request.action))


def answers(plan: Plan, names: Iterable[str] = "abc") -> list[planning.Answer]:
    return [planning.answer(plan, name) for name in names]


def after_broken_guest(site: Site) -> Site:
    site.check("a", PASSES)
    site.carry_out("a")
    site.check("a", FAILS)
    site.plan(DEADLINE_S)
    return site


@pytest.mark.parametrize(
    ("cluster", "expected"), [(None, [CHANGE, TURN, TURN]), (2, [CHANGE, CHANGE, Hold.BUDGET])]
)
def test_only_a_written_budget_allows_more_turns(cluster: int | None, expected: list) -> None:
    assert answers(Site(*"abc", policy=Policy(budget=Budget(cluster=cluster))).plan()) == expected


def test_guest_without_checks_gets_its_time_to_boot() -> None:
    site = Site(*"abc")
    site.carry_out("a")

    assert answers(site.plan(59)) == [None, TURN, TURN]
    assert answers(site.plan(1)) == [None, CHANGE, TURN]
    assert turn_order.probable_ends(site.inputs(), "ba") == {
        "a": timedelta(seconds=62),
        "b": timedelta(seconds=62) + turn_order.USUAL_TURN,
    }


def test_silent_agent_keeps_the_turn() -> None:
    site = Site(*"ab")
    site.carry_out("a")
    site.silent = frozenset({site.vmids["a"]})

    assert planning.answer(site.plan(300), "b") is TURN


@pytest.mark.parametrize(
    ("before", "after", "second"),
    [
        pytest.param([PASSES], [PASSES], CHANGE, id="back"),
        pytest.param([PASSES], None, TURN, id="result-from-the-old-boot"),
        pytest.param([PASSES], [UNKNOWN], TURN, id="no-result-yet"),
        pytest.param([PASSES, PASSES], [PASSES, FAILS], TURN, id="one-check-is-broken"),
        pytest.param([PASSES, FAILS], [PASSES, FAILS], CHANGE, id="one-check-failed-before"),
    ],
)
def test_next_guest_waits_for_the_checks(before: list, after: list | None, second: object) -> None:
    site = Site(*"ab")
    site.check("a", *before)
    site.plan(1)
    site.carry_out("a")
    if after:
        site.check("a", *after)

    assert planning.answer(site.plan(100), "b") == second


def test_later_outage_of_a_guest_that_was_back_holds_no_turn() -> None:
    site = Site(*"ab")
    site.carry_out("a")
    site.plan(60)
    site.observe("a", power=Power.STOPPED)

    assert planning.answer(site.plan(1), "b") == CHANGE


def test_guest_that_should_stay_off_is_done_when_it_is_off() -> None:
    site = Site(*"ab")
    site.declare("a", power=Power.STOPPED, options={})
    assert answers(site.plan(), "ab") == [("shutdown",), TURN]

    site.carry_out("a")

    assert answers(site.plan(), "ab") == [None, CHANGE]


def test_no_guest_gets_between_the_write_and_its_reboot() -> None:
    site = Site(*"ab")
    site.declare("a", options={})
    site.carry_out("b", steps=1)
    site.declare("a", options={"cores": "4"})

    assert answers(site.plan(100), "ab") == [TURN, CHANGE]


def test_services_come_after_those_that_they_need() -> None:
    site = Site(*"abc")
    site.declare_service("a", depends_on=frozenset("b"))
    site.declare_service("b", depends_on=frozenset("c"))

    assert turn_order.in_order(site.desired, "abc") == [*"cba"]


def test_change_of_a_guest_that_is_down_waits_for_no_turn_and_holds_none() -> None:
    site = Site(*"abc")
    site.check("a", FAILS)
    site.check("c", FAILS)

    assert answers(site.plan()) == [CHANGE, CHANGE, CHANGE]


def test_start_restart_and_emergency_wait_for_no_turn() -> None:
    site = Site(*"abcd")
    site.observe("b", power=Power.STOPPED)
    site.observe("c")
    site.order(Restart, service="c", index=1, vmid=site.vmids["c"])
    site.order(BreakGlass, scope=Scope(kind=ScopeKind.GUEST, name="d"))

    assert answers(site.plan(), "abcd") == [CHANGE, ("start",), ("restart",), CHANGE]


@pytest.mark.parametrize(
    ("user", "ago_s", "second"),
    [
        pytest.param(CALLER, 10, TURN, id="own-task"),
        pytest.param(CALLER, 61, CHANGE, id="guest-has-booted"),
        pytest.param("budi@pve", 10, CHANGE, id="task-of-a-person"),
    ],
)
def test_takeover_finds_the_turn_in_the_tasks(user: str, ago_s: int, second: object) -> None:
    site = Site(*"ab")
    site.observe("a")
    task = three_replicas.boot_task(site.vmids["a"], b.NOW - timedelta(seconds=ago_s))
    site.observed = replace(site.observed, tasks=(replace(task, user=user),))

    assert planning.answer(site.plan(), "b") == second


def test_guest_that_is_not_back_stops_those_that_wait_with_one_question() -> None:
    site = after_broken_guest(Site(*"abc"))
    (question,) = site.plan().fuses
    site.check("a", PASSES)

    plan = site.plan(3600)

    assert answers(plan) == [None, STOPPED, STOPPED]
    assert plan.fuses == (question,)
    assert question.not_back == ("a",)


def test_answer_outlasts_its_order() -> None:
    site = after_broken_guest(Site(*"abc"))
    site.order(Acknowledge, fuse=site.plan().fuses[0].fingerprint)
    site.plan()
    site.orders.clear()

    plan = site.plan()

    assert (answers(plan), plan.fuses) == ([None, CHANGE, TURN], ())


def test_later_commit_passes_the_stop() -> None:
    site = after_broken_guest(Site(*"abc"))
    site.declare_service("c", fingerprint="later")
    site.declare("c", options={"cores": "6"})

    assert answers(site.plan()) == [None, STOPPED, CHANGE]


def test_commit_that_interrupts_nobody_does_not_pass_the_stop() -> None:
    site = after_broken_guest(Site(*"ab"))
    site.declare_service("b", fingerprint="with a check")
    site.declare("b", options={"cores": "4", "onboot": "1", "sockets": "1"})

    assert "reboot" not in {verb_of(planned.action).value for planned in site.plan().on_guests}
    assert len(site.plan().fuses) == 1


def test_ordered_restart_does_not_apply_the_stopped_change() -> None:
    site = after_broken_guest(Site(*"ab"))
    site.order(Restart, service="b", index=1, vmid=site.vmids["b"])

    assert planning.answer(site.plan(), "b") == ("restart",)


def test_approval_of_a_harmless_change_does_not_pass_the_stop() -> None:
    site = after_broken_guest(Site(*"ab"))
    policy = replace(b.ALLOW_ALL_CHANGES, fields={"onboot": ChangeMode.ASK})
    site.declare("b", options={"cores": "4", "onboot": "1"}, change_policy=policy)
    site.approve("b")

    assert planning.answer(site.plan(), "b") == ("configure",)
    assert len(site.plan().fuses) == 1


def test_guest_whose_agent_was_silent_before_stops_nothing() -> None:
    site = Site(*"ab")
    site.silent = frozenset({site.vmids["a"]})
    site.carry_out("a")

    assert planning.answer(site.plan(60), "b") == CHANGE
    assert not site.inputs().history.turns["a"].worked_before


def test_check_that_passed_counts_although_the_agent_was_silent() -> None:
    site = Site(*"ab")
    site.silent = frozenset({site.vmids["a"]})

    assert planning.answer(after_broken_guest(site).plan(), "b") is STOPPED


def test_edit_in_pve_does_not_pass_the_stop() -> None:
    site = Site(*"ab")
    site.declare("b", options={"cores": "4", "sockets": "1"})
    after_broken_guest(site)
    config = b.config(b.mark("b", 1, site.vmids["b"]), options={"cores": "2", "sockets": "2"})
    edited = b.guest(site.vmids["b"], name="b", config=config)
    site.observed = replace(site.observed, guests={**site.observed.guests, edited.vmid: edited})

    assert planning.answer(site.plan(), "b") is STOPPED


def test_turn_waits_for_the_boot_after_an_ordered_restart() -> None:
    site = Site("a")
    site.observe("a", cores="4")
    site.order(Restart, service="a", index=1, vmid=site.vmids["a"])
    site.carry_out("a")
    site.observe("a", cores="2")

    assert planning.answer(site.plan(30), "a") is TURN
    assert planning.answer(site.plan(30), "a") == CHANGE


@pytest.mark.parametrize(
    ("before", "after", "need"),
    [
        pytest.param([PASSES, PASSES], [PASSES, FAILS], Need.PERSON, id="broken-by-its-change"),
        pytest.param([FAILS], [FAILS], Need.INTENDED, id="failed-for-long"),
    ],
)
def test_revert_in_a_window_needs_a_person_after_a_failed_turn(before, after, need) -> None:
    site = Site("a")
    site.check("a", *before)
    site.plan(1)
    site.carry_out("a")
    site.check("a", *after)
    site.plan(DEADLINE_S)
    policy = ChangePolicy(reboot=ChangeMode.WINDOW)
    site.declare("a", options={"cores": "2"}, change_policy=policy, windows=(NIGHT,))

    assert need_of(site.plan().verdicts["a"].verdict) is need


def test_stop_outlasts_the_approval_of_a_guest_and_its_new_request_names_it() -> None:
    site = Site(*"ab")
    site.declare("b", change_policy=ChangePolicy())
    site.approve("b")
    after_broken_guest(site).orders.clear()

    plan = site.plan()

    assert [fuse.not_back for fuse in plan.fuses] == [("a",)]
    (request,) = plan.awaiting_approval
    assert request.hints[-1].startswith("a did not come back")


def test_stop_names_the_dead_node_of_its_guest() -> None:
    site = Site(*"ab")
    site.carry_out("a")
    lost = b.guest(site.vmids["a"], name="a", node="pve2", config=Unknown("node pve2 is offline"))
    nodes = {**site.observed.nodes, "pve2": b.node("pve2", online=False)}
    guests = {**site.observed.guests, lost.vmid: lost}
    site.observed = replace(site.observed, guests=guests, nodes=nodes)
    site.plan(DEADLINE_S)

    (question,) = site.plan().fuses

    assert "its node pve2 is offline" in question.message


def test_only_a_later_approval_passes_the_stop() -> None:
    site = Site(*"abc")
    for name in "bc":
        site.declare(name, change_policy=ChangePolicy())
        site.approve(name)
    after_broken_guest(site)
    site.order(Approve, action=site.orders[-1].action)

    assert answers(site.plan()) == [None, STOPPED, CHANGE]


def test_reverted_commit_ends_the_question() -> None:
    site = after_broken_guest(Site(*"ab"))
    site.declare("b", options={"cores": "2"})

    assert site.plan().fuses == ()


def test_guest_that_waits_for_its_approval_causes_no_question() -> None:
    site = Site(*"ab")
    site.declare("b", change_policy=ChangePolicy())

    assert after_broken_guest(site).plan().fuses == ()


def test_rolled_back_change_stops_the_others_at_once() -> None:
    site = Site(*"ab")
    site.carry_out("a")
    bad = replace(three_replicas.judged(TrialResult.BAD, at=site.now), subject="a", service="a")
    site.records += [bad, replace(bad, result=TrialResult.RESTORED)]
    site.plan(1)

    assert planning.answer(site.plan(), "b") is STOPPED


def test_check_that_could_not_be_asked_before_is_not_awaited() -> None:
    site = Site(*"ab")
    site.check("a", UNKNOWN)
    (state,) = site.observed.reported_health[site.vmids["a"]].checks
    unasked = health_of((replace(state, is_unasked=True),))
    site.observed = replace(site.observed, reported_health={site.vmids["a"]: unasked})
    site.carry_out("a")

    assert planning.answer(site.plan(59), "b") is TURN
    assert planning.answer(site.plan(1), "b") == CHANGE


def test_guest_that_was_not_seen_working_before_stops_nothing() -> None:
    site = Site(*"ab")
    site.declare_service("a", checks=(three_replicas.CHECK,))
    unasked = CheckState(check="tcp :80", condition=UNKNOWN, since=b.NOW, is_unasked=True)
    site.observed = replace(site.observed, health={site.vmids["a"]: health_of((unasked,))})
    site.now += timedelta(hours=1)
    site.carry_out("a")
    site.plan(DEADLINE_S)

    assert planning.answer(site.plan(), "b") == CHANGE


def test_replicas_still_change_in_their_batches() -> None:
    desired = three_replicas.desired(update=Update(batch_size=2, max_unavailable=2))
    observed = three_replicas.observed(*(three_replicas.guest(index) for index in (1, 2, 3)))

    plan = three_replicas.plan(desired, observed)

    assert answers(plan, ("web-1", "web-2", "web-3")) == [CHANGE, CHANGE, Hold.ROLLOUT]


def test_fuse_counts_all_that_wait_and_its_answer_covers_all_turns() -> None:
    site = Site(*"abcde")
    site.declare_service("d", depends_on=frozenset("a"))
    site.declare_service("e", depends_on=frozenset("a"))
    (fuse,) = site.plan().fuses
    site.order(Acknowledge, fuse=fuse.fingerprint, actions=fuse.actions)

    for name in "abcde":
        site.carry_out(name)
        assert site.plan(60).fuses == ()


def test_fuse_counts_the_turn_that_ran_at_an_approval() -> None:
    site = Site(*"abcd")
    for name in "abcd":
        site.declare(name, change_policy=ChangePolicy())
    site.approve("a")
    site.carry_out("a")
    site.approve("b")
    site.approve("c")
    assert site.plan().fuses == ()

    site.approve("d")

    site.plan(60)
    assert answers(site.plan(), "bcd") == [Hold.FUSE] * 3


def test_audit_refuses_a_reboot_beside_a_turn() -> None:
    site = Site(*"ab")
    site.carry_out("a")
    inputs = site.inputs()

    plan = replace(site.plan(60), seen=None)

    assert planning.refusals(inputs, plan) == ["turn"]

    site.order(Restore, service="b", index=1, volume="nas:a", replaces=site.vmids["b"])
    assert [*check_turns(replace(inputs, orders=site.inputs().orders), plan)] == []


def test_task_of_long_ago_begins_no_turn() -> None:
    site = Site(*"ab")
    site.observe("a")
    site.silent = frozenset({site.vmids["a"]})
    task = three_replicas.boot_task(site.vmids["a"], b.NOW - timedelta(minutes=11))
    site.observed = replace(site.observed, tasks=(replace(task, user=CALLER),))

    assert planning.answer(site.plan(), "b") == CHANGE


@pytest.mark.parametrize(
    ("schedule", "answer"),
    [
        ("08:02", TURN),
        ("08:00", TURN),
        ("08:03", CHANGE),
        ("07:59", CHANGE),
        ("mon..fri */2", CHANGE),
        ("?", CHANGE),
    ],
)
def test_no_turn_begins_with_a_backup_job(schedule: str, answer: object) -> None:
    site = Site("a")
    options = {"schedule": schedule, "enabled": "1", "all": "1"}
    job = ObservedObject(subject=job_with_id("nightly"), options=options)
    site.observed = listed(site.inputs(), job, kind=SubjectKind.BACKUP_JOB).observed

    assert planning.answer(site.plan(), "a") == answer
