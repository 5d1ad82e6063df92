"""Find the guests whose changes a person wants to keep."""

from collections.abc import Sequence

from qlop.model.history.by_hand import HandState
from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.remedy import Remedy, command
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.status.guest_names import AmbiguousNameError, Named, resolve
from qlop.model.verdict import held_in
from qlop.rules.adoption import lost_mark
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.write_back.keep.edited_guest import deleted_guest
from qlop.write_back.keep.live_guest import LiveGuest, live_guest

READ_AGAIN_MAX = 100


def chosen(inputs: PlanInput, plan: Plan, names: Sequence[str]) -> list[GuestName]:
    """Return the guests with these names. No names mean all changed guests that still exist.

    Raises:
        CommandError: if a name means no guest that can be kept.
    """
    if names:
        return [*dict.fromkeys(_named(inputs, plan, one) for one in names)]
    newest = {one.vmid: one for one in plan.seen.watched} if plan.seen is not None else {}
    changed = {one.name for one in {**inputs.history.watched, **newest}.values() if one.open}
    changed |= {edit.guest for edit in plan.edits_around}
    changed &= inputs.desired.guests.keys()
    return sorted(name for name in changed if deleted_guest(inputs, plan, name) is None)


def vmids_of(inputs: PlanInput, plan: Plan, names: Sequence[str]) -> set[VmId]:
    """Return the guests to read again before ``chosen``. A large cluster has too many for all."""
    guests = [*inputs.desired.guests.values()]
    if names or len(guests) > READ_AGAIN_MAX:
        meant = {resolved(inputs, plan, typed).name for typed in names}
        meant = meant or {*chosen(inputs, plan, ())}
        services = {one.service for one in guests if {one.name, one.service} & meant}
        guests = [one for one in guests if one.service in services]
    verdicts = (plan.verdicts.get(one.name) for one in guests)
    return {one.vmid for one in verdicts if one is not None and one.vmid is not None}


def resolved(inputs: PlanInput, plan: Plan, typed: str) -> Named:
    """Return what a person means. Raise ``CommandError`` if it fits several guests."""
    try:
        return resolve(typed, inputs, plan)
    except AmbiguousNameError as error:
        raise CommandError(str(error)) from None


def _named(inputs: PlanInput, plan: Plan, typed: str) -> GuestName:
    named = resolved(inputs, plan, typed)
    name = GuestName(named.name)
    if found := deleted_guest(inputs, plan, name) or managed_guest(inputs, plan, name):
        return found.name
    if named.note:
        adopt = command("qlop", "adopt", typed)
        raise CommandError(named.note, Remedy("To let qlop manage it: ", adopt))
    raise CommandError(
        f"no managed guest has the name {typed}",
        "`qlop status --all` lists the guests. Destroyed guests have to be restored from their"
        " backup.",
    )


def managed_guest(inputs: PlanInput, plan: Plan, name: str) -> LiveGuest | None:
    """Return the guest with this name in the manifests, None if they have no such name.

    The name of a service means its first replica with a change by hand.

    Raises:
        CommandError: if the guest is in the manifests, but qlop can't compare it now.
    """
    service = inputs.desired.services.get(ServiceName(name))
    names = [GuestName(name)] if name in inputs.desired.guests else service and service.guests
    if not names:
        return None
    found = [live for one in names if (live := live_guest(inputs, plan, one)) is not None]
    for state in (HandState.OPEN, HandState.UNDONE):
        for live in found:
            if live.around or any(change.state is state for change in live.changes):
                return live
    if found:
        return found[0]
    verdict = plan.verdicts.get(names[0])
    held = lost_mark.hold(PlanBuilder(inputs), inputs.desired.guests[names[0]])
    held = held or (held_in(verdict.verdict) if verdict is not None else None)
    if held is None:
        raise CommandError(f"{names[0]} has a manifest, but no guest yet", "qlop plan")
    raise CommandError(f"{names[0]} has a manifest already. {held.message}", held.remedy)
