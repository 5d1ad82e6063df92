"""A stopped guest gets a change before its start only if nobody has to agree to it."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action.action_id import action_id, approval_key
from qlop.model.guest.guest import Power
from qlop.model.history.records import Failure, History, Repetition
from qlop.model.observed.last_known import KnownGuest
from qlop.model.orders.orders import NO_END, Approve
from tests import builders as b
from tests.planner import planning, three_replicas

MINUTE = timedelta(minutes=1)
WANT = three_replicas.desired(
    b.desired_guest(options={"cores": "4"}), checks=(), fingerprint="new"
)
STOPPED = b.guest(power=Power.STOPPED)
UNCHANGED, CHANGED = ("start",), ("configure", "start")


def failed_start(revision, ago=2 * MINUTE):
    failure = Failure(count=1, at=b.NOW - ago, error="invalid", message="", revision=revision)
    return History(failures={action_id(planning.START): failure})


def shut_down(committed_ago, *verbs):
    known = KnownGuest(
        vmid=STOPPED.vmid,
        kind=STOPPED.kind,
        name="web",
        node=b.PVE1,
        replica=("web", 1),
        fingerprint="new",
    )
    done = Repetition(count=1, at=b.NOW - 60 * MINUTE)
    return History(
        repetitions={f"web/{verb}/1": done for verb in ("shutdown", *verbs)},
        last_known={known.vmid: known},
        revised_at={known.vmid: b.NOW - committed_ago},
    )


@pytest.mark.parametrize(
    ("history", "verbs"),
    [
        pytest.param(History(), UNCHANGED, id="crash"),
        pytest.param(failed_start("new"), UNCHANGED, id="start fails while the change waits"),
        pytest.param(failed_start("old"), CHANGED, id="commit after a failed start"),
        pytest.param(failed_start("old", 9000 * MINUTE), UNCHANGED, id="start failed long ago"),
        pytest.param(shut_down(MINUTE), CHANGED, id="commit switches it on"),
        pytest.param(shut_down(30 * MINUTE), UNCHANGED, id="it has run since the commit"),
        pytest.param(shut_down(MINUTE, "replace"), UNCHANGED, id="cancelled replacement"),
    ],
)
def test_change_is_written_before_the_start_only_for_a_guest_without_users(history, verbs):
    (request,) = planning.plan_of(WANT, b.observed(b.guest())).awaiting_approval
    refusal = Approve(**planning.ORDER, action=approval_key(request.action), since=NO_END)
    other = replace(refusal, action="web/reboot/1")

    assert planning.verbs(planning.plan_of(WANT, b.observed(STOPPED), history, [other])) == verbs
    assert (
        planning.verbs(planning.plan_of(WANT, b.observed(STOPPED), history, [refusal]))
        == UNCHANGED
    )


def test_crashed_replica_gets_a_permitted_change_only_in_its_turn():
    first, second, third = map(three_replicas.guest, (1, 2, 3))
    have = three_replicas.observed(first, replace(second, power=Power.STOPPED), third)

    assert (
        planning.verbs(three_replicas.plan(three_replicas.desired(), have), "web-2") == UNCHANGED
    )
