"""The fuse counts approvals for later when they are given."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.command_rules import order_check
from qlop.cycle.planner import planner
from qlop.model.action.action_id import approval_key
from qlop.model.guest.impact import Impact
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.active_orders import orders_of
from qlop.model.orders.orders import NEVER, Approve
from qlop.model.plan import reach
from qlop.model.plan.plan import PlannedObject
from qlop.prediction import foresight
from qlop.rules.gates import later_approvals
from tests import builders as b

HOUR = timedelta(hours=1)
NAMES = ("dc1", "dc2", "lab", "erp", "mail")


def site(*stored):
    """Return five VMs that wait for a reboot. The fuse allows three."""
    wanted, found = [], []
    for vmid, name in enumerate(NAMES, start=10_000):
        wanted.append(b.desired_guest(name, 1, name=name, options={"memory": "6144"}))
        config = b.config(b.mark(name, 1, vmid), options={"memory": "4096"})
        found.append(b.guest(vmid, name=name, config=config))
    return replace(b.plan_input(b.desired(*wanted), b.observed(*found)), orders=orders_of(stored))


def tonight(**changes):
    head = {"at": b.NOW, "by": "ani", "reason": "", "until": b.NOW + 12 * HOUR}
    return [
        Approve(
            **{"since": b.NOW + 8 * HOUR, **head, **changes},
            id=request.id,
            action=approval_key(request.action),
        )
        for request in planner.plan(site()).awaiting_approval
    ]


def tripped(stored, new):
    inputs = site(*stored)
    return later_approvals.tripped_by(inputs, planner.plan(inputs), new)


def test_fourth_approval_trips_the_fuse_with_the_earlier_ones():
    approvals = tonight()

    fuse = tripped(approvals[:3], approvals[3:4])

    assert tripped(approvals[:2], approvals[2:3]) is tripped(approvals[:3], approvals[:1]) is None
    assert fuse.actions == {order.action for order in approvals[:4]}
    assert "interrupt up to 4 guests. The safety limit (policy.fuse) allows 3." in fuse.message
    assert foresight.foresee(site(*approvals[:3]), approvals[3:4]).expected_fuses == (fuse,)


@pytest.mark.parametrize(
    ("earlier", "trips"),
    [
        pytest.param({"passes_fuse": True}, True, id="confirmed"),
        pytest.param({"since": b.NOW + 11 * HOUR}, True, id="begins-later-that-night"),
        pytest.param({"since": b.NOW, "until": b.NOW + 8 * HOUR}, False, id="ends-before"),
        pytest.param({"since": b.NOW + 12 * HOUR, "until": None}, False, id="begins-after"),
        pytest.param({"since": NEVER}, False, id="refused"),
    ],
)
def test_only_approvals_for_the_same_time_are_counted(earlier, trips):
    assert (tripped(tonight(**earlier)[:3], tonight()[3:4]) is not None) is trips


def test_used_approval_is_not_counted():
    approvals = tonight()
    inputs = site(*approvals[:3])
    used = replace(inputs, history=replace(inputs.history, tried={approvals[0].action: b.NOW}))

    assert later_approvals.tripped_by(used, planner.plan(inputs), approvals[3:4]) is None


@pytest.mark.parametrize(
    ("impact", "said"),
    [(Impact.HOT, ""), (Impact.DATA_LOSS, "lose data of up to 5"), (None, "interrupt up to 5")],
)
def test_action_is_counted_unless_it_is_known_to_be_harmless(impact, said):
    plan = planner.plan(site())
    requests = [replace(request, impact=impact) for request in plan.awaiting_approval if impact]

    fuse = later_approvals.tripped_by(site(), replace(plan, awaiting_approval=requests), tonight())

    assert said in fuse.message if said else fuse is None


def test_shorter_retention_is_counted_with_all_its_guests():
    action = planner.plan(site()).awaiting_approval[0].action
    job = PlannedObject(id="1", action=action, reason="", found=None, shortens={1, 2, 3, 4})

    assert reach.guest_count([job], tonight()[:2]) == 5
    assert later_approvals.lowest_limit(site().desired, [job]) == 3


def test_orders_are_taken_only_with_the_answer_or_within_a_known_limit():
    plan = planner.plan(site())

    order_check.check(site(), plan, tonight(passes_fuse=True))
    order_check.check(site(), plan, tonight()[:3])
    with pytest.raises(CommandError, match="up to 5 guests"):
        order_check.check(site(), plan, tonight())
    with pytest.raises(CommandError, match="no plan"):
        order_check.check(None, None, tonight()[:1])


@pytest.mark.parametrize("lock", [None, "backup"])
@pytest.mark.parametrize(("since", "trips"), [(b.NOW, False), (None, True)], ids=["later", "now"])
def test_backup_of_an_approved_guest_does_not_change_what_the_fuse_counts(lock, since, trips):
    inputs = site(*tonight(since=since)[:1])
    wanted = [*inputs.desired.guests.values()][:4]
    wanted[1:] = [replace(want, change_policy=b.ALLOW_ALL_CHANGES) for want in wanted[1:]]
    found = [*inputs.observed.guests.values()][:4]
    found[0] = replace(found[0], lock=lock)

    plan = planner.plan(replace(inputs, desired=b.desired(*wanted), observed=b.observed(*found)))

    assert bool(plan.fuses) is trips
