"""A rollout waits for the checks that only report, if they passed before the change."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.desired.state import Desired
from qlop.model.guest.health import CheckState, Condition, TcpCheck, health_of
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import Intended, JournalRecord
from qlop.model.ids import OrderId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.orders import Restart
from qlop.model.plan.plan import Plan
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning, three_replicas
from tests.cycle.planner.three_replicas import guest, vmid

LABEL = "tcp :80"
PASSES = CheckState(check=LABEL, condition=Condition.HEALTHY, since=b.NOW, only_reports=True)
FAILS = replace(PASSES, condition=Condition.UNHEALTHY, message="refused", has_missed=True)
UNTRIED = replace(PASSES, condition=Condition.UNKNOWN)
STARTS = replace(UNTRIED, has_missed=True)
UNASKED = replace(UNTRIED, is_unasked=True)
CHANGE = ("configure", "reboot")
EARLIER = b.NOW - timedelta(hours=1)


def changed(index: int, *labels: str, at: datetime = b.NOW) -> list[JournalRecord]:
    intended, *rest = three_replicas.ended(Verb.CONFIGURE, index, at=at)
    assert isinstance(intended, Intended)
    return [replace(intended, expects=expect.CHECKS_BEFORE.of(labels)), *rest]


def site(state: CheckState, *guests: ObservedGuest) -> tuple[Desired, Observed]:
    """Return three replicas with one check that only reports. The first has ``state``."""
    desired = three_replicas.desired(checks=())
    service = replace(desired.services[b.WEB], reported_checks=(TcpCheck(port=80),))
    healths = {vmid(1): state, vmid(2): PASSES, vmid(3): PASSES}
    observed = replace(
        three_replicas.observed(*guests),
        health={},
        reported_health={key: health_of((value,)) for key, value in healths.items()},
    )
    return replace(desired, services={b.WEB: service}), observed


def plan(state: CheckState, records: list[JournalRecord], cores: str = "4") -> Plan:
    return three_replicas.plan(*site(state, guest(1, cores), guest(2), guest(3)), records)


@pytest.mark.parametrize(
    ("state", "records", "second"),
    [
        pytest.param(PASSES, changed(1, LABEL), CHANGE, id="passes-again"),
        pytest.param(STARTS, changed(1, LABEL), Hold.ROLLOUT, id="still-starting"),
        pytest.param(FAILS, changed(1, LABEL), Hold.ROLLOUT_STALLED, id="broken-by-the-change"),
        pytest.param(FAILS, changed(1), CHANGE, id="failed-before"),
        pytest.param(FAILS, changed(1, "tcp :81"), CHANGE, id="check-was-corrected"),
        pytest.param(UNASKED, changed(1, LABEL), Hold.ROLLOUT, id="no-address-yet"),
        pytest.param(UNASKED, changed(1, LABEL, at=EARLIER), CHANGE, id="can-not-be-asked"),
        pytest.param(
            FAILS,
            [*changed(1, LABEL, at=EARLIER), *changed(2), *changed(3)],
            CHANGE,
            id="broken-after-the-last-rollout",
        ),
    ],
)
def test_next_replica(state: CheckState, records: list[JournalRecord], second: object) -> None:
    assert planning.answer(plan(state, records), "web-2") == second


@pytest.mark.parametrize(
    ("state", "records", "labels"),
    [
        pytest.param(PASSES, [], [LABEL], id="passes"),
        pytest.param(UNTRIED, [], [LABEL], id="no-attempt-yet"),
        pytest.param(STARTS, [], [], id="has-missed"),
        pytest.param(FAILS, [], [], id="fails"),
        pytest.param(UNASKED, [], [], id="can-not-be-asked"),
        pytest.param(FAILS, changed(1, LABEL), [LABEL], id="second-commit"),
    ],
)
def test_change_records_the_checks_that_must_pass_again(
    state: CheckState, records: list[JournalRecord], labels: list[str]
) -> None:
    reboot = plan(state, records, cores="2").on_guests[-1]

    assert (reboot.index, expect.CHECKS_BEFORE.get(reboot)) == (1, labels)


@pytest.mark.parametrize(
    ("state", "ordered_at", "second"),
    [
        pytest.param(PASSES, EARLIER, ("restart",), id="back"),
        pytest.param(STARTS, EARLIER, Hold.ROLLOUT, id="still-starting"),
        pytest.param(FAILS, EARLIER, Hold.ROLLOUT_STALLED, id="not-back"),
        pytest.param(FAILS, b.NOW, ("restart",), id="ordered-afterwards"),
    ],
)
def test_ordered_restart_waits_for_the_replica_before(
    state: CheckState, ordered_at: datetime, second: object
) -> None:
    order = Restart(
        id=OrderId("r2"),
        at=ordered_at,
        by="ani",
        reason="",
        until=b.NOW + timedelta(minutes=10),
        service=b.WEB,
        index=2,
        vmid=vmid(2),
    )
    restarted = three_replicas.ended(Verb.RESTART, 1, at=b.NOW - timedelta(minutes=5))
    desired, observed = site(state, guest(1, "4"), guest(2, "4"), guest(3, "4"))

    found = planning.audited(b.plan_input(desired, observed, fold(restarted), orders=[order]))

    assert planning.answer(found, "web-2") == second
