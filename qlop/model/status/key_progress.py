"""Give each changed key its outcome, from what waits at the moment. Plans and reports share this."""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace

from qlop.model.action import action as act
from qlop.model.action.action_id import approval_key
from qlop.model.desired.change_policy import PLACEMENT, POWER
from qlop.model.guest import wording
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.history.commits import owners_of
from qlop.model.hold_table import HOLDS, Awaits
from qlop.model.ids import GuestName
from qlop.model.orders.orders import approval_id
from qlop.model.outcomes.changed_key import GROW_KEY, GUEST, PATH, ChangedKey, Leftover
from qlop.model.outcomes.key_outcome import EACH_GUEST, KeyOutcome, TakesEffect, for_guest
from qlop.model.plan import change_text
from qlop.model.plan.plan import Planned, PlannedAction, losing_data
from qlop.model.status.needs import Need, need_of
from qlop.model.subject import SubjectKind, parse_subject
from qlop.model.verdict import Held, Hold, Verdict, held_in, merged, parts_of

SOURCE = "source"
_FIELDS_OF_ACTIONS: Mapping[type, str] = {
    **dict.fromkeys((act.CreateGuest, act.CloneGuest, act.RestoreGuest, act.DestroyGuest), GUEST),
    **dict.fromkeys((act.StartGuest, act.ShutdownGuest), POWER),
    **dict.fromkeys((act.CreateSnapshot, act.DeleteSnapshot), "snapshots"),
    act.MarkForReplacement: SOURCE,
    act.MigrateGuest: PLACEMENT,
    act.WriteFile: "files",
    act.ProvisionGuest: "provision",
    act.GrowFileSystems: GROW_KEY,
}
_KEYS_OF_OBJECTS: Mapping[SubjectKind, str] = {
    SubjectKind.BACKUP_JOB: "backup",
    SubjectKind.ACCESS: "allowFrom",
    SubjectKind.SURVIVE: "survive",
    SubjectKind.FILE: "files",
    SubjectKind.ROUTE: "publish",
    SubjectKind.PROVISION: "provision",
    SubjectKind.FILE_SYSTEMS: GROW_KEY,
}
"""The keys whose changes are held under the name of an object, and not under that of a guest."""
_NAMING_ALL_FIELDS = (
    act.ConfigureGuest,
    act.RebootGuest,
    act.ResizeDisk,
    act.AssignPool,
    act.GrowFileSystems,
)
_OF_VOLUME = (".size", ".storage")


@dataclass(slots=True)
class Waiting:
    """The holds and the requests for approvals, by guest. Those of objects are by key too."""

    holds: dict[str, Held] = field(default_factory=dict)
    requests: dict[str, list[PlannedAction]] = field(default_factory=dict)
    object_holds: dict[tuple[str, str], Held] = field(default_factory=dict)
    own_reboots: dict[str, PlannedAction] = field(default_factory=dict)
    """The requests that only values from PVE need. As in PVE, people reboot when it suits them."""
    is_prediction: bool = False
    """qlop has not begun yet, so some requests are still to come."""
    scheduled: Collection[str] = ()
    """The guests that wait only for a time, such as the end of a suspension."""

    @staticmethod
    def of(verdicts: Mapping[str, Verdict], requests: Iterable[Planned]) -> Waiting:
        """Return what waits. ``verdicts`` are those on guests and on objects."""
        waiting = Waiting()
        for name, verdict in verdicts.items():
            held = held_in(verdict)
            if held is None:
                continue
            about = parse_subject(name)
            if about is None:
                waiting.holds[name] = held
            elif about.kind in _KEYS_OF_OBJECTS:
                owner = about.name.partition("/")[0]
                waiting.object_holds[owner, _KEYS_OF_OBJECTS[about.kind]] = held
        for planned in requests:
            if isinstance(planned, PlannedAction):
                guest = planned.action.subject
                waiting.requests.setdefault(guest, []).append(planned)
                held = waiting.holds.get(guest)
                if held and held.is_intended and isinstance(planned.action, act.RebootGuest):
                    waiting.own_reboots[guest] = planned
        return waiting


def field_of_action(step: PlannedAction) -> str:
    """Return the field that an action is about as a whole, empty if there is none."""
    return _FIELDS_OF_ACTIONS.get(type(step.action), "")


def changes_field(step: PlannedAction, kind: GuestKind, name: str) -> bool:
    """Return whether an action changes a field, such as ``memory`` or ``net0.tag``."""
    if field_of_action(step) == name:
        return True
    option = name.partition(".")[0]
    for change in (*step.changes, *step.shown):
        if change.field == name:
            return True
        if change.field != option or name.endswith(_OF_VOLUME):
            continue
        keys = {one.key for _, one in change_text.of_guest(kind, [change])}
        if wording.key_text(kind, name) in keys:
            return True
    return False


def outcomes_of(
    changes: Iterable[ChangedKey], waiting: Waiting, booted: Collection[GuestName] = ()
) -> tuple[KeyOutcome, ...]:
    """Return the outcome of each key of each guest. ``booted`` guests have booted since the write."""
    found = (
        _outcome(change, guest, waiting, has_booted=guest in booted)
        for change in changes
        for guest in change.guests
    )
    return tuple(sorted(found, key=lambda one: (one.guest, one.key)))


def _outcome(
    change: ChangedKey, guest: GuestName, waiting: Waiting, *, has_booted: bool
) -> KeyOutcome:
    losing = losing_data(waiting.requests.get(guest, ()))

    def result(
        outcome: TakesEffect, reason: str, remedy: str, *, leaves_step: bool = False
    ) -> KeyOutcome:
        if change.caution is not None and not outcome.is_warning:
            reason = f"{reason} {change.caution.reason}".lstrip()
            remedy = f"{remedy} {change.caution.remedy}".lstrip()
            leaves_step = True
        own = for_guest(remedy, guest)
        if outcome is TakesEffect.WAITS_FOR_BOOT and own != remedy:
            remedy = f"{remedy} To restart all waiting guests in turn: `qlop restart --waiting`."
        return KeyOutcome(
            guest=guest,
            key=change.key,
            outcome=outcome,
            reason=reason,
            remedy=own,
            remedy_for_each=remedy,
            leaves_step=leaves_step,
            loses_data=outcome is TakesEffect.WAITS_FOR_PERSON and guest in losing,
        )

    if change.reach in {TakesEffect.NO_EFFECT, TakesEffect.NEW_GUEST_ONLY}:
        return result(change.reach, change.reason, change.remedy)

    reboot = waiting.own_reboots.get(guest)
    if reboot is not None and changes_field(reboot, change.kind, change.field):
        reason = "The value is pending in PVE."
        return result(TakesEffect.WAITS_FOR_BOOT, reason, "Reboot the guest when it suits you.")

    held = merged(*_holds(change, guest, waiting))
    if held is not None and _needs_person(held, is_scheduled=guest in waiting.scheduled):
        return result(TakesEffect.WAITS_FOR_PERSON, held.message, held.remedy)
    requests = waiting.requests.get(guest, ())
    if request := _request(change, requests):
        impact = request.impact.name.lower().replace("_", " ")
        reason = f"The change needs an approval (impact: {impact})."
        # The name of a guest with several requests does not say which one is meant.
        typed = approval_id(approval_key(request.action)) if len(requests) > 1 else EACH_GUEST
        remedy = f"Run `qlop approve {typed}`."
        if step := _step_after(change, request):
            reason += f" {step.reason}"
            remedy += f" {step.remedy}"
        return result(TakesEffect.WAITS_FOR_PERSON, reason, remedy, leaves_step=step is not None)
    if change.reach is TakesEffect.WAITS_FOR_PERSON:
        if waiting.is_prediction:
            return result(change.reach, change.reason, change.remedy)
        return result(TakesEffect.NOW, held.message if held is not None else "", "")

    if change.reach is TakesEffect.WAITS_FOR_BOOT:
        outcome, reason, remedy = _of_boot(change, has_booted=has_booted and held is None)
        leaves_step = outcome is TakesEffect.NOW and bool(remedy)
        return result(outcome, reason, remedy, leaves_step=leaves_step)
    if held is not None:
        return result(TakesEffect.NOW, held.message, held.remedy)
    return result(TakesEffect.NOW, change.reason, change.remedy, leaves_step=bool(change.remedy))


def _of_boot(change: ChangedKey, *, has_booted: bool) -> tuple[TakesEffect, str, str]:
    """Return the outcome, the reason and the remedy of a key that needs a boot."""
    if not has_booted:
        return change.reach, change.reason, change.remedy
    if change.leftover is not None:
        return TakesEffect.NEW_GUEST_ONLY, change.leftover.reason, change.leftover.remedy
    if change.step is not None:
        return TakesEffect.NOW, change.step.reason, change.step.remedy
    return TakesEffect.NOW, "The guest has booted with the new value.", ""


def _step_after(change: ChangedKey, request: PlannedAction) -> Leftover | None:
    """Return what a person still has to do for a key after this request is approved."""
    whole = Leftover(reason=change.reason, remedy=change.remedy)
    if change.reach is TakesEffect.WAITS_FOR_BOOT:
        reboots = isinstance(request.action, act.RebootGuest) or request.impact is Impact.REBOOT
        return (change.leftover or change.step) if reboots else whole
    return whole if change.reach is TakesEffect.NOW and change.remedy else None


def _holds(change: ChangedKey, guest: GuestName, waiting: Waiting) -> Iterator[Held]:
    """Yield the holds that are about a key. Requests say more exactly what they are about."""
    if change.needs_growth:
        if held := waiting.object_holds.get((guest, GROW_KEY)):
            # An agent that is silent after the boot has probably never been installed.
            yield replace(held, is_stuck=True) if held.reason is Hold.GUEST_UNREACHABLE else held
    else:
        for owner in owners_of(guest):
            if held := waiting.object_holds.get((owner, change.key)):
                yield held

    whole = waiting.holds.get(guest)
    if whole is None:
        return
    option = change.field.partition(".")[0]
    for part in parts_of(whole):
        is_request = part.repeats_request and guest in waiting.requests
        is_general = not part.setting or change.key == GUEST
        is_about_key = part.setting == option or (is_general and change.is_open)
        if is_about_key and not is_request and need_of(part) is not Need.INFO:
            yield part


def _request(change: ChangedKey, requests: Sequence[PlannedAction]) -> PlannedAction | None:
    slot = change.field.removesuffix(f".{PATH}")  # A path waits for its disk.
    for step in requests:
        if change.needs_growth and isinstance(step.action, act.GrowFileSystems):
            return step
        if changes_field(step, change.kind, slot if change.is_open else change.field):
            return step
    if not change.is_open:
        return None
    # A replacement or a move does not list the keys that wait for it.
    for step in requests:
        if change.key == GUEST or not isinstance(step.action, _NAMING_ALL_FIELDS):
            return step
    return None


def _needs_person(held: Held, *, is_scheduled: bool) -> bool:
    """Return whether a hold lasts until somebody acts. A freeze is such a hold, a window is not."""
    for part in parts_of(held):
        is_ordered = HOLDS[part.reason].awaits is Awaits.RELEASE and part.reason is not Hold.WINDOW
        if (is_ordered and not is_scheduled) or part.is_refused or need_of(part) is Need.PERSON:
            return True
    return False
