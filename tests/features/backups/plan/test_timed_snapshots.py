"""Only the ordered snapshot of the same guest is deleted, and the audit agrees."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal import order_json
from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit
from qlop.model.guest.health import AgentCheck, Condition, TcpCheck
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.orders import EVERYTHING, Freeze, Revoke, Suspend
from qlop.model.orders.timed_snapshot import AtEnd, KeepSnapshot, SnapshotState
from qlop.model.reading import Known, Unknown
from tests import builders as b
from tests.features.healing.plan.site import GOOD, Site, health

DAY = timedelta(days=1)
HEAD = {"at": b.NOW - DAY, "by": "ani", "reason": "", "until": None}
GUEST = Site().guest("web")
ORDER = KeepSnapshot(
    **HEAD,
    id="s1",
    service=b.WEB,
    index=1,
    vmid=GUEST.vmid,
    hardware_id=GUEST.config.value.hardware_id,
    snapshot="before",
    ends_at=b.NOW,
    first="s1",
    first_at=b.NOW - DAY,
    at_end=AtEnd.DELETE,
)
LONGER = replace(ORDER, id="s2", ends_at=b.NOW + DAY)
TAKEN = ObservedSnapshot(
    name="before", taken_at=ORDER.at, ours=False, with_memory=False, order="s1"
)
LISTED = Known((TAKEN,))


def source(orders=(ORDER,), snapshots=LISTED, *, is_confirmed=True):
    site = Site(changed={"web": replace(GUEST, snapshots=snapshots)})
    site.health["web"] = replace(health(GOOD), is_confirmed=is_confirmed)
    return b.plan_input(site.desired(), site.observed(), orders=orders)


KEPT = {
    "rule ask": {"orders": [replace(ORDER, at_end=AtEnd.ASK)]},
    "extended": {"orders": [ORDER, LONGER]},
    "extension revoked": {"orders": [ORDER, LONGER, Revoke(**HEAD, id="r", order="s2")]},
    "reused VMID": {"orders": [replace(ORDER, hardware_id="uuid:other")]},
    "suspended": {"orders": [ORDER, Suspend(**HEAD, id="p", scope=EVERYTHING)]},
    "frozen": {"orders": [replace(ORDER, deletes=True), Freeze(**HEAD, id="f")]},
    "namesake": {"snapshots": Known((replace(TAKEN, order=""),))},
    "unread": {"snapshots": Unknown("no answer")},
    "old check": {"is_confirmed": False},
}


@pytest.mark.parametrize("case", KEPT)
def test_snapshot_stays(case):
    deleting, other = planner.plan(source()), source(**KEPT[case])
    assert [planned.action.snapshot for planned in deleting.actions] == ["before"]
    assert not audit(source(), deleting)

    assert not planner.plan(other).actions
    assert audit(other, deleting)


@pytest.mark.parametrize(
    ("checks", "is_unattended", "expected"),
    [
        pytest.param((TcpCheck(port=8080),), None, SnapshotState.ENDING, id="application"),
        pytest.param((AgentCheck(),), None, SnapshotState.ASKING, id="system-for-a-person"),
        pytest.param((AgentCheck(),), True, SnapshotState.ENDING, id="system-for-a-script"),
        pytest.param((), True, SnapshotState.ASKING, id="no-check-for-a-script"),
    ],
)
def test_order_of_release_1_6_keeps_its_rule(checks, is_unattended, expected):
    inputs = source([replace(ORDER, at_end=None, is_unattended=is_unattended)])
    services = {
        name: replace(service, checks=checks, healing=())
        for name, service in inputs.desired.services.items()
    }

    plan = planner.plan(replace(inputs, desired=replace(inputs.desired, services=services)))

    assert [timed.state for timed in plan.timed_snapshots] == [expected]


def test_order_with_a_rule_has_a_format_that_release_1_6_refuses():
    line = order_json.encode(ORDER)

    assert line.startswith('{"format":3,')
    assert order_json.decode(line) == ORDER


def test_snapshot_is_not_taken_after_two_minutes():
    in_time = source([replace(ORDER, at=b.NOW)], Known(()))
    late = replace(in_time, now=b.NOW + timedelta(minutes=2))
    taking = planner.plan(in_time)
    assert [planned.action.snapshot for planned in taking.actions] == ["before"]

    assert not planner.plan(late).actions
    assert audit(late, taking)


def test_person_is_asked_if_the_guest_fails_its_checks():
    healthy = source([replace(ORDER, ends_at=b.NOW - timedelta(hours=1))])
    failing = replace(health(Condition.UNHEALTHY), since=b.NOW - DAY)

    plan = planner.plan(
        replace(healthy, observed=replace(healthy.observed, health={GUEST.vmid: failing}))
    )

    assert [timed.state for timed in plan.timed_snapshots] == [SnapshotState.ASKING]
