"""A commit waits for the work that it gives other guests, and not for their other work."""

from dataclasses import replace

import pytest

from qlop.cycle.controller.git.caused_work import consequences, plan_with
from qlop.cycle.controller.git.commit_progress import is_complete
from qlop.model.desired.state import Placement
from qlop.model.guest.health import Condition, Health
from qlop.model.history.commits import CommitActive, Consequence
from qlop.model.ids import ActionId, ServiceName
from qlop.model.status.consequences import UNHEALTHY
from qlop.model.verdict import Act, Converged, Held, Hold
from tests import builders as b
from tests.reporting.render import worlds

DB = ServiceName("db")
WEB = replace(worlds.subject(worlds.WEB, 101, Converged()), name="web", service=b.WEB)
SICK = Health(condition=Condition.UNHEALTHY, since=worlds.NOW, message="port 80")
WINDOW = Held(reason=Hold.WINDOW, message="Waits for the night.")


def act(verb: str) -> Act:
    return Act(actions=(ActionId(f"web/{verb}/0123456789ab"),))


@pytest.mark.parametrize(
    ("changes", "earlier", "expected"),
    [
        pytest.param({}, (), True, id="matches"),
        pytest.param({"verdict": act("migrate")}, (), False, id="moves"),
        pytest.param({"verdict": act("backup")}, (), True, id="gets-its-backup"),
        pytest.param({"verdict": act("update-packages")}, (), True, id="gets-its-updates"),
        pytest.param({"verdict": WINDOW}, (), False, id="waits"),
        pytest.param({"verdict": WINDOW}, ("hold window",), True, id="has-waited-before"),
        pytest.param({"verdict": replace(WINDOW, reason=Hold.ORPHANED)}, (), True, id="kept"),
        pytest.param({"health": SICK}, (), False, id="does-not-work"),
        pytest.param({"health": SICK}, (UNHEALTHY,), True, id="has-not-worked-before"),
    ],
)
def test_commit_waits_for_new_work(changes, earlier, expected) -> None:
    caused = (Consequence(subject="web", earlier=earlier),)
    active = CommitActive(
        at=worlds.NOW, commit=worlds.STATUS.commit, services=(), consequences=caused
    )
    status = replace(worlds.STATUS, subjects=(replace(WEB, **changes),), awaiting_approval=())

    assert is_complete(active, status) is expected


@pytest.mark.parametrize(
    ("guest", "edited", "expected"),
    [
        pytest.param(WEB, [DB], [Consequence(subject="web")], id="other-guest"),
        pytest.param(WEB, [DB, b.WEB], [], id="edited-guest"),
        pytest.param(
            replace(WEB, health=SICK),
            [DB],
            [Consequence(subject="web", earlier=(UNHEALTHY,))],
            id="unhealthy-guest",
        ),
    ],
)
def test_rule_of_one_service_gives_another_one_work(guest, edited, expected) -> None:
    apart = Placement(apart_from=frozenset({b.WEB}))
    before = b.desired(b.desired_guest(), b.desired_guest("db"))
    now = b.desired(b.desired_guest(), b.desired_guest("db", placement=apart))
    db = b.guest(10001, name="db", config=b.config(b.mark("db", 1, 10001)))
    inputs = b.plan_input(now, b.observed(b.guest(), db))
    status = replace(worlds.STATUS, subjects=(guest,))

    assert [*consequences(inputs, plan_with(inputs, before), status, edited)] == expected
