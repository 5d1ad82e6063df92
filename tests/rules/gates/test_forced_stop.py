"""After a guest has ignored a restart, qlop asks before it stops the guest by force."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.guest.health import Condition, Health
from qlop.model.history.records import Failure, History
from qlop.model.ids import ActionId
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.rules.stops.test_excuses import task

TIMED_OUT = "VM quit/powerdown failed - got timeout"
IGNORED = replace(task("qmreboot", 12, 10), exit_status=TIMED_OUT)
FAILURE = Failure(count=1, at=b.NOW - timedelta(minutes=10), error="task", message=TIMED_OUT)


def after_restart(*later_tasks, ha_state="", **facts):
    tasks = (IGNORED, *later_tasks)
    observed = b.observed(b.guest(ha_state=ha_state), tasks=tasks)
    observed = replace(observed, guest_tasks={b.WEB_VMID: Known(tasks)}, **facts)
    history = History(failures={ActionId("web/restart/f00d"): FAILURE})
    return planning.source_of(b.desired(b.desired_guest()), observed, history)


def test_guest_is_stopped_by_force_only_after_an_approval():
    asking = planning.audited(after_restart())

    (stop,) = planning.actions(planning.audited(planning.approved(after_restart())))

    assert planning.verbs(asking) == ()
    assert "To stop it by force" in planning.held(asking).remedy
    assert stop.force_stop


def test_question_ends_when_somebody_has_reset_the_guest():
    plan = planning.audited(after_restart(task("qmreset", 5, 5)))

    assert not plan.awaiting_approval


def test_question_ends_when_the_guest_has_recovered():
    recovered_at = b.NOW - timedelta(minutes=5)
    health = Health(condition=Condition.HEALTHY, since=recovered_at, recovered_at=recovered_at)

    plan = planning.audited(after_restart(health={b.WEB_VMID: health}))

    assert not plan.awaiting_approval


def test_guest_that_people_have_put_under_ha_is_left_to_ha():
    plan = planning.audited(after_restart(ha_state="started"))

    assert not plan.awaiting_approval
    assert planning.held(plan).reason is Hold.HA_MANAGED
    assert "`ha-manager set vm:10000 --state stopped`" in planning.held(plan).remedy
