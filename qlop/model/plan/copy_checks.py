"""Say which checks a copy gets, and what their answers prove about its backup."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from hashlib import sha256

from qlop.model.desired.state import Desired, DesiredService
from qlop.model.features.restore_tests import CopyProof, RestoreTested, TestResult
from qlop.model.guest.application_proof import ApplicationProof, pages_of
from qlop.model.guest.guest import GuestKind, OptionValue
from qlop.model.guest.health import (
    AgentCheck,
    Check,
    CheckState,
    CommandCheck,
    Health,
    HttpCheck,
    NetworkCheck,
    ProtocolCheck,
    RunningCheck,
    check_label,
    check_text,
    needs_login,
)
from qlop.model.guest.protocols import PROTOCOLS, Protocol

ONLY_STARTED = "the copy has only started, because no check was asked"
_NO_APPLICATION = "only the system or a start page has answered, and no application"


def beyond_start(checks: Iterable[Check]) -> tuple[Check, ...]:
    """Return the checks that can fail in a guest that has booted."""
    return tuple(check for check in checks if not isinstance(check, RunningCheck | AgentCheck))


def for_copy(checks: Iterable[Check], kind: GuestKind) -> tuple[Check, ...]:
    """Return the checks that a copy gets. A login to its address would reach the original."""
    return tuple(check for check in checks if not needs_login(check, kind))


def proof_of(
    service: DesiredService, kind: GuestKind, os_type: OptionValue | None, health: Health
) -> CopyProof:
    """Return what a copy has proven by passing all its checks. ``health`` has their answers."""
    asked = beyond_start(for_copy(service.all_checks, kind))
    of_start = {check_text(RunningCheck()), check_text(AgentCheck())}
    states = [state for state in health.checks if state.check not in of_start]
    facts: set[str] = set()
    deciding = []
    for check, state in zip(asked, states, strict=False):
        facts.update(_facts(check, state))
        # Also a check that a person has written may reach only a start page.
        if check in service.checks and not state.is_of_web_server:
            deciding.append(check)
    application = ApplicationProof(
        deciding=tuple(deciding),
        reporting=service.reported_checks,
        os_type=os_type,
        pages=pages_of(health),
    )
    proofs = [check for check in application.proofs if not isinstance(check, ProtocolCheck)]
    return CopyProof(
        facts=tuple(sorted(facts)),
        has_application=bool(proofs),
        has_unasked_service=bool(_only_connected(asked)),
    )


def _only_connected(checks: Iterable[Check]) -> list[ProtocolCheck]:
    """Return the checks of services whose protocol the runner does not speak.

    A database that hangs still accepts connections. A login or a certificate is no service.
    """
    services = []
    for check in checks:
        if isinstance(check, ProtocolCheck) and check.protocol is not Protocol.TLS:
            if not PROTOCOLS[check.protocol].is_login:
                services.append(check)
    return services


def _facts(check: Check, state: CheckState) -> Iterator[str]:
    """Yield what a passed check shows. A stricter check yields all facts of a weaker one.

    The journal stores these texts, and later tests are compared with them. Never reword them.
    """
    if isinstance(check, CommandCheck):
        yield f"command {sha256(chr(0).join(check.words).encode()).hexdigest()[:12]}"
    if isinstance(check, NetworkCheck):
        yield f"port {check.card}:{check.port}"
    if isinstance(check, HttpCheck):
        page = f"page {check.card}:{check.port} {check.host}{check.path}"
        yield page
        if check.contains:
            yield f"{page} contains {check.contains}"
        if not state.is_of_web_server:
            yield f"{page} is from an application"


def limits_text(service: DesiredService, kind: GuestKind, proof: CopyProof | None = None) -> str:
    """Return what a test of a service does not show. ``proof`` is given after a pass."""
    parts = []
    ports = ", ".join(map(check_label, _only_connected(service.all_checks)))
    if not beyond_start(for_copy(service.all_checks, kind)):
        parts.append(ONLY_STARTED)
    elif ports:
        parts.append(f"only the TCP port was tried for {ports}, so that service may hang")
    elif proof is not None and not proof.has_application:
        parts.append(_NO_APPLICATION)
    if logins := [check_text(check) for check in service.all_checks if needs_login(check, kind)]:
        parts.append(f"not asked, because a copy has no SSH: {', '.join(logins)}")
    return "; ".join(parts)


def as_proven(test: RestoreTested, desired: Desired | None) -> RestoreTested:
    """Return a result as people and policies must see it.

    Up to release 1.6, a test did not record its checks, and asked none with ``reportOnly``. So it
    has proven only a start, unless the manifest has another check.
    """
    if test.proof is not None or test.result is not TestResult.PASSED or desired is None:
        return test
    want = desired.guests.get(test.name)
    if want is None or beyond_start(for_copy(desired.services[want.service].checks, want.kind)):
        return test
    return replace(test, proof=CopyProof(), message=ONLY_STARTED)


def as_recorded(test: RestoreTested) -> RestoreTested:
    """Return a result for a view that has only the journal, and so can't call ``as_proven``."""
    if test.proof is None and test.result is TestResult.PASSED:
        return replace(test, message="the copy has started, but its checks were not recorded")
    return test


def passed_by_backup(tests: Iterable[RestoreTested]) -> Mapping[str, Sequence[RestoreTested]]:
    """Return the passed tests of each backup."""
    passed: dict[str, list[RestoreTested]] = {}
    for test in tests:
        if test.result is TestResult.PASSED:
            passed.setdefault(test.backup, []).append(test)
    return passed


def leaves_doubt(tests: Sequence[RestoreTested]) -> bool:
    """Return whether a dead application could have passed these tests."""
    for test in tests:
        if test.proof is None or (
            test.proof.has_application and not test.proof.has_unasked_service
        ):
            return False
    return True


def replaces(newer: Sequence[RestoreTested], older: Sequence[RestoreTested]) -> bool:
    """Return whether the passed tests of a backup prove all that those of an older backup do."""
    return all(any(_proves_as_much(new, old) for new in newer) for old in older)


def _proves_as_much(new: RestoreTested, old: RestoreTested) -> bool:
    if new.taken_at < old.taken_at:
        return False
    if old.proof is None:  # Its checks are unknown, and may have left the manifest since.
        return new.proof is None or new.proof.has_application
    proof = new.proof or CopyProof()
    if old.proof.has_application and not proof.has_application:
        return False
    return set(old.proof.facts) <= set(proof.facts)
