"""Budgets and the fuse limit how many guests are down at the same time."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from qlop.model.action.action import RebootGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import Update
from qlop.model.desired.site_policy import Budget, Fuse, Policy, Prune, Pruning
from qlop.model.desired.state import DesiredGuest, DesiredNic
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.history.records import JournalRecord
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan
from qlop.model.reading import Unknown
from qlop.model.verdict import Act, Hold
from tests import builders as b
from tests.cycle.planner import planning, three_replicas

LOOSE = Policy(fuse=Fuse(guests=100))


def want(index: int, **more: object) -> DesiredGuest:
    guest = b.desired_guest(
        index=index, name=f"web-{index}", options={"cores": "2"}, change_policy=b.ALLOW_ALL_CHANGES
    )
    return replace(guest, **more)  # type: ignore[arg-type]  # fields of the guest


def needs_reboot(
    index: int, power: Power = Power.RUNNING, pending: tuple[str, ...] = ("cores",)
) -> ObservedGuest:
    """Return a replica that needs a reboot if options are pending."""
    vmid = 10000 + index
    config = b.config(b.mark("web", index, vmid), options={"cores": "2"}, pending=pending)
    return b.guest(vmid, power=power, config=config)


def converged(index: int) -> ObservedGuest:
    return needs_reboot(index, pending=())


def start_in_flight(index: int) -> JournalRecord:
    record = b.intended(Verb.START, index=index, vmid=10000 + index)
    return replace(record, subject=GuestName(f"web-{index}"))


def reboots(plan: Plan) -> list[str]:
    """Return the names of the guests that the plan reboots."""
    return [action.subject for action in planning.actions(plan) if isinstance(action, RebootGuest)]


@pytest.mark.parametrize(
    ("guests", "journal", "budget", "rebooted"),
    [
        pytest.param([needs_reboot(1), needs_reboot(2), needs_reboot(3)], [], 1, ["web-1"], id="one-at-a-time"),
        pytest.param([needs_reboot(1), needs_reboot(2), needs_reboot(3)], [], 2, ["web-1", "web-2"], id="two-at-a-time"),
        pytest.param([needs_reboot(1), needs_reboot(2), needs_reboot(3)], [], 3, ["web-1", "web-2", "web-3"], id="all"),
        pytest.param([needs_reboot(1), needs_reboot(2), needs_reboot(3)], [], 0, [], id="budget-of-zero"),
        pytest.param([converged(1), needs_reboot(2), needs_reboot(3)], [], 1, ["web-2"], id="running-guest-does-not-count"),
        pytest.param(
            [needs_reboot(1), needs_reboot(2), needs_reboot(3, Power.UNKNOWN, ())], [], 1, [], id="power-unknown-counts"
        ),
        pytest.param([needs_reboot(1), needs_reboot(2)], [], 1, [], id="missing-guest-counts"),
        pytest.param([needs_reboot(1), needs_reboot(2), converged(3)], [start_in_flight(3)], 1, [], id="guest-in-flight-counts"),
        pytest.param(
            [needs_reboot(1), needs_reboot(2), replace(converged(3), lock="backup")], [], 1, ["web-1"],
            id="locked-guest-does-not-count"
        ),
        pytest.param([needs_reboot(1), needs_reboot(2), converged(3)], [start_in_flight(3)], 2, ["web-1"], id="one-of-two-is-in-flight"),
    ],
)  # fmt: skip
def test_service_budget_limits_reboots(
    guests: list[ObservedGuest],
    journal: list[JournalRecord],
    budget: int,
    rebooted: list[str],
) -> None:
    wants = b.desired(*(want(index) for index in (1, 2, 3)), policy=LOOSE, max_unavailable=budget)

    plan = planning.plan_of(wants, b.observed(*guests), journal)

    assert reboots(plan) == rebooted


def test_hold_names_the_guests_that_are_down() -> None:
    wants = b.desired(want(1), want(2), want(3), policy=LOOSE)
    down = needs_reboot(3, Power.UNKNOWN, ())

    plan = planning.plan_of(wants, b.observed(needs_reboot(1), needs_reboot(2), down))

    assert planning.held(plan, "web-1").reason is Hold.BUDGET
    assert planning.held(plan, "web-1").message == (
        "Waiting, because web-3 is down or being changed, and only 1 guest of web may be down at a"
        " time (maxUnavailable)."
    )


def test_changes_without_downtime_need_no_budget() -> None:
    changed = {"cores": "4", "onboot": "1"}
    wants = b.desired(want(1, options=changed), policy=LOOSE, max_unavailable=0)

    plan = planning.plan_of(wants, b.observed(needs_reboot(1)))

    found = planning.verdict(plan, "web-1")
    assert planning.verbs(plan) == ("configure",)
    assert isinstance(found, Act)
    assert found.actions == (plan.actions[0].id,)
    assert planning.held(plan, "web-1").reason is Hold.BUDGET


def test_stopped_guest_is_started_without_a_budget() -> None:
    wants = b.desired(want(1), policy=LOOSE, max_unavailable=0)

    plan = planning.plan_of(wants, b.observed(needs_reboot(1, Power.STOPPED, ())))

    assert planning.verbs(plan) == ("start",)


def test_guest_with_power_stopped_is_shut_down_without_a_budget() -> None:
    wants = b.desired(want(1, power=Power.STOPPED), policy=LOOSE, max_unavailable=0)

    plan = planning.plan_of(wants, b.observed(converged(1)))

    assert planning.verbs(plan) == ("shutdown",)


def test_replacement_of_a_network_interface_needs_a_budget() -> None:
    nic = DesiredNic(slot="net0", mac=None, properties={"model": "e1000"})
    have = b.guest(config=b.config(b.mark(), nics=[b.nic()]))

    plan = planning.plan_of(
        b.desired(
            b.desired_guest(nics=(nic,), change_policy=b.ALLOW_ALL_CHANGES), max_unavailable=0
        ),
        b.observed(have),
    )

    assert planning.held(plan).reason is Hold.BUDGET


def test_services_do_not_share_a_budget() -> None:
    db = b.guest(
        10009, config=b.config(b.mark("db", 1, 10009), options={"cores": "2"}, pending=["cores"])
    )
    wants = b.desired(
        want(1),
        want(2),
        b.desired_guest("db", options={"cores": "2"}, change_policy=b.ALLOW_ALL_CHANGES),
    )

    plan = planning.plan_of(wants, b.observed(needs_reboot(1), needs_reboot(2), db))

    assert reboots(plan) == ["db"]
    assert planning.answer(plan, "web-1") is Hold.TURN


def plan_for_removed(number: int, prune: Prune, fuse: Fuse, *more: ObservedGuest) -> Plan:
    guests = [replace(needs_reboot(index), name=f"web-{index}") for index in range(1, number + 1)]
    return planning.plan_of(
        b.desired(policy=Policy(prune=Pruning(mode=prune), fuse=fuse)), b.observed(*guests, *more)
    )


@pytest.mark.parametrize(
    ("number", "fuse", "holds"),
    [
        pytest.param(3, Fuse(), True, id="three-of-three"),
        pytest.param(4, Fuse(), False, id="four-of-four"),
        pytest.param(4, Fuse(guests=4), True, id="fuse-of-four"),
        pytest.param(1, Fuse(guests=0, share=0.0), False, id="fuse-of-zero"),
        pytest.param(8, Fuse(guests=0, share=1.0), True, id="share-of-all"),
        pytest.param(8, Fuse(guests=0, share=0.9), False, id="share-of-ninety-percent"),
    ],
)
def test_fuse_limits_shutdowns_of_removed_guests(number: int, fuse: Fuse, *, holds: bool) -> None:
    plan = plan_for_removed(number, Prune.DESTROY, fuse)

    assert len(plan.actions) == (number if holds else 0)
    if not holds:
        assert {planning.held(plan, name).reason for name in plan.verdicts} == {Hold.FUSE}


def test_tripped_fuse_holds_the_whole_plan() -> None:
    guests = [needs_reboot(index) for index in range(1, 5)]
    wants = b.desired(
        b.desired_guest("new"), policy=Policy(prune=Pruning(mode=Prune.STOP)), max_unavailable=4
    )

    plan = planning.plan_of(wants, b.observed(*guests))

    assert plan.actions == ()
    assert planning.held(plan, "new").reason is Hold.FUSE
    assert planning.held(plan, "new").message == (
        "This plan would shut down 4 of 4 guests. The safety limit (policy.fuse) allows 3. The"
        " whole plan waits for your decision."
    )


def test_fuse_limits_reboots() -> None:
    wants = b.desired(*(want(index) for index in (1, 2, 3, 4)), max_unavailable=4)

    plan = planning.plan_of(wants, b.observed(*(needs_reboot(index) for index in (1, 2, 3, 4))))

    assert plan.actions == ()
    assert "reboot 4 of 4 guests" in planning.held(plan, "web-1").message


def test_locked_guests_count_for_the_fuse() -> None:
    """Three of five removed guests are locked. Otherwise the fuse would allow two plans in a row."""
    plan = plan_for_removed(
        2, Prune.DESTROY, Fuse(), *(replace(converged(n), lock="backup") for n in (7, 8, 9))
    )

    assert plan.actions == ()
    assert planning.held(plan, "web-1").reason is Hold.FUSE
    assert "Up to 3 more are locked, offline or unreadable" in planning.held(plan, "web-1").message


@pytest.mark.parametrize(
    ("other", "fits"),
    [
        pytest.param(want(5, power=Power.STOPPED), False, id="may-have-to-stop"),
        pytest.param(want(5, options={"cores": "4"}), False, id="may-have-to-reboot"),
        pytest.param(want(5), True, id="needs-no-change"),
    ],
)
def test_guest_with_unknown_power_counts_for_the_fuse(other: DesiredGuest, *, fits: bool) -> None:
    wants = [want(index) for index in (1, 2, 3)]
    guests = [needs_reboot(index) for index in (1, 2, 3)]

    plan = planning.plan_of(
        b.desired(*wants, other, max_unavailable=4),
        b.observed(*guests, needs_reboot(5, Power.UNKNOWN, ())),
    )

    assert ("reboot" in planning.verbs(plan)) is fits


def test_no_removed_guest_is_changed_while_another_is_unreadable() -> None:
    unread = b.guest(555, config=Unknown("no answer"))

    plan = plan_for_removed(1, Prune.DESTROY, Fuse(), unread)

    assert plan.actions == ()
    assert planning.held(plan, "web-1").reason is Hold.CONFIG_UNREAD


UNHEALTHY, UNKNOWN = Condition.UNHEALTHY, Condition.UNKNOWN


@pytest.mark.parametrize(
    ("health", "rebooted"),
    [
        pytest.param({}, ["web-1"], id="all-healthy"),
        pytest.param({"web3": UNHEALTHY}, [], id="unhealthy-guest-counts-as-down"),
        pytest.param({"web3": UNKNOWN}, [], id="unknown-health-counts-as-down"),
        pytest.param({"web1": UNHEALTHY}, ["web-1"], id="unhealthy-guest-itself-is-rebooted"),
        pytest.param(
            {"web1": UNHEALTHY, "web2": UNKNOWN}, [], id="not-beside-a-guest-of-unknown-health"
        ),
        pytest.param(
            {"web1": UNHEALTHY, "web2": UNHEALTHY}, ["web-1"], id="one-unhealthy-guest-at-a-time"
        ),
        pytest.param({"web1": UNKNOWN}, [], id="guest-of-unknown-health-is-not-rebooted"),
    ],
)
def test_unhealthy_guests_use_the_budget(
    health: dict[str, Condition], rebooted: list[str]
) -> None:
    wants = three_replicas.desired(*(want(n) for n in (1, 2, 3)), update=Update(batch_size=9))
    have = replace(
        b.observed(needs_reboot(1), needs_reboot(2), converged(3)),
        health=three_replicas.healths(**health),
    )

    plan = planning.plan_of(wants, have)

    assert reboots(plan) == rebooted


def test_change_of_a_guest_of_unknown_health_waits_for_the_checks() -> None:
    wants = three_replicas.desired(*(want(n) for n in (1, 2, 3)))
    have = replace(
        b.observed(needs_reboot(1), converged(2), converged(3)),
        health=three_replicas.healths(web1=UNKNOWN),
    )

    assert planning.held(planning.plan_of(wants, have), "web-1").message == (
        "Waiting, because it is not known yet whether web-1 is healthy."
    )


@pytest.mark.parametrize(
    ("budget", "rebooted"),
    [
        pytest.param(Budget(), ["web-1", "web-2", "web-3"], id="no-limit"),
        pytest.param(Budget(cluster=2), ["web-1", "web-2"], id="cluster"),
        pytest.param(Budget(node=1), ["web-1", "web-3"], id="node"),
        pytest.param(Budget(node=1, cluster=1), ["web-1"], id="both"),
    ],
)
def test_policy_limits_reboots_of_a_node_and_the_cluster(
    budget: Budget, rebooted: list[str]
) -> None:
    update = Update(batch_size=9, max_unavailable=9)
    wants = three_replicas.desired(
        *(want(n) for n in (1, 2, 3)), update=update, checks=(), budget=budget
    )
    have = b.observed(needs_reboot(1), needs_reboot(2), replace(needs_reboot(3), node=b.PVE2))

    plan = planning.plan_of(wants, have)

    assert reboots(plan) == rebooted


def test_stopped_guest_of_another_service_uses_the_budget_of_the_cluster() -> None:
    wants = three_replicas.desired(
        *(want(n) for n in (1, 2)), b.desired_guest("db"), checks=(), budget=Budget(cluster=1)
    )
    down = b.guest(10200, power=Power.STOPPED, config=b.config(b.mark("db", 1, 10200)))

    plan = planning.plan_of(wants, b.observed(needs_reboot(1), needs_reboot(2), down))

    assert planning.held(plan, "web-1").message == (
        "Waiting, because db is down or being changed, and only 1 guest of the cluster may be down"
        " at a time (policy.budget.cluster)."
    )


def test_guest_without_checks_that_was_just_started_uses_the_budget() -> None:
    wants = three_replicas.desired(
        *(want(n) for n in (1, 2, 3)), update=Update(batch_size=9), checks=()
    )
    early, late = b.NOW - timedelta(seconds=59), b.NOW - timedelta(seconds=60)

    def rebooted(at: datetime) -> list[str]:
        plan = planning.plan_of(
            wants,
            b.observed(converged(1), needs_reboot(2), needs_reboot(3)),
            three_replicas.ended(Verb.REBOOT, at=at),
        )
        return reboots(plan)

    assert rebooted(early) == []
    assert rebooted(late) == ["web-2"]


def test_guest_that_was_just_started_is_rebooted_within_its_own_share() -> None:
    wants = three_replicas.desired(
        *(want(n) for n in (1, 2, 3)), update=Update(batch_size=9), checks=()
    )

    plan = planning.plan_of(
        wants,
        b.observed(needs_reboot(1), needs_reboot(2), converged(3)),
        three_replicas.ended(Verb.START),
    )

    assert reboots(plan) == ["web-1"]
