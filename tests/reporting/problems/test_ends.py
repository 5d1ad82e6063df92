"""A problem is resolved only with a proof, and ends without a message if its subject is gone."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.bugs import Bug, Hides, Part, PartKind
from qlop.model.features.gateways import GatewayKind, GatewayStatus
from qlop.model.features.oversight import WatchReport
from qlop.model.guest.checks_file import CHECKS_INVALID
from qlop.model.guest.guest import Power
from qlop.model.guest.health import CheckState, Condition, health_of
from qlop.model.messages.finding import Finding, Severity
from qlop.model.reading import Unknown
from qlop.model.status.problem import Proof
from qlop.model.status.status import ObjectStatus
from qlop.model.verdict import Converged, Held, Hold
from qlop.reporting.problems.bugs import CYCLE_KEY
from qlop.reporting.problems.ends import Evidence
from tests import builders as b
from tests.reporting.problems.statuses import MAIL, NODES, STATUS, WEB

SINCE = b.NOW - timedelta(hours=1)
UNREAD = replace(STATUS, reconciled_at=SINCE)
PVE1_OFFLINE = replace(STATUS, nodes=(replace(NODES[0], online=False), *NODES[1:]))
WITHOUT_MAIL = replace(STATUS, guests={b.WEB_VMID: b.guest()}, unmanaged=())
PASSING = CheckState(check="tcp :25", condition=Condition.HEALTHY, since=b.NOW)
SILENT = replace(PASSING, condition=Condition.UNHEALTHY)


def state_of(status, key, name, proof):
    evidence = Evidence(status)
    if evidence.has_ended(key, name, proof, SINCE):
        return "resolved"
    return "dropped" if evidence.is_void(key, name, proof) else "open"


def with_bug(hides, **values):
    part = Part(PartKind.JUDGEMENT, "the risks", hides)
    bug = Bug(
        error="KeyError",
        place="risks.py, judge",
        trace=(),
        parts=(part,),
        failing=frozenset({part}),
        since=SINCE,
        last_at=b.NOW,
        count=1,
    )
    return replace(STATUS, bugs=(bug,), **values)


def with_mail(**values):
    return replace(STATUS, guests={**STATUS.guests, MAIL.vmid: replace(MAIL, **values)})


def checked_in(network, check):
    health = replace(health_of((check,)), networks=(network,))
    return replace(STATUS, other_health={MAIL.vmid: health})


@pytest.mark.parametrize(
    ("status", "state"),
    [
        pytest.param(STATUS, "resolved", id="no-bug"),
        pytest.param(with_bug(Hides.NOTHING), "resolved", id="bug-hides-nothing"),
        pytest.param(with_bug(Hides.PROBLEMS), "open", id="bug-may-hide-it"),
        pytest.param(with_bug(Hides.PROBLEMS, subjects=()), "open", id="bug-may-hide-its-guest"),
        pytest.param(
            with_bug(Hides.PROBLEMS, checked_keys=frozenset({"held/web"})),
            "resolved",
            id="found-without-the-failed-part",
        ),
    ],
)
def test_problem_stays_open_while_a_bug_may_hide_it(status, state):
    assert state_of(status, "held/web", "web", Proof.VERDICT) == state


@pytest.mark.parametrize(
    ("hides", "state"), [(Hides.PROBLEMS, "resolved"), (Hides.OUTAGES, "open")]
)
def test_recovery_of_a_guest_is_told_unless_the_bug_hides_outages(hides, state):
    assert state_of(with_bug(hides), "down/web", "web", Proof.WORKING) == state


@pytest.mark.parametrize(("lacks_plan_since", "state"), [(SINCE, "open"), (None, "resolved")])
def test_failing_cycles_are_resolved_by_a_plan(lacks_plan_since, state):
    status = with_bug(Hides.PROBLEMS, lacks_plan_since=lacks_plan_since)

    assert state_of(status, CYCLE_KEY, "", Proof.NONE) == state


@pytest.mark.parametrize(
    ("pools", "state"),
    [
        pytest.param({"tank": "ONLINE"}, "resolved", id="repaired"),
        pytest.param({"tank": "DEGRADED", "rpool": "ONLINE"}, "open", id="degraded"),
        pytest.param({}, "open", id="not-listed"),
    ],
)
def test_damaged_pool_is_resolved_when_its_node_reports_it_online(pools, state):
    status = replace(STATUS, watched=WatchReport(pool_healths={b.PVE1: pools}))

    assert state_of(status, "zfs/pve1/tank", "tank@pve1", Proof.POOL) == state


def test_damaged_pool_is_dropped_with_its_node_but_not_while_the_node_is_offline():
    problem = ("zfs/pve1/tank", "tank@pve1", Proof.POOL)

    assert state_of(PVE1_OFFLINE, *problem) == "open"
    assert state_of(replace(STATUS, nodes=NODES[1:]), *problem) == "dropped"


@pytest.mark.parametrize(
    ("status", "state"),
    [
        pytest.param(STATUS, "resolved", id="runs"),
        pytest.param(with_mail(power=Power.STOPPED), "open", id="stopped"),
        pytest.param(with_mail(config=Unknown("timeout")), "open", id="unread"),
        pytest.param(PVE1_OFFLINE, "open", id="node-offline"),
        pytest.param(WITHOUT_MAIL, "dropped", id="deleted"),
    ],
)
def test_warning_about_the_next_start_is_resolved_only_for_a_running_guest(status, state):
    assert state_of(status, "cannot-start-again/101", "mail (101)", Proof.NEXT_START) == state


@pytest.mark.parametrize(
    ("status", "state"),
    [
        pytest.param(STATUS, "resolved", id="unlocked"),
        pytest.param(with_mail(lock="backup"), "open", id="locked"),
        pytest.param(UNREAD, "open", id="cluster-unread"),
        pytest.param(WITHOUT_MAIL, "dropped", id="deleted"),
    ],
)
def test_stuck_lock_is_resolved_when_the_guest_was_read_without_it(status, state):
    assert state_of(status, "stuck-lock/101", "mail (101)", Proof.UNLOCKED) == state


@pytest.mark.parametrize(
    ("status", "state"),
    [
        pytest.param(checked_in("vmbr1", PASSING), "resolved", id="check-passes"),
        pytest.param(
            checked_in("vmbr1", replace(SILENT, is_refused=True)), "resolved", id="refusal"
        ),
        pytest.param(checked_in("vmbr1", SILENT), "open", id="silent"),
        pytest.param(checked_in("vmbr0", PASSING), "dropped", id="no-longer-checked"),
    ],
)
def test_lost_network_is_resolved_by_any_answer_from_it(status, state):
    assert state_of(status, "down/network vmbr1", "network vmbr1", Proof.NETWORK) == state


def test_error_in_the_file_of_checks_does_not_resolve_the_outage_of_a_guest():
    error = Finding(
        severity=Severity.ERROR, code=CHECKS_INVALID, message="invalid port", origin=b.ORIGIN
    )
    problem = ("down/101", "mail (101)", Proof.WATCHED)

    assert state_of(replace(STATUS, findings=(error,)), *problem) == "open"
    assert state_of(checked_in("vmbr0", PASSING), *problem) == "resolved"


@pytest.mark.parametrize("fault", ["", "nginx does not run"])
def test_failing_gateway_stays_open_without_a_good_report(fault):
    gateway = GatewayStatus(kind=GatewayKind.WAF, guest="web", problem=fault)
    problem = ("gateway/web", "web", Proof.GATEWAY)

    assert state_of(replace(STATUS, gateways=(gateway,)), *problem) == "open"
    assert state_of(STATUS, *problem) == "dropped"


@pytest.mark.parametrize(
    ("verdict", "state"),
    [
        (Converged(), "resolved"),
        (Held(reason=Hold.GUEST_UNREACHABLE, message="The agent is silent."), "open"),
    ],
)
def test_request_to_grow_file_systems_stays_open_while_the_agent_is_silent(verdict, state):
    disks = ObjectStatus(name="file-systems/web", verdict=verdict)
    status = replace(STATUS, subjects=(WEB,), objects=(disks,))

    assert state_of(status, "approval/web/grow-file-systems/f00d", "web", Proof.VERDICT) == state
