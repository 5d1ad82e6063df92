"""Protect the last backup of a deleted guest, when a person has removed its manifest."""

from dataclasses import replace

from qlop.adapters.pve.calls import action_calls
from qlop.model.desired.patch import Patch
from qlop.ports import PortError, PveApi
from qlop.rules.removal import backup_protection
from qlop.write_back.keep.edited_guest import DeletedGuest


def announced(patch: Patch, guest: DeletedGuest, *, can_write: bool = True) -> Patch:
    """Return the preview of a removal, with the backup that will be protected."""
    action = guest.protection
    if action is None or patch.problem:
        return patch
    note = f"With this edit, qlop protects the last backup, {action.volume}."
    if not can_write:
        note = backup_protection.by_hand(action.holder, action.volume)
    return replace(patch, notes=(*patch.notes, note))


async def protected(api: PveApi, patch: Patch, guest: DeletedGuest) -> Patch:
    """Protect the backup if the removal was written, and return the patch with the result."""
    action = guest.protection
    if action is None or patch.problem:
        return patch
    try:
        await api.call(action_calls.call_for(action))
    except PortError as error:
        remedy = backup_protection.by_hand(action.holder, action.volume)
        failure = f"PVE has not confirmed the protection: {str(error).rstrip('.')}. {remedy}"
        return replace(patch, next_step=f"{failure} {patch.next_step}".rstrip())
    note = f"qlop has protected the last backup, {action.volume}."
    return replace(patch, notes=(*patch.notes, note))
