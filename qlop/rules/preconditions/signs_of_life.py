"""Answer whether a guest works, before its way back is deleted: old disks, or a snapshot.

The answer only delays deletions. It never causes a healing or a rollback.
"""

from dataclasses import dataclass, replace
from enum import Enum

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.application_proof import ApplicationProof, pages_of
from qlop.model.guest.guest import Power
from qlop.model.guest.guest_run import RunPlace
from qlop.model.guest.works import Works, result_of
from qlop.model.ids import GuestName
from qlop.model.observed.os_type import os_type_of
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of


class Life(Enum):
    """How much of a guest is known to work."""

    APPLICATION = "application"
    SYSTEM = "system"
    UNKNOWN = "unknown"
    DOWN = "down"


@dataclass(frozen=True, slots=True)
class Sign:
    """What is known of a guest, with a sentence for people."""

    life: Life
    text: str
    is_only_silent: bool = False
    """It is down by the silence of its agent alone. A person may know that it has no agent."""
    lacks_result: bool = False
    """The guest has checks, and their result is unknown. Only a person may say that it works."""


NO_CHECK = "No health check shows whether its application works."
_SYSTEM = Sign(Life.SYSTEM, f"The system of the guest answers. {NO_CHECK}")
_UNKNOWN = Sign(Life.UNKNOWN, "The health of the guest is unknown.")


def checks_application(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a health check could show that the application of a guest is down."""
    return bool(application_proof(builder, want).proofs)


def application_proof(builder: PlanBuilder, want: DesiredGuest) -> ApplicationProof:
    """Return the checks of a guest, with their last answers and its unchecked databases."""
    guest = builder.ownership.owned.get(want.replica)
    observed = builder.inputs.observed
    service = builder.inputs.desired.services[want.service]
    return ApplicationProof(
        deciding=service.checks,
        reporting=service.reported_checks,
        os_type=os_type_of(guest) or want.options.get("ostype"),
        databases=observed.unchecked_databases.get(guest.vmid, ()) if guest else (),
        pages=pages_of(observed.whole_health(guest.vmid) if guest else None),
    )


def sign_of(builder: PlanBuilder, guest: ObservedGuest, want: DesiredGuest | None) -> Sign:
    """Return whether a guest works. Without a result of checks, the guest itself is asked now."""
    works = _works(builder, guest, want)
    is_checked = works is not Works.UNCHECKED
    if guest.power is Power.UNKNOWN:
        return replace(_UNKNOWN, lacks_result=is_checked)
    if guest.power is not Power.RUNNING:
        return Sign(Life.DOWN, "The guest is not running.")

    if not is_checked:
        return _asked(builder, guest) or Sign(Life.UNKNOWN, NO_CHECK)
    if works in {Works.NOT_YET, Works.UNASKED}:
        asked = _asked(builder, guest)
        return replace(asked if asked and asked.life is Life.DOWN else _UNKNOWN, lacks_result=True)
    if works is Works.NO:
        return Sign(Life.DOWN, "The guest fails its health checks.")
    if checks_application(builder, want) if want else _lists_application(builder, guest):
        return Sign(Life.APPLICATION, "The application of the guest answers.")
    return _SYSTEM


def is_confirmed(builder: PlanBuilder, guest: ObservedGuest, want: DesiredGuest) -> bool:
    """Repeat the checks of a guest that seems to work, and return whether each has passed again."""
    if _works(builder, guest, want) is Works.UNCHECKED:
        return True  # Its own answer is from this observation.
    builder.recheck.add(guest.vmid)
    health = builder.inputs.observed.whole_health(guest.vmid)
    return health is not None and health.is_confirmed


def after_new_checks(
    builder: PlanBuilder, guest: ObservedGuest, want: DesiredGuest, deletion: ProposedAction
) -> ProposedAction:
    """Return the deletion of a way back, which waits until the guest has passed its checks again."""
    if want.power is not Power.RUNNING or not builder.inputs.observed.whole_health(guest.vmid):
        return deletion
    return replace(deletion, awaits_checks=not is_confirmed(builder, guest, want))


def _lists_application(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    """Return whether the file of checks tests the application of an unmanaged guest."""
    observed = builder.inputs.observed
    entry = observed.listed_checks.get(guest.vmid)
    proof = ApplicationProof(
        reporting=entry.checks if entry else (),
        os_type=os_type_of(guest),
        databases=observed.unchecked_databases.get(guest.vmid, ()),
        pages=pages_of(observed.whole_health(guest.vmid)),
    )
    return bool(proof.proofs)


def _works(builder: PlanBuilder, guest: ObservedGuest, want: DesiredGuest | None) -> Works:
    inputs = builder.inputs
    health = inputs.observed.whole_health(guest.vmid)
    if want is not None:
        return result_of(inputs.desired.services[want.service].all_checks, health).works
    if health is None:
        return Works.UNCHECKED
    entry = inputs.observed.listed_checks.get(guest.vmid)
    if entry is None:
        return Works.NOT_YET  # The file of checks is invalid, and may have some for this guest.
    return result_of(entry.checks, health).works


def _asked(builder: PlanBuilder, guest: ObservedGuest) -> Sign | None:
    """Return the answer of the guest agent, or of the login for updates. None without one."""
    logins = (place for place in builder.questions.guest_runs if place.address)
    place = next((login for login in logins if login.vmid == guest.vmid), None)
    if config_of(guest).runs_with_agent:
        name = GuestName(guest.name)
        place = RunPlace(name=name, vmid=guest.vmid, kind=guest.kind, node=guest.node)
    if place is None:
        return None
    builder.ask(Questions(answering=frozenset({place})))
    answers = builder.inputs.observed.answering.get(guest.vmid)
    if answers is None:
        return None
    if answers:
        return _SYSTEM
    return Sign(Life.DOWN, "The guest agent does not answer.", is_only_silent=True)
