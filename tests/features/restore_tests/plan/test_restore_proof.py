"""A change that could lose data needs a restore test, if the policy says so."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.site_policy import ProofMode, RestoreProof
from qlop.model.desired.state import CloneSource
from qlop.model.features.restore_tests import CopyProof, RestoreTested, TestResult
from qlop.model.guest.health import HttpCheck
from qlop.model.ids import GuestName
from qlop.model.plan.plan import Plan
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning


def result_of(days: int, result: TestResult = TestResult.PASSED) -> RestoreTested:
    at = b.NOW - timedelta(days=days)
    return RestoreTested(
        at=at,
        service=b.WEB,
        index=1,
        vmid=b.WEB_VMID,
        name=GuestName("web"),
        run="r",
        backup="nas:backup/a",
        taken_at=at,
        begun_at=at,
        result=result,
    )


def replaced(
    mode: ProofMode, *records: RestoreTested, reporting: tuple[HttpCheck, ...] = ()
) -> Plan:
    """Return the plan for a guest whose new source requires a new guest."""
    want = b.desired_guest()
    policy = replace(want.change_policy, fields={REPLACE: ChangeMode.DO})
    want = replace(want, source=CloneSource(template=b.TEMPLATE), change_policy=policy)
    mark = replace(b.mark(), build="template:old")
    have = b.observed(b.guest(config=b.config(mark)), b.template())
    desired = b.desired(want)
    service = replace(desired.services[b.WEB], reported_checks=reporting)
    desired = replace(desired, services={b.WEB: service})
    rules = replace(desired.cluster.policy, restore_proof=RestoreProof(mode=mode))
    cluster = replace(desired.cluster, policy=rules)
    return planning.plan_of(replace(desired, cluster=cluster), have, records)


@pytest.mark.parametrize(
    ("records", "answer"),
    [
        pytest.param([], Hold.RESTORE_UNPROVEN, id="never-tested"),
        pytest.param([result_of(2)], None, id="tested"),
        pytest.param([result_of(40)], Hold.RESTORE_UNPROVEN, id="too-long-ago"),
        pytest.param([result_of(2, TestResult.FAILED)], Hold.RESTORE_UNPROVEN, id="failed"),
        pytest.param(
            [result_of(2, TestResult.NOT_VERIFIED)], Hold.RESTORE_UNPROVEN, id="not-verified"
        ),
    ],
)
def test_change_that_could_lose_data_waits_for_a_restore_test(
    records: list[RestoreTested], answer: Hold | None
) -> None:
    found = planning.answer(replaced(ProofMode.REQUIRE, *records))

    assert (found if isinstance(found, Hold) else None) is answer


@pytest.mark.parametrize("mode", [ProofMode.OFF, ProofMode.WARN])
def test_change_does_not_wait_by_default(mode: ProofMode) -> None:
    assert "replace" in planning.verbs(replaced(mode))


@pytest.mark.parametrize(
    ("proof", "is_held"), [(None, True), (CopyProof(), True), (CopyProof(facts=("page",)), False)]
)
def test_start_alone_is_no_proof_for_a_service_with_checks(
    proof: CopyProof | None, *, is_held: bool
) -> None:
    test = replace(result_of(2), proof=proof)

    plan = replaced(ProofMode.REQUIRE, test, reporting=(HttpCheck(port=80),))

    assert (planning.answer(plan) is Hold.RESTORE_UNPROVEN) is is_held
