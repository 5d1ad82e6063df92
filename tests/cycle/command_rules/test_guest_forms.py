"""A snapshot or a reset is ordered only for a managed guest, and as the person has seen it."""

from dataclasses import replace
from datetime import timedelta
from functools import partial

import pytest

from qlop.cycle.command_rules.guest_forms import orders_of
from qlop.model.action.verb import Verb
from qlop.model.desired.state import ExistingSource
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.health import Condition
from qlop.model.history.records import Inflight
from qlop.model.messages.command_error import CommandError
from qlop.model.orders.active_orders import fold
from qlop.model.orders.orders import Freeze, Restart, Revoke
from qlop.model.orders.timed_snapshot import KeepSnapshot, SnapshotState, TimedSnapshot
from tests import builders as b
from tests.cycle.command_rules.sites import CALM, LOST, MAIL, head, site, suspension
from tests.cycle.planner import planning, three_replicas
from tests.cycle.planner.test_existing_guest import task
from tests.cycle.safety.cases import EARLIER, SECOND, order
from tests.cycle.safety.one_action import recorded
from tests.daemon.web.views import VIEW
from tests.reporting.render import worlds

DAY = timedelta(days=1)
HARDWARE_ID = b.mark().hardware_id
VM = b.guest()
SITE = site(VM, MAIL)
TAKE, RESET = {"step": "take", "span": "3d"}, {"step": "reset"}
KEPT = order(
    KeepSnapshot, id="s1", first="s1", first_at=EARLIER, name="web", vmid=VM.vmid,
    hardware_id=HARDWARE_ID, snapshot="monday", ends_at=b.NOW + DAY,
)  # fmt: skip
OTHER = replace(KEPT, id="s2", first="s2", snapshot="tuesday")


def view_of(source=SITE, *, stored=(), **guest_status):
    """Return what a daemon shows. ``stored`` are the orders that came after its last cycle."""
    plan = planning.audited(source)
    subjects = []
    for name, planned in plan.verdicts.items():
        subject = worlds.subject(name, planned.vmid, planned.verdict)
        subjects.append(replace(subject, is_in_service=True, **guest_status))
    status = replace(CALM, subjects=tuple(subjects), zone="Asia/Jakarta")
    active = partial(fold, [*source.orders, *stored])
    return replace(VIEW, now=b.NOW, inputs=source, plan=plan, status=status, active_orders=active)


def with_snapshots(*orders, state=SnapshotState.KEPT):
    view = view_of(site(VM, orders=orders))
    timed = [TimedSnapshot(order=kept, guest="web", state=state, message="") for kept in orders]
    return replace(view, status=replace(view.status, timed_snapshots=tuple(timed)))


def all_orders(view, **form):
    return orders_of(view, {"name": "web"} | form, lambda: head() | {"until": None})


def submit(view, **form):
    (given,) = all_orders(view, **form)
    return given


def refusal(view, **form):
    with pytest.raises(CommandError) as raised:
        submit(view, **form)
    return str(raised.value)


REPLICAS = [b.desired_guest(index=index, name=f"web-{index}") for index in (1, 2)]
ALLOWED = {
    "name": (SITE, {}),
    "vmid": (SITE, {"name": "10000"}),
    "service-with-one-guest": (site(VM, want=REPLICAS[0]), {"name": "service/web"}),
    "button": (SITE, {"identity": f"10000/{HARDWARE_ID}"}),
    "suspended": (site(VM, orders=[suspension()]), {}),
}
REFUSED = {
    "unknown": (SITE, {"name": "erp"}, "was not found"),
    "unmanaged": (SITE, {"name": "mail"}, "does not manage mail"),
    "not-adopted": (
        site(MAIL, want=b.desired_guest(source=ExistingSource(), vmid=101)),
        {},
        "does not manage web",
    ),
    "several": (replace(site(), desired=b.desired(*REPLICAS)), {}, "has several guests"),
    "not-created": (site(), {}, "does not exist yet"),
    "missing": (site(history=LOST), {}, "can't change web now"),
    "replaced": (SITE, {"identity": "10000/uuid:old"}, "was replaced"),
    "freeze": (site(VM, orders=[order(Freeze)]), {}, "ani froze all changes"),
    "lock": (site(b.guest(lock="snapshot")), {}, "lock"),
    "task": (site(VM, tasks=(task("qmigrate"),)), {}, "root@pam"),
}


@pytest.mark.parametrize("step", [TAKE, RESET], ids=["take", "reset"])
@pytest.mark.parametrize(("source", "form"), ALLOWED.values(), ids=ALLOWED)
def test_order_is_bound_to_the_present_guest(step, source, form):
    given = submit(view_of(source), **step, **form)

    assert (given.vmid, given.hardware_id, given.by) == (VM.vmid, HARDWARE_ID, "siti")


@pytest.mark.parametrize("step", [TAKE, RESET], ids=["take", "reset"])
@pytest.mark.parametrize(("source", "form", "why"), REFUSED.values(), ids=REFUSED)
def test_refusal_has_its_reason(step, source, form, why):
    assert why in refusal(view_of(source), **step, **form)


@pytest.mark.parametrize(
    ("guest", "why"),
    [
        (b.guest(kind=GuestKind.CONTAINER), "a container"),
        (b.guest(power=Power.STOPPED), "not running"),
    ],
)
def test_only_a_running_vm_is_reset(guest, why):
    assert why in refusal(view_of(site(guest, want=b.desired_guest(kind=guest.kind))), **RESET)


def test_second_reset_waits_for_two_minutes():
    last = order(Restart, vmid=VM.vmid, reset=True, at=b.NOW - 119 * SECOND)

    assert "ani has just ordered" in refusal(view_of(stored=[last]), **RESET)
    assert submit(view_of(stored=[replace(last, at=last.at - SECOND)]), **RESET).is_urgent
    assert submit(view_of(stored=[replace(last, reset=False)]), **RESET).is_urgent


def test_reset_overrules_only_a_restart_by_qlop():
    by_root = site(VM, tasks=(task("qmreboot"),))
    by_qlop = recorded(by_root, inflight={"web": Inflight(intended=b.intended(Verb.RESTART))})

    assert "can't be reset now" in refusal(view_of(by_root), **RESET)
    assert submit(view_of(by_qlop), **RESET).is_urgent


def test_backup_prevents_a_reset_only_when_it_has_locked_the_vm():
    tasks = (task("vzdump"),)

    assert "can't be reset now" in refusal(
        view_of(site(b.guest(lock="backup"), tasks=tasks)), **RESET
    )
    assert submit(view_of(site(VM, tasks=tasks)), **RESET).is_urgent


def test_vm_that_has_recovered_since_the_page_was_shown_is_not_reset():
    down = view_of(health=three_replicas.health(Condition.UNHEALTHY))
    down = replace(down, status=replace(down.status, unhealthy=frozenset({"web"})))

    assert submit(down, **RESET, was_down="1").was_down
    assert "no longer down" in refusal(view_of(), **RESET, was_down="1")


def test_snapshot_is_named_after_the_local_time():
    given = submit(view_of(), **TAKE)

    assert (given.snapshot, given.ends_at) == ("before-20261124-150000", b.NOW + 3 * DAY)
    assert given.may_take(b.NOW)


def test_second_click_takes_no_second_snapshot():
    assert "already" in refusal(view_of(stored=[KEPT]), **TAKE)
    assert "already" in refusal(with_snapshots(KEPT, state=SnapshotState.TAKING), **TAKE)
    assert submit(with_snapshots(KEPT), **TAKE).may_take(b.NOW)
    assert submit(view_of(stored=[replace(KEPT, vmid=101)]), **TAKE).may_take(b.NOW)


@pytest.mark.parametrize(
    ("step", "days_left", "days"), [("take", 1, 90), ("extend", 1, 89), ("extend", -5, 90)]
)
def test_extension_begins_at_the_end_or_now(step, days_left, days):
    view = with_snapshots(replace(KEPT, ends_at=b.NOW + days_left * DAY))

    assert submit(view, step=step, span=f"{days}d").ends_at == b.NOW + 90 * DAY


def test_extension_cancels_a_deletion_and_takes_no_new_snapshot():
    given = submit(with_snapshots(replace(KEPT, deletes=True)), step="extend", span="1d")

    assert (given.first, given.deletes, given.may_take(b.NOW)) == ("s1", False, False)


def test_only_the_named_snapshot_is_deleted():
    given = submit(with_snapshots(KEPT, OTHER), step="delete", snapshot="tuesday", order="s2")

    assert (given.snapshot, given.deletes, given.ends_at) == ("tuesday", True, b.NOW)


@pytest.mark.parametrize(
    ("orders", "state", "form", "why"),
    [
        ([KEPT, OTHER], SnapshotState.KEPT, {}, "several snapshots"),
        ([KEPT], SnapshotState.KEPT, {"snapshot": "by-hand"}, "no such snapshot"),
        ([KEPT], SnapshotState.UNKNOWN, {}, "no such snapshot"),
        ([KEPT], SnapshotState.KEPT, {"order": "older"}, "ani has just changed the end"),
    ],
)
def test_no_snapshot_is_deleted_in_doubt(orders, state, form, why):
    assert why in refusal(with_snapshots(*orders, state=state), step="delete", **form)


ENDED = replace(OTHER, ends_at=b.NOW)
OF_UPDATE = replace(ENDED, id="update-1", first="update-1")


@pytest.mark.parametrize(
    ("old", "state", "newer", "is_deleted"),
    [
        (ENDED, SnapshotState.KEPT, [], True),
        (ENDED, SnapshotState.ASKING, [replace(OTHER, id="longer")], False),
        (OF_UPDATE, SnapshotState.ASKING, [], True),
        (OF_UPDATE, SnapshotState.KEPT, [], False),
        (OF_UPDATE, SnapshotState.ASKING, [replace(OF_UPDATE, id="keep", stays=True)], False),
    ],
    ids=["awaits-window", "just-extended", "update-asks", "update-needs-it", "just-kept"],
)
def test_ended_snapshot_is_deleted_unless_it_is_still_wanted(old, state, newer, is_deleted):
    active = partial(fold, [KEPT, old, *newer])
    view = replace(with_snapshots(KEPT, old, state=state), active_orders=active)

    given = all_orders(view, step="delete-ended")

    assert [deletion.snapshot for deletion in given] == (["tuesday"] if is_deleted else [])


def test_order_deletes_at_its_end_unless_the_form_wants_a_question():
    assert submit(view_of(), **TAKE).at_end == "delete"
    assert submit(view_of(), **TAKE, at_end="ask").at_end == "ask"


def test_snapshot_is_kept_by_revoking_its_order():
    given = submit(with_snapshots(KEPT), step="keep")

    assert (type(given), given.order) == (Revoke, KEPT.id)


def test_unknown_step_is_invalid():
    with pytest.raises(ValueError, match="not valid"):
        submit(with_snapshots(KEPT), step="rollback")
