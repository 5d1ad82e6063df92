"""The actions after a plan are predicted from the effects of its first actions."""

from dataclasses import replace

import pytest

from qlop.cycle.planner import planner
from qlop.model.desired.state import Desired, Snapshots
from qlop.model.guest.health import AgentCheck
from qlop.model.guest.owner_mark import signed_description
from qlop.model.history.folds.fold import folding_of
from qlop.model.ids import ServiceName, VmId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.state import Observed
from qlop.prediction import lookahead
from qlop.prediction.lookahead import Lookahead, look_ahead
from qlop.reporting.descriptions.action import action_text
from tests import builders as b
from tests.cycle.planner import change_policies

DB = b.desired_guest("db", snapshots=Snapshots(keep=("accepted",), memory=True))
WEB = b.desired_guest("web")


def with_dependency(want: Desired) -> Desired:
    """Return the manifests with ``web`` depending on ``db``, which has a health check."""
    web = replace(want.services[ServiceName("web")], depends_on=frozenset({ServiceName("db")}))
    db = replace(want.services[ServiceName("db")], checks=(AgentCheck(),))
    return replace(want, services={web.name: web, db.name: db})


def predicted(want: Desired, have: Observed) -> Lookahead:
    source = b.plan_input(want, have)
    return look_ahead(source, planner.plan(source), folding_of(()))


def texts(found: Lookahead) -> list[str]:
    return [action_text(one.action) for one in found.actions]


def test_start_that_waits_for_a_healthy_guest_is_predicted() -> None:
    want, have = (
        with_dependency(b.desired(DB, WEB)),
        b.observed(b.template(ending=".qcow2"), with_template=False),
    )
    planned = [action_text(one.action) for one in planner.plan(b.plan_input(want, have)).actions]

    found = predicted(want, have)

    assert "start web (10001) on pve2" not in planned
    assert found.whole
    assert texts(found) == [
        "configure db (10000): smbios1",
        "configure web (10001): smbios1",
        "take a snapshot named accepted of db (10000)",
        "start web (10001) on pve2",
    ]


def test_start_that_waits_for_a_guest_without_checks_is_predicted() -> None:
    want = with_dependency(b.desired(DB, WEB))
    without_checks = replace(want.services[ServiceName("db")], checks=())
    want = replace(want, services={**want.services, without_checks.name: without_checks})

    assert "start web (10001) on pve2" in texts(predicted(want, b.observed(b.template())))


def test_nothing_is_predicted_for_a_converged_cluster() -> None:
    want = b.desired(b.desired_guest("web"))
    have = b.observed(b.template(), b.guest(b.WEB_VMID, config=b.config(b.mark())))

    assert predicted(want, have) == Lookahead()


def test_action_that_needs_a_person_is_not_predicted() -> None:
    want = with_dependency(b.desired(replace(DB, vmid=VmId(101)), WEB))
    unmanaged = b.guest(101, name="mail", config=b.config())

    found = predicted(want, b.observed(b.template(), unmanaged))

    assert texts(found) == ["configure web (10000): smbios1"]


def test_action_in_a_maintenance_window_is_not_predicted() -> None:
    policy = change_policies.saying(reboot=change_policies.WINDOW)
    want = change_policies.want(policy, change_policies.SHUT, options=change_policies.CORES)
    notes, board = signed_description("", b.mark()), b.mark().hardware_id.replace(":", "=")
    guest = change_policies.having(cores="2", description=notes, smbios1=board)
    have = b.observed(b.template(), guest)
    plan = planner.plan(b.plan_input(b.desired(want), have))

    assert plan.reconsider_at is not None
    assert plan.reconsider_at - b.NOW < lookahead.HORIZON
    assert predicted(b.desired(want), have) == Lookahead()


def test_prediction_stops_at_a_plan_that_violates_a_safety_rule(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    broken = Finding(severity=Severity.ERROR, code="audit-x", message="x")
    monkeypatch.setattr(lookahead, "audit", lambda *_: (broken,))

    found = predicted(with_dependency(b.desired(DB, WEB)), b.observed(b.template()))

    assert (found.actions, found.whole) == ((), False)
