"""A copy gets all checks, and its result says what they have proven."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.observer.health.guests_to_check import checked_copies
from qlop.features.restore_tests.plan.restore_proof import failed_restore_tests
from qlop.model.desired.state import Desired
from qlop.model.features.restore_tests import CopyChecked, CopyProof, TestResult
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import (
    Check,
    CheckState,
    CommandCheck,
    Condition,
    HttpCheck,
    ProtocolCheck,
    QueryCheck,
    RunningCheck,
    TcpCheck,
    check_text,
    health_of,
)
from qlop.model.guest.protocols import Protocol
from qlop.model.guest.purpose import Purpose
from qlop.model.history.records import History
from qlop.model.observed.state import Observed
from qlop.model.plan import copy_checks
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.restore_tests.plan.test_plan_copies import RUNNER, UNTIL, order, seen, wanted
from tests.features.restore_tests.plan.test_restore_proof import result_of
from tests.features.restore_tests.plan.test_use_of_copies import RUN, TEST

WEB, QUERY = HttpCheck(port=80), QueryCheck(sql="select 1")
LDAP = ProtocolCheck(protocol=Protocol.LDAP, port=389)
SSH = ProtocolCheck(protocol=Protocol.SSH, port=22)
TLS = ProtocolCheck(protocol=Protocol.TLS, port=443)
GOOD, BAD, UNKNOWN = Condition.HEALTHY, Condition.UNHEALTHY, Condition.UNKNOWN


def with_checks(deciding: tuple[Check, ...] = (), reporting: tuple = ()) -> Desired:
    desired = wanted()
    service = replace(desired.services[b.WEB], checks=deciding, reported_checks=reporting)
    return replace(desired, services={b.WEB: service})


def running_copy() -> Observed:
    mark = replace(b.mark(TEST, vmid=9900), until=UNTIL)
    return seen(RUNNER, b.guest(9900, config=b.config(mark, nics=[b.nic(bridge="vmbr9")])))


def state(check: Check, condition: Condition = GOOD, **more) -> CheckState:
    return CheckState(check=check_text(check), condition=condition, since=b.NOW, **more)


def judged(desired: Desired, *reporting: CheckState) -> CopyChecked:
    """Return the result of a copy that has run for an hour."""
    started = state(RunningCheck())
    reports = (replace(report, only_reports=True) for report in reporting)
    observed = replace(
        running_copy(),
        health={RUN.vmid: health_of((started,))},
        reported_health={RUN.vmid: health_of((started, *reports))},
    )
    test = replace(order(), purpose=Purpose.RESTORE_TEST)
    source = planning.source_of(desired, observed, orders=[test])
    copies = {(TEST, 1): replace(RUN, started_at=b.NOW - timedelta(hours=1))}
    plan = planning.audited(replace(source, history=replace(source.history, copies=copies)))
    (checked,) = (note for note in plan.journal_notes if isinstance(note, CopyChecked))
    return checked


def test_copy_gets_the_checks_that_only_report_but_no_login() -> None:
    (copy,) = checked_copies(with_checks((QUERY,), (WEB, LDAP)), running_copy(), ()).values()

    assert copy.checks[copy.deciding :] == (WEB, LDAP)
    assert QUERY not in copy.checks
    assert [card.network for card in copy.cards] == [("vmbr9", "")]


@pytest.mark.parametrize("condition", [BAD, UNKNOWN])
def test_check_that_only_reports_leaves_the_backup_not_verified(condition: Condition) -> None:
    checked = judged(with_checks(reporting=(WEB, LDAP)), state(WEB, condition), state(LDAP))

    assert checked.result is TestResult.NOT_VERIFIED
    assert checked.proof == CopyProof(not_passed=("http :80/",))


@pytest.mark.parametrize(
    ("desired", "states", "message", "has_application"),
    [
        pytest.param(with_checks(), (), copy_checks.ONLY_STARTED, False, id="no-check"),
        pytest.param(
            with_checks((QUERY,)),
            (),
            f"{copy_checks.ONLY_STARTED}; not asked, because a copy has no SSH: query",
            False,
            id="only-a-login",
        ),
        pytest.param(with_checks(reporting=(WEB,)), (state(WEB),), "", True, id="application"),
        pytest.param(
            with_checks(reporting=(WEB,)),
            (state(WEB, is_of_web_server=True),),
            "only the system or a start page has answered, and no application",
            False,
            id="start-page",
        ),
        pytest.param(
            with_checks(reporting=(LDAP,)),
            (state(LDAP),),
            "only the TCP port was tried for ldap :389, so that service may hang",
            False,
            id="protocol",
        ),
        pytest.param(
            with_checks(reporting=(WEB, LDAP)),
            (state(WEB), state(LDAP)),
            "only the TCP port was tried for ldap :389, so that service may hang",
            True,
            id="page-beside-a-protocol",
        ),
        pytest.param(
            with_checks(reporting=(WEB, SSH)), (state(WEB), state(SSH)), "", True, id="login"
        ),
    ],
)
def test_passed_result_says_what_it_does_not_show(
    desired: Desired, states: tuple[CheckState, ...], message: str, *, has_application: bool
) -> None:
    checked = judged(desired, *states)

    assert (checked.result, checked.message) == (TestResult.PASSED, message)
    assert checked.proof is not None
    assert checked.proof.has_application is has_application


@pytest.mark.parametrize(
    ("other", "leaves_doubt"), [(LDAP, True), (TLS, False), (SSH, False)], ids=str
)
def test_port_of_a_service_leaves_doubt_beside_a_page(other: Check, *, leaves_doubt: bool) -> None:
    checked = judged(with_checks(reporting=(WEB, other)), state(WEB), state(other))
    test = replace(result_of(1), proof=checked.proof)

    assert copy_checks.leaves_doubt([test]) is leaves_doubt


def facts(check: Check, **answer) -> set[str]:
    service = with_checks((check,)).services[b.WEB]
    health = health_of((state(check, **answer),))
    return set(copy_checks.proof_of(service, GuestKind.VM, None, health).facts)


@pytest.mark.parametrize("is_start_page", [False, True])
def test_check_that_decides_proves_no_application_by_a_start_page(is_start_page) -> None:
    service = with_checks((WEB,)).services[b.WEB]
    health = health_of((state(WEB, is_of_web_server=is_start_page),))

    proof = copy_checks.proof_of(service, GuestKind.VM, None, health)

    assert proof.has_application is not is_start_page


def test_stricter_check_proves_all_that_a_weaker_one_does() -> None:
    start_page, with_text = facts(WEB, is_of_web_server=True), facts(replace(WEB, contains="Hi"))

    assert facts(TcpCheck(port=80)) < start_page < facts(WEB) < with_text
    assert not facts(replace(WEB, path="/app")) <= facts(WEB)
    assert not facts(CommandCheck(words=("pg_isready",))) <= facts(CommandCheck(words=("true",)))


@pytest.mark.parametrize(
    ("desired", "has_only_started"),
    [(with_checks((WEB,)), False), (with_checks(reporting=(WEB,)), True), (with_checks(), True)],
)
def test_old_release_asked_only_checks_that_decide(
    desired: Desired, *, has_only_started: bool
) -> None:
    assert copy_checks.as_proven(result_of(1), desired).has_only_started is has_only_started


def test_open_checks_stay_one_problem_until_a_test_passes() -> None:
    unable = result_of(1, TestResult.NOT_VERIFIED)
    unverified = replace(unable, proof=CopyProof(not_passed=("http :80/",)))

    def found(*tests) -> list[tuple[str, str]]:
        history = History(restore_tests={(b.WEB, 1): tests})
        inputs = replace(b.plan_input(wanted(), seen()), history=history)
        return [(finding.code, finding.cause) for finding in failed_restore_tests(inputs)]

    assert found(unverified, unable) == [("restore-test-not-verified", "http :80/")]
    assert found(unverified, result_of(0)) == found(unable) == []
