"""Say what copies of a guest do to each other, and how a person keeps only one of them."""

from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property
from typing import Final

from qlop.model.features.protections.report import FoundFault
from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import names_text
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.twins import Copies, Likeness, is_started_by_ha, way_to_stop
from qlop.model.reading import Known
from qlop.model.status.outage import restore_command
from qlop.watch.protections.plan.check_context import CheckContext

_COMMANDS_MAX: Final = 4
_HARM: Final = "Users reach either of them, so each gets only a part of the new data."


class TwinFaults:
    """Describes the faults of the copies of a guest, with their remedies.

    Only a person knows which copy has the right data, so each remedy offers the choice.
    """

    def __init__(self, context: CheckContext) -> None:
        self._status = context.status
        self._observed = context.inputs.observed

    def outage(self, copies: Copies) -> FoundFault:
        """Return the fault of copies that all run."""
        title = f"Guests {_listed(copies.guests)} run with the same {copies.likeness.value}."
        fault = self._fault(copies, title, _HARM, self._choice(copies))
        return replace(fault, is_outage=True)

    def danger(self, copies: Copies) -> FoundFault:
        """Return the fault of copies that meet after a start, or that may be no copies."""
        offline = [guest for guest in copies.guests if not self._observed.is_online(guest.node)]
        waiting = offline or [guest for guest in copies.guests if guest.power is not Power.RUNNING]
        if not waiting:
            title = f"Guests {_listed(copies.guests)} may be two copies of one guest."
            return self._fault(copies, title, "", self._choice(copies))

        guest = waiting[-1]
        event = "PVE HA starts it" if is_started_by_ha(guest) else f"{guest.node} boots"
        verb = "will" if copies.likeness is Likeness.MAC else "may"
        who = "A guest" if copies.likeness is Likeness.UNKNOWN else f"Guest {_label(guest)}"
        title = f"{who} {verb} run twice when {event}."
        remedy = self._before_boot(copies, guest) if offline else self._choice(copies)
        return self._fault(copies, title, "", remedy)

    def _fault(self, copies: Copies, title: str, harm: str, remedy: str) -> FoundFault:
        managed = [
            self._managed[guest.vmid] for guest in copies.guests if guest.vmid in self._managed
        ]
        vmids = [str(guest.vmid) for guest in copies.guests]
        names = {*managed, *vmids}
        for guest in copies.guests:
            names.update((guest.name, _label(guest)))
            if isinstance(guest.config, Known) and guest.config.value.mark is not None:
                names.add(guest.config.value.mark.service)
        return FoundFault(
            subject=managed[0] if managed else _label(copies.guests[0]),
            cause=copies.likeness.name.lower(),
            variant=copies.shared,
            parts=frozenset(vmids),
            title=title,
            message=f"{_evidence(copies)} {harm}".strip(),
            remedy=remedy,
            guests=tuple(guest.vmid for guest in copies.guests),
            other_names=tuple(sorted(names - {""})),
        )

    def _choice(self, copies: Copies) -> Remedy:
        return Remedy(
            "Decide which guest has the data that you need.",
            *self._ways_to_stop(copies.guests),
            f" If you need both, give one of them another {copies.likeness.value}.",
        )

    def _before_boot(self, copies: Copies, old: ObservedGuest) -> Remedy:
        """Return the remedy. qlop could not see an edit of a file that stays on an offline node."""
        plan = restore_command(old.node)
        is_unique = copies.likeness in {Likeness.ADDRESS, Likeness.NAME}
        if is_unique and old.vmid not in self._managed:
            plan = command(*plan.words, "--from-backup", old.vmid)
        living = [guest for guest in copies.guests if self._observed.is_online(guest.node)]
        return Remedy(
            f"Do not boot {old.node} yet. To keep the old guest off, run ",
            plan,
            ", and follow its plan.",
            *self._ways_to_stop(living),
        )

    def _ways_to_stop(self, guests: Sequence[ObservedGuest]) -> list[Remedy]:
        """Return a sentence for each guest. The one whose stop changes the least comes first."""

        def weight(guest: ObservedGuest) -> tuple[bool, bool, int]:
            return guest.power is Power.RUNNING, guest.vmid in self._managed, -guest.vmid

        first = sorted(guests, key=weight)[:_COMMANDS_MAX]
        return [way_to_stop(guest, self._managed.get(guest.vmid, "")) for guest in first]

    @cached_property
    def _managed(self) -> dict[VmId, str]:
        unmanaged = {guest.vmid for guest in self._status.unmanaged}
        return {
            guest.vmid: guest.name
            for guest in self._status.subjects
            if guest.vmid is not None and guest.vmid not in unmanaged
        }


def _evidence(copies: Copies) -> str:
    if copies.likeness is Likeness.UNKNOWN:
        unknown = [guest for guest in copies.guests if guest.vmid != copies.restored]
        return (
            f"Guest {copies.restored} was restored. qlop can't tell whether it is a copy, because"
            f" it has never read these guests: {_listed(unknown)}."
        )
    places = _joined([f"{guest.vmid} on {guest.node}" for guest in copies.guests])
    return f"Guests {places} have the {copies.likeness.value} {copies.shared} in one network."


def _label(guest: ObservedGuest) -> str:
    return f"{guest.name} ({guest.vmid})" if guest.name else str(guest.vmid)


def _listed(guests: Sequence[ObservedGuest]) -> str:
    return _joined([_label(guest) for guest in guests])


def _joined(names: Sequence[str]) -> str:
    return names_text(names) if names[2:] else " and ".join(names)
