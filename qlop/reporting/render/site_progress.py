"""Say for each guest of the manifests whether it works, or why not."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Final

from qlop.model.action.action_id import action_name
from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.dumps import DumpStatus, DumpTask, whole_dumps
from qlop.model.guest.guest import Power
from qlop.model.hold_table import TEMPORARY_HOLDS, Waiter, is_awaited_by
from qlop.model.ids import GuestName
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import relocation_of
from qlop.model.status.guest_back import not_back
from qlop.model.status.needs import Need, need_of
from qlop.model.status.order_state import FAILURES_MAX, OPTIONAL, ROUTINE, Stage
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.subject import IN_GUEST_KINDS, parse_subject
from qlop.model.value_class import value_class
from qlop.model.verdict import Act, Hold, held_in

PATIENCE: Final = timedelta(minutes=3)
"""How long a guest may wait for something that often ends by itself, while nothing happens."""
SETTLED: Final = timedelta(seconds=5)
_WAITING: Final = TEMPORARY_HOLDS | {
    Hold.JOURNAL_INCOMPLETE,
    Hold.MISSING,
    Hold.NO_TEMPLATE,
    Hold.NODE_OFFLINE,
}


@dataclass(frozen=True, slots=True)
class GuestProgress:
    """How far a guest is."""

    stage: Stage
    message: str
    exists: bool = False
    restoring_since: datetime | None = None
    is_error: bool = False
    """Whether ``message`` is about a failed attempt, which a waiting person has to see."""
    is_back: bool = False
    """Whether the guest works, and is held only because newer rows were left out."""
    need: Need = Need.PERSON
    """What the guest needs if it stays at this stage."""


@value_class
class SiteProgress:
    """How far all guests are. ``is_busy``: qlop works on something that guests may wait for."""

    at: datetime
    guests: Mapping[GuestName, GuestProgress]
    is_busy: bool = False


def progress(inputs: PlanInput, status: Status, dumps: Sequence[DumpStatus]) -> SiteProgress:
    """Return how far the guests of the manifests are."""
    subjects, guests = {one.name: one for one in status.subjects}, {}
    for name, want in inputs.desired.guests.items():
        guest = subjects.get(name)
        if guest is None or status.stops_orders:
            guests[name] = GuestProgress(Stage.UNSURE, status.stalled)
            continue
        running = guest.inflight.intended if guest.inflight is not None else None
        loads = {one.name: one.ordered for one in dumps if one.guest == name}
        found = _dumps(want, guest, status, loads) or GuestProgress(
            *_guest(want, guest, inputs, status)
        )
        notes = [one.note for one in loads.values() if one and found.stage is Stage.DONE]
        left = [one.left_out for one in dumps if one.guest == name and one.left_out]
        if left and found.stage is Stage.DONE:
            found, notes = replace(found, stage=Stage.HELD, is_back=True), [*notes, *left]
        held = held_in(guest.verdict) if guest.power is not want.power else None
        guests[name] = replace(
            found,
            need=Need.PERSON if held is None else need_of(held),
            message=" ".join(filter(None, [found.message, *notes])),
            exists=guest.power is not None,
            restoring_since=running.at if running and running.verb is Verb.RESTORE else None,
        )
    # `survive` waits for its guest, also for one that stays missing. No guest waits for it.
    others = [
        one
        for one in status.everything
        if one.name not in guests and not one.name.startswith("survive/")
    ]
    return SiteProgress(at=status.at, guests=guests, is_busy=any(map(_work, others)))


def _work(subject: SubjectStatus | ObjectStatus) -> str:
    """Return what qlop does with a subject now, empty if nothing."""
    if subject.inflight is not None and subject.inflight.intended.verb not in ROUTINE:
        return subject.inflight.intended.summary
    planned = subject.verdict.actions if isinstance(subject.verdict, Act) else ()
    if any(action_name(one).verb not in ROUTINE for one in planned):
        return "The next step is planned."
    held = held_in(subject.verdict)
    is_backup = isinstance(subject, SubjectStatus) and subject.has_backup_task
    if held is None or is_backup:
        return ""
    return held.message if is_awaited_by(Waiter.PROGRESS, held.reason) else ""


def _dumps(
    want: DesiredGuest, guest: SubjectStatus, status: Status, loads: Mapping[str, DumpTask | None]
) -> GuestProgress | None:
    """Return how far the dumps of a restored guest are, None if it waits for none."""
    if guest.power is not Power.RUNNING:
        return None
    for order in status.orders:
        if isinstance(order, Restore) and order.dumps and order.replica == want.replica:
            problem = (
                f"The manifests don't have it. To go on without it: `qlop revoke {order.id}`."
            )
            missing = DumpTask(doing="", has_ended=True, problem=problem)
            names = sorted(whole_dumps(order.dumps))
            tasks = {name: one for name in names if (one := loads.get(name, missing))}
            failed = {name: one for name, one in tasks.items() if one.problem}
            errors = " ".join(
                f"Its dump {name} failed: {one.problem}" for name, one in failed.items()
            )
            if doing := next((one.doing for one in tasks.values() if one.doing), ""):
                return GuestProgress(Stage.WORKING, errors or doing, is_error=bool(errors))
            if errors:
                is_final = all(one.has_ended for one in failed.values())
                return GuestProgress(
                    Stage.FAILED if is_final else Stage.UNSURE, errors, is_error=True
                )
            return GuestProgress(Stage.UNSURE, "Its dump is restored when its health checks pass.")
    return None


def _guest(
    want: DesiredGuest, guest: SubjectStatus, inputs: PlanInput, status: Status
) -> tuple[Stage, str]:
    moved = relocation_of(inputs, guest.vmid) if guest.vmid is not None else None
    if moved is not None and moved.awaits_root:
        return Stage.WORKING, "It waits until root has pasted the commands."
    if work := _work(guest):
        return Stage.WORKING, work
    held = held_in(guest.verdict)
    why = f"{held.message} {held.remedy}".strip() if held is not None else ""
    if held is not None and guest.power is not want.power:
        for action, failure in inputs.history.failures.items():
            step = action_name(action)
            is_needed = step.subject == want.name and step.verb not in OPTIONAL
            if is_needed and failure.count >= FAILURES_MAX:
                return Stage.FAILED, why
        return Stage.UNSURE if held.reason in _WAITING else Stage.HELD, why
    if guest.power is not want.power:
        return Stage.UNSURE, f"The guest is not {want.power.value} yet."
    return _software(want, status) or _health(want, guest, inputs, status)


def _software(want: DesiredGuest, status: Status) -> tuple[Stage, str] | None:
    """Return why the files or the software of a guest are not ready, None if they are."""
    for one in status.objects:
        subject = parse_subject(one.name)
        if one.is_ready or subject is None or subject.kind not in IN_GUEST_KINDS:
            continue
        if one.name.split("/")[1] != want.name:
            continue
        if work := _work(one):
            return Stage.WORKING, work
        held = held_in(one.verdict)
        if held is not None and held.reason is not Hold.WINDOW:
            stage = Stage.UNSURE if held.reason in _WAITING else Stage.HELD
            return stage, f"{one.name}: {held.message} {held.remedy}".strip()
    return None


def _health(
    want: DesiredGuest, guest: SubjectStatus, inputs: PlanInput, status: Status
) -> tuple[Stage, str]:
    where = f"Guest {guest.vmid} on {guest.node}"
    if want.power is not Power.RUNNING:
        return Stage.DONE, f"{where} is {want.power.value}, as its manifest says."
    if absent := not_back(want, guest, inputs, status, f"{where} is running"):
        return absent.stage, f"{absent.message} {absent.remedy}".strip()
    if not inputs.desired.services[want.service].all_checks:
        return Stage.DONE, f"{where} is running. It has no health check."
    return Stage.DONE, f"{where} is healthy."


@dataclass(slots=True)
class EndWatch:
    """Decides when waiting for the guests ``names`` is of no more use."""

    names: Collection[GuestName]
    _active_at: datetime | None = None
    _tried: set[GuestName] = field(default_factory=set)
    _failed: set[GuestName] = field(default_factory=set)
    """Guests that failed again while the person waited. Further attempts are no progress."""

    def is_over(self, found: SiteProgress) -> bool:
        """Return whether all guests work, or nothing has happened for long enough."""
        guests = (found.guests.get(name) for name in self.names)
        stages = {guest.stage if guest is not None else Stage.UNSURE for guest in guests}
        if stages <= {Stage.DONE}:
            return True
        own = {name: found.guests[name].stage for name in self.names if name in found.guests}
        working = {name for name, stage in own.items() if stage is Stage.WORKING}
        self._failed |= {name for name in self._tried & own.keys() if own[name] is Stage.FAILED}
        self._tried |= working
        if self._active_at is None or found.is_busy or working - self._failed:
            self._active_at = found.at
        pause = PATIENCE if Stage.UNSURE in stages else SETTLED
        return not working and found.at - self._active_at > pause
