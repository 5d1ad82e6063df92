"""An acceptance ends when qlop has seen for a day that its risk is gone."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.state.store import StateStore
from qlop.cycle.controller.acceptance_expiry import AcceptanceExpiry
from qlop.model.bugs import Hides, Part, PartKind
from qlop.model.features.risks import GuestAtRisk, Risk, RiskKind, RiskReport
from qlop.model.guest.guest import Power
from qlop.model.observed.usage import Usage
from qlop.model.orders.orders import Accept
from qlop.model.status.problem import Problem, Proof
from qlop.model.verdict import Held, Hold
from qlop.reporting.problems import accepted_states, passing
from qlop.reporting.problems.find import problems_of
from tests import builders as b
from tests.cycle.planner.planning import ORDER
from tests.reporting.problems.statuses import (
    MAIL,
    NODES,
    STATUS,
    WEB,
    with_file_systems,
    with_storage,
)
from tests.reporting.problems.test_bugs import bug_in

CALM = replace(
    STATUS, risks=RiskReport(), usage=Usage(guests=dict.fromkeys([b.WEB_VMID, MAIL.vmid]))
)
NODE_OFF = replace(CALM, nodes=(*NODES[:-1], replace(NODES[-1], online=False)))
WEB_OFF = replace(CALM, subjects=(replace(WEB, power=Power.STOPPED, is_in_service=False),))
WEB_HELD = replace(
    CALM, subjects=(replace(WEB, verdict=Held(reason=Hold.LOCKED, message="Locked")),)
)
STEP = timedelta(minutes=10)
HIDING_BUG = bug_in(Part(PartKind.READ, "the backups", Hides.PROBLEMS))


def with_risk(kind):
    web = GuestAtRisk(name="web", vmid=b.WEB_VMID, node=b.PVE1, is_managed=True)
    risk = Risk(kind=kind, message="At risk", remedy="", guests=(web,))
    return replace(CALM, risks=RiskReport(risks=(risk,)))


def without_storage(*nodes, storage="nas"):
    inactive = tuple((storage, node) for node in nodes)
    return replace(CALM, usage=replace(CALM.usage, inactive_storages=inactive))


def accept(subject, risk, **fields):
    return Accept(**ORDER | {"until": None}, subject=subject, risk=risk, **fields)


UNSAVED = with_risk(RiskKind.NO_RECENT_BACKUP)
UNKNOWN = with_risk(RiskKind.BACKUP_UNKNOWN)
NO_BACKUP = accept("web", "no-recent-backup", other_names=("web", str(b.WEB_VMID)))
BEFORE_ADOPTION = replace(NO_BACKUP, subject=f"web ({b.WEB_VMID})")
NAS_OFF = accept("nas", "storage-off", cause="parts: pve1")
NAS_FULL = accept("nas", "little-space")
SRV_FULL = accept("web", "little-space", cause="parts: /srv", other_names=NO_BACKUP.other_names)
ROOT_FULL = replace(SRV_FULL, cause="")
GONE, UNSEEN, NOT_COUNTED = [True], [False], []


@pytest.mark.parametrize(
    ("order", "status", "expected"),
    [
        (NO_BACKUP, CALM, GONE),
        (NO_BACKUP, UNSAVED, NOT_COUNTED),
        (NO_BACKUP, UNKNOWN, UNSEEN),
        (NO_BACKUP, WEB_OFF, UNSEEN),
        (NO_BACKUP, NODE_OFF, GONE),
        (NO_BACKUP, with_risk(RiskKind.NO_JOB), UNSEEN),
        pytest.param(NO_BACKUP, with_risk(RiskKind.SAME_NODE), GONE, id="only-a-smaller-risk"),
        (replace(NO_BACKUP, is_recurring=True), CALM, NOT_COUNTED),
        (BEFORE_ADOPTION, UNSAVED, NOT_COUNTED),
        (BEFORE_ADOPTION, UNKNOWN, UNSEEN),
        (BEFORE_ADOPTION, NODE_OFF, GONE),
        (accept("mail (101)", "crashes-often"), NODE_OFF, GONE),
        (accept("web", "crashes-often"), WEB_OFF, UNSEEN),
        (accept("web", "warning-0a1b"), CALM, GONE),
        (accept("web", "warning-0a1b"), WEB_HELD, UNSEEN),
        (accept("node/pve3", "node-clock"), CALM, GONE),
        (accept("node/pve3", "node-clock"), NODE_OFF, UNSEEN),
        (NAS_OFF, CALM, GONE),
        (NAS_OFF, NODE_OFF, UNSEEN),
        (NAS_OFF, without_storage("pve1", "pve2"), NOT_COUNTED),
        (NAS_OFF, without_storage("pve2"), GONE),
        (NAS_OFF, without_storage("pve1", storage="pbs"), GONE),
        pytest.param(replace(NAS_OFF, subject="web"), WEB_OFF, GONE, id="guest-with-its-name"),
        (NAS_FULL, with_storage(50), GONE),
        (NAS_FULL, with_storage(92), NOT_COUNTED),
        (NAS_FULL, with_storage(99), UNSEEN),
        (NAS_FULL, CALM, UNSEEN),
        (ROOT_FULL, with_file_systems({"/": 50}), GONE),
        (ROOT_FULL, with_file_systems({"/": 99}), UNSEEN),
        (ROOT_FULL, with_file_systems({"/": 92}), NOT_COUNTED),
        (SRV_FULL, with_file_systems({"/": 92, "/srv": 50}), GONE),
        (SRV_FULL, with_file_systems({"/": 50, "/srv": 99}), UNSEEN),
        (SRV_FULL, CALM, UNSEEN),
        (replace(SRV_FULL, subject=BEFORE_ADOPTION.subject), with_file_systems({"/srv": 5}), GONE),
        (accept("node/pve1", "stays-off"), CALM, NOT_COUNTED),
        (accept("cluster", "token-expires"), CALM, NOT_COUNTED),
        (accept("web", "twin", cause="address"), CALM, NOT_COUNTED),
    ],
)
def test_risk_is_gone_only_if_qlop_sees_that(order, status, expected):
    status = replace(status, orders=(order,))

    assert [gone for _, gone in accepted_states.absent(status, problems_of(status))] == expected


def test_risk_of_the_whole_cluster_is_there_while_its_order_covers_it():
    order = accept("cluster", "later-kind", cause="parts: one")
    problem = Problem(key="key", code="code", proof=Proof.NONE, risk=order.risk, accepted=order)

    assert [*accepted_states.absent(replace(CALM, orders=(order,)), [problem])] == []


def test_recurring_fault_outlasts_its_recovery():
    once = accept("node/pve1", "stays-off")
    status = replace(CALM, orders=(once, replace(once, is_recurring=True)))

    assert passing.outlived(status) == [once]


@pytest.mark.parametrize(
    ("between", "hours"),
    [
        pytest.param(CALM, 24, id="gone"),
        pytest.param(UNSAVED, 40, id="a-return-begins-the-day-again"),
        pytest.param(UNKNOWN, 28, id="unknown"),
        pytest.param(replace(CALM, quorate=False, orders=()), 28, id="cluster-not-read"),
        pytest.param(replace(CALM, lacks_plan_since=b.NOW), 28, id="bug"),
        pytest.param("pause", 28, id="machine-sleeps"),
        pytest.param("restart", 28, id="qlop-is-off"),
    ],
)
def test_only_the_hours_without_the_risk_add_up_to_a_day(tmp_path, between, hours):
    """The risk is gone, except for ``between``, which lasts from hour 12 to hour 16."""
    store = StateStore(tmp_path, saves=True)
    expiry = AcceptanceExpiry(store)
    ends = []
    for passed in (STEP * number for number in range(300)):
        status = between if timedelta(hours=12) < passed < timedelta(hours=16) else CALM
        if status == "restart":
            expiry = AcceptanceExpiry(store)
        elif status != "pause":
            at = b.NOW + passed
            orders = (NO_BACKUP,) if status.quorate else ()
            status = replace(status, at=at, reconciled_at=at, orders=orders)
            ends += expiry.ends(status, problems_of(status))

    assert (ends[0].order, ends[0].at) == (NO_BACKUP.id, b.NOW + timedelta(hours=hours))


@pytest.mark.parametrize(("bugs", "has_ended"), [((), True), ((HIDING_BUG,), False)])
def test_day_does_not_pass_while_a_bug_may_hide_the_risk(tmp_path, bugs, has_ended):
    expiry = AcceptanceExpiry(StateStore(tmp_path))
    calm = replace(CALM, orders=(accept("web", "warning-0a1b"),), bugs=bugs)
    times = [b.NOW + STEP * number for number in range(145)]

    ends = [expiry.ends(replace(calm, at=at, reconciled_at=at), ()) for at in times]

    assert any(ends) is has_ended


def test_clock_that_goes_back_takes_no_time_away(tmp_path):
    expiry = AcceptanceExpiry(StateStore(tmp_path))
    times = [b.NOW + timedelta(days=9), *(b.NOW + STEP * number for number in range(145))]
    statuses = [replace(CALM, at=at, reconciled_at=at, orders=(NO_BACKUP,)) for at in times]

    assert [len(expiry.ends(status, ())) for status in statuses] == [0] * 145 + [1]
