"""Write or remove the owner mark of a guest, or return why this is not possible now."""

from collections.abc import Iterable, Mapping

from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import (
    NOTES_MAX,
    OwnerMark,
    mark_text,
    parse_mark,
    signed_description,
    strip_damaged_mark,
    strip_mark,
)
from qlop.model.history.records import OURS, UNMANAGED
from qlop.model.ids import GuestName
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import Change, Precondition, ProposedAction
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest
from qlop.rules.config.config_diff import change_of

MARK_MAX = 400
"""More than the longest owner mark needs."""


def why_not_writable(builder: PlanBuilder, guest: ObservedGuest, change: str = "") -> Held | None:
    """Return why the owner mark of a guest can't be changed now, None if it can.

    ``change`` is the beginning of the message: what happens later.
    """
    change = change or f"The owner mark of guest {guest.vmid} will be written"
    if not builder.inputs.observed.is_online(guest.node):
        return Held(
            reason=Hold.NODE_OFFLINE,
            message=f"{change} when its node {guest.node} is online again.",
            remedy=f"Bring node {guest.node} back.",
        )
    if not isinstance(guest.config, Known):
        return Held(
            reason=Hold.CONFIG_UNREAD,
            message=f"The configuration of guest {guest.vmid} could not be read. {change} when"
            " qlop can read it.",
            remedy=f"Check that {guest.node} answers, and that the API token has VM.Audit on"
            " this guest.",
        )
    if guest.lock or guest.power is Power.SUSPENDED:
        remedy = "Wait for the task that locked the guest."
        if guest.power is Power.SUSPENDED or guest.lock == "suspended":
            remedy = builder.start_remedy(guest, "It is hibernated, so start it in PVE.")
        return Held(
            reason=Hold.LOCKED,
            message=f"{change} when the guest is no longer locked ({guest.lock or 'suspended'}).",
            remedy=remedy,
            has_task=guest.vmid in builder.tasks or guest.lock == "backup",
        )
    task = builder.tasks.get(guest.vmid)
    if task is None:
        return None
    return Held(
        reason=Hold.TASK_RUNNING,
        message=f"{change} when the task {task.verb} of {task.user} has finished.",
        remedy="No action needed.",
    )


def length_hold(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> Held | None:
    """Return the hold of a guest whose notes have no room for an owner mark, else None."""
    length, room = len(option_text(have, "description")), NOTES_MAX - MARK_MAX
    if length <= room:
        return None
    return not_possible(
        f"{guest_text(guest)} can't be adopted: its notes have {length} characters, and"
        f" PVE allows {NOTES_MAX}. There is no room for the owner mark of {want.name}.",
        f"Shorten the notes to {room} characters.",
    )


def mark_step(
    name: GuestName, guest: ObservedGuest, have: GuestConfig, mark: OwnerMark, *, reason: str
) -> ProposedAction:
    """Return the action that gives a guest this owner mark, and changes nothing else."""
    notes = strip_damaged_mark(strip_mark(option_text(have, "description")))
    old = mark_text(have.mark) if have.mark is not None else ""
    return owner_step(
        name,
        guest,
        have,
        written={"description": signed_description(notes, mark)},
        changes=[change_of("owner mark", old, mark_text(mark), Impact.NONE)],
        reason=reason,
    )


def owner_step(
    name: GuestName,
    guest: ObservedGuest,
    have: GuestConfig,
    *,
    written: Mapping[str, str],
    changes: Iterable[Change],
    reason: str,
    deleted: tuple[str, ...] = (),
) -> ProposedAction:
    """Return the action that adds or removes an owner mark.

    The guest does not need an owner mark before, unlike with all other actions.
    """
    action = ConfigureGuest(
        **on_guest(name, guest), digest=have.digest, set=written, delete=deleted
    )
    owner = OURS if parse_mark(written.get("description", "")) else UNMANAGED
    return ProposedAction(
        action=action,
        reason=reason,
        impact=Impact.NONE,
        precondition=Precondition(mark=have.mark, hardware_id=have.hardware_id),
        expects=expect.DIGEST.of(have.digest) | expect.OWNER.of(owner),
        changes=tuple(changes),
    )


def not_possible(message: str, remedy: str) -> Held:
    """Return the hold of a guest that can't be adopted or released."""
    return Held(reason=Hold.ADOPTION, message=message, remedy=remedy)


def option_text(have: GuestConfig, key: str) -> str:
    """Return the notes or tags of a guest, empty if they are not set."""
    value = have.options.get(key, "")
    assert isinstance(value, str), "neither notes nor tags are a property string"
    return value


def guest_text(guest: ObservedGuest) -> str:
    """Return a guest for messages: ``VM 105 (web) on pve1``."""
    return f"{guest.kind.noun} {guest.vmid} ({guest.name or 'unnamed'}) on {guest.node}"
