"""Say how much the health checks show of a guest: its application, or only its system."""

from collections import Counter
from dataclasses import replace
from enum import Enum

from qlop.model.guest.application_proof import ApplicationProof, pages_of
from qlop.model.guest.guest import Power
from qlop.model.guest.health import (
    Condition,
    Health,
    NetworkCheck,
    RunningCheck,
    check_text,
    health_of,
)
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.os_type import os_type_of
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.value_class import value_class


class Checked(Enum):
    """What qlop knows of a running guest."""

    APPLICATION = "application"
    NO_RESULT = "no-result"
    """It has checks, and those that would show most have no result."""
    SYSTEM = "system"
    """No check proves an application. For example, only SSH or the guest agent is asked."""
    NOTHING = "nothing"


class BootProof(Enum):
    """What shows that a guest has booted."""

    CHECKS = "checks"
    AGENT = "agent"
    """Only a daemon waits for an agent."""


@value_class
class CheckedGuests:
    """The numbers of running guests. The fields are keys of the JSON output."""

    running: int
    application: int
    only_system: int
    no_result: int
    to_discover: int
    """They have no check of an application, and nobody has left them out."""


def checked_of(status: Status, guest: GuestRecord) -> Checked:
    """Return what is checked in a guest. A failed check has a result, an unknown one has none."""
    if guest.power is not Power.RUNNING:
        return Checked.NOTHING
    health = guest.health
    states = health.checks if health is not None and not health.is_cut_off else ()
    known = {state.check for state in states if state.condition is not Condition.UNKNOWN}
    asking = [check for check in guest.checks if not isinstance(check, RunningCheck)]
    if proofs := _proofs(status, guest):
        return Checked.APPLICATION if proofs & known else Checked.NO_RESULT
    if any(check_text(check) in known for check in asking) or _has_watched_agent(status, guest):
        return Checked.SYSTEM
    return Checked.NO_RESULT if asking else Checked.NOTHING


def _proofs(status: Status, guest: GuestRecord) -> set[str]:
    services = status.desired.services if status.desired is not None else {}
    service = services.get(guest.declared.service) if guest.declared is not None else None
    deciding = service.checks if service and guest.checks == service.all_checks else ()
    proof = ApplicationProof(
        deciding=deciding,
        reporting=tuple(
            check for check in guest.checks[len(deciding) :] if isinstance(check, NetworkCheck)
        ),
        os_type=os_type_of(guest.in_pve),
        databases=status.unchecked_databases.get(guest.vmid, ()) if guest.vmid else (),
        pages=pages_of(guest.health),
    )
    return {check_text(check) for check in proof.proofs}


def _has_watched_agent(status: Status, guest: GuestRecord) -> bool:
    details = status.usage.details.get(guest.vmid) if guest.vmid else None
    return guest.vmid in status.seen.silent or bool(details and details.agent_answers)


def boot_proof(status: Status, guest: GuestRecord) -> BootProof | None:
    """Return what would show that a guest is back after a restart, None if nothing would."""
    services = status.desired.services if status.desired is not None else {}
    service = services.get(guest.declared.service) if guest.declared is not None else None
    checks = service.all_checks if service is not None else ()
    if any(not isinstance(check, RunningCheck) for check in checks):
        return BootProof.CHECKS
    if _has_watched_agent(status, guest) and guest.vmid not in status.seen.unanswered:
        return BootProof.AGENT
    return None


def running_guests(records: GuestRecords) -> list[GuestRecord]:
    """Return the guests that run, without qlop's temporary ones."""
    return [
        guest
        for guest in records
        if guest.power is Power.RUNNING and (guest.in_pve is None or is_lasting(guest.in_pve))
    ]


def lacks_checks(status: Status, guest: GuestRecord) -> bool:
    """Return whether ``qlop discover`` may find the first check of an application."""
    entry = status.listed_checks.get(guest.vmid) if guest.vmid else None
    if entry is not None and entry.is_left_out:
        return False
    return guest.in_pve is not None and not _proofs(status, guest)


def checked_guests(status: Status, records: GuestRecords) -> CheckedGuests | None:
    """Return the numbers, None if the cluster was not read."""
    if not status.is_read:
        return None
    running = running_guests(records)
    found = Counter(checked_of(status, guest) for guest in running)
    return CheckedGuests(
        running=len(running),
        application=found[Checked.APPLICATION],
        only_system=found[Checked.SYSTEM],
        no_result=found[Checked.NO_RESULT],
        to_discover=sum(lacks_checks(status, guest) for guest in running),
    )


def without_open_reports(status: Status) -> Status:
    """Return the status of a command, which does not wait for the checks that only report."""
    others = {vmid: _answered(health) for vmid, health in status.other_health.items()}
    return replace(
        status,
        subjects=tuple(map(_with_answered_checks, status.subjects)),
        other_health={vmid: health for vmid, health in others.items() if health is not None},
    )


def _with_answered_checks(guest: SubjectStatus) -> SubjectStatus:
    if guest.health is None or (health := _answered(guest.health)) is guest.health:
        return guest
    return replace(guest, health=health, has_checks=health is not None)


def _answered(health: Health) -> Health | None:
    kept = tuple(
        state
        for state in health.checks
        if not (state.only_reports and state.condition is Condition.UNKNOWN)
    )
    if len(kept) == len(health.checks) or (kept and health.no_guest_answers):
        return health
    return health_of(kept) if kept else None
