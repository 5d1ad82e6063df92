"""qlop tells of a certificate two weeks before its end, until a check has seen a new one."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.guest.health import Certificate, CheckState, Condition, Health
from qlop.model.status.guest_record import GuestRecords
from qlop.reporting.problems import certificates
from tests import builders as b
from tests.reporting.problems.statuses import STATUS, WEB

CHECK = CheckState(check="https 443", condition=Condition.HEALTHY, since=b.NOW)


def status_with(check):
    health = Health(condition=Condition.HEALTHY, since=b.NOW, checks=(check,))
    return replace(STATUS, subjects=(replace(WEB, health=health),))


def ending_in(days, **values):
    certificate = Certificate(
        begins_at=b.NOW - timedelta(days=365), ends_at=b.NOW + timedelta(days=days), **values
    )
    return status_with(replace(CHECK, certificate=certificate))


def problems(status):
    return [*certificates.problems(status, GuestRecords(status), b.NOW)]


@pytest.mark.parametrize(("days", "levels"), [(15, []), (14, [0]), (2, [1]), (-1, [1])])
def test_end_is_told_two_weeks_and_two_days_before(days, levels):
    assert [problem.level for problem in problems(ending_in(days))] == levels


def test_certificate_of_a_ca_needs_a_new_chain():
    (own,) = problems(ending_in(-1))
    (of_issuer,) = problems(ending_in(3, is_of_issuer=True))

    assert own.title.startswith("A certificate of guest web has ended")
    assert own.remedy.startswith("Renew the certificate")
    assert of_issuer.remedy.startswith("Get the current chain")


@pytest.mark.parametrize(
    ("later", "expected"),
    [
        (ending_in(90), True),
        (status_with(CHECK), None),
        (replace(STATUS, subjects=(replace(WEB, has_checks=True),)), None),
        (status_with(replace(CHECK, check="tcp 22")), False),
        (replace(STATUS, subjects=(), guests={}), False),
    ],
    ids=["renewed", "no answer", "not checked yet", "check removed", "guest deleted"],
)
def test_only_a_new_certificate_counts_as_a_renewal(later, expected):
    (problem,) = problems(ending_in(3))

    assert certificates.was_renewed(GuestRecords(later), problem.key) is expected
