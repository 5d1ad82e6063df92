"""The foresight names the fuse that the planner will trip, and the requests that will come."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.planner import planner
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.desired.site_policy import Disruption, Fuse, FuseLimit
from qlop.model.ids import GuestName
from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.orders import Acknowledge, Approve
from qlop.model.reading import Unknown
from qlop.prediction import foresight
from tests import builders as b
from tests.cycle.command_rules.sites import head
from tests.cycle.planner import planning
from tests.rules.gates.test_budgets import needs_reboot, reboots
from tests.strategies.converged import converged_guest


def waiting(count, journal=()):
    """Return the input in which the reboots of so many replicas need an approval."""
    numbers = range(1, count + 1)
    wants = [b.desired_guest(index=n, name=f"web-{n}", options={"cores": "2"}) for n in numbers]
    desired = b.desired(*wants, max_unavailable=count)
    return planning.source_of(desired, b.observed(*map(needs_reboot, numbers)), journal)


def approvals(source, **more):
    requests = planner.plan(source).awaiting_approval
    return [Approve(**head(), action=approval_key(one.action), **more) for one in requests]


def plan_with(source, *orders):
    return planner.plan(replace(source, orders=orders_of(orders)))


def test_announced_fuse_is_the_one_that_trips():
    source = waiting(4)
    orders = approvals(source)

    (fuse,) = plan_with(source, *orders).fuses

    assert foresight.foresee(source, orders).expected_fuses == (fuse,)
    assert foresight.expected_fuses(source, planner.plan(source)) == (fuse,)
    assert foresight.foresee(source, orders[:3]).expected_fuses == ()


def test_earlier_approvals_count_too():
    source = waiting(4)
    *earlier, last = approvals(source)

    found = foresight.foresee(replace(source, orders=orders_of(earlier)), [last])

    assert len(found.expected_fuses) == 1


def test_answer_covers_only_the_announced_actions():
    source = waiting(8)
    orders = approvals(source)
    (fuse,) = foresight.foresee(source, orders[:4]).expected_fuses
    answer = Acknowledge(**head(), fuse=fuse.fingerprint, actions=fuse.actions)

    assert reboots(plan_with(source, *orders[:4], answer)) == ["web-1", "web-2", "web-3", "web-4"]
    assert reboots(plan_with(source, answer)) == []
    assert reboots(plan_with(source, *orders, answer)) == []


@pytest.mark.parametrize(("passes_fuse", "tripped"), [(None, 1), (True, 0)])
def test_reboots_for_later_trip_the_fuse_unless_they_may_pass_it(passes_fuse, tripped):
    source = waiting(4)

    later = approvals(source, since=b.NOW + timedelta(minutes=1))
    orders = [replace(order, passes_fuse=passes_fuse) for order in later]

    assert len(foresight.foresee(source, orders).expected_fuses) == tripped


def test_request_is_known_while_qlop_writes_to_its_guest():
    write = b.intended(Verb.CONFIGURE, index=1, vmid=10001)
    source = waiting(1, [replace(write, subject=GuestName("web-1"))])
    assert planner.plan(source).awaiting_approval == ()

    found = foresight.foresee(source, ())

    assert found.requests == planner.plan(waiting(1)).awaiting_approval != ()


def test_few_requests_need_no_second_plan(monkeypatch):
    source = waiting(1)
    plan = planner.plan(source)
    monkeypatch.delattr(planner, "what_if")

    assert plan.awaiting_approval
    assert foresight.expected_fuses(source, plan) == ()


def with_fuse(source, fuse):
    cluster = source.desired.cluster
    cluster = replace(cluster, policy=replace(cluster.policy, fuse=fuse))
    return replace(source, desired=replace(source.desired, cluster=cluster))


def with_guests(source, guests):
    observed = source.observed
    all_guests = {**observed.guests, **{guest.vmid: guest for guest in guests}}
    return replace(source, observed=replace(observed, guests=all_guests))


def unreadable(number):
    return replace(b.guest(vmid=10100 + number), config=Unknown("timeout"))


def removed(number):
    return converged_guest(b.desired_guest(f"old{number}"), 10200 + number)


@pytest.mark.parametrize(
    "source",
    [
        with_fuse(waiting(1), Fuse(kinds={Disruption.REBOOT: FuseLimit()})),
        with_guests(waiting(1), map(unreadable, range(3))),
        with_fuse(with_guests(waiting(1), map(removed, range(4))), Fuse(guests=100)),
    ],
    ids=["own limit of reboots", "unreadable guests", "removed services"],
)
def test_one_request_can_trip_a_fuse(source):
    (fuse,) = plan_with(source, *approvals(source)).fuses

    assert foresight.expected_fuses(source, planner.plan(source)) == (fuse,)
