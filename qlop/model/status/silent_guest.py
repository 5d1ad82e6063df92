"""Decide what the silence of a guest means: a hang, a reboot, or an address that it no longer has."""

from collections.abc import Iterator, Sequence

from qlop.model.addresses.cards import cards_of, first_fixed
from qlop.model.desired.contact_address import first_address
from qlop.model.features.oversight import TroubledGuest
from qlop.model.guest.agent_limits import HUNG_AFTER
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import (
    Check,
    CheckState,
    Condition,
    Health,
    NetworkCheck,
    ProgramCheck,
)
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import VmId
from qlop.model.status.status import Status, SubjectStatus

MAY_REBOOT = "Its guest agent is silent too, so the VM may only be rebooting. Wait a few minutes."


def seems_hung(
    status: Status, vmid: VmId | None, health: Health | None, troubled: TroubledGuest | None
) -> bool:
    """Return whether there is evidence that a whole VM hangs. Only then qlop advises a reset.

    Silent checks are no evidence: the VM may be rebooting, or may have another address.
    Only a silent guest agent is evidence, so qlop advises no reset for a VM without an agent.
    """
    if troubled is not None and troubled.trouble is Trouble.HUNG:
        return not _refuses(health)  # Another machine may answer a check that passes.
    if vmid is None or health is None or not health.failed or _shows_life(health):
        return False
    # Such a check fails by silence only if the VM has also stopped using its disks and network.
    failed = _failed(status, vmid, health)
    if any(state.is_silent and isinstance(check, ProgramCheck) for check, state in failed):
        return True
    silent_since = status.seen.silent_with_checks.get(vmid)
    if silent_since is None:
        return False
    return status.at - max(silent_since, health.first_failed_at) >= HUNG_AFTER


def may_reboot(status: Status, vmid: VmId, health: Health) -> bool:
    """Return whether the checks and the agent of a VM have fallen silent together."""
    is_silent = vmid in status.seen.silent or vmid in status.seen.silent_with_checks
    return is_silent and not _shows_life(health)


def address_doubt(status: Status, vmid: VmId, health: Health) -> str:
    """Return the advice for silent checks at an address that a person has stated, else empty."""
    guest = status.guests.get(vmid)
    stated, place = _stated_addresses(status, vmid)
    if guest is None or not stated:
        return ""
    doubted = []
    for check, state in _failed(status, vmid, health):
        if not isinstance(check, NetworkCheck) or state.is_refused:
            continue
        # Only for the first address of a VM, the monitor looks for a confirmation.
        if state.is_silent or check.card or guest.kind is GuestKind.CONTAINER:
            doubted.append(stated.get(check.card, ""))
    if not (addresses := " and ".join(dict.fromkeys(filter(None, doubted)))):
        return ""
    return (
        f"The address {addresses} in {place} may be outdated. Compare it with the address in the"
        " console of the guest, and correct it."
    )


def _shows_life(health: Health) -> bool:
    return bool(health.passing) or _refuses(health)


def _refuses(health: Health | None) -> bool:
    """Return whether a guest refuses a connection, or answers wrongly."""
    return health is not None and any(state.is_refused for state in health.failed)


def _stated_addresses(status: Status, vmid: VmId) -> tuple[dict[str, str], str]:
    """Return the stated address for each ``card`` of a check, and where a person has written it."""
    if entry := status.listed_checks.get(vmid):
        return ({"": entry.address} if entry.address else {}), entry.origin.file
    declared = _declared(status, vmid)
    guest = status.guests.get(vmid)
    want = status.desired.guests.get(declared.name) if status.desired and declared else None
    if want is None or guest is None:
        return {}, ""
    stated = {nic.slot: first_address([nic.stated]) for nic in want.nics if nic.stated}
    first = first_fixed(cards_of(guest, want))
    if first in stated.values():
        stated[""] = first
    return stated, want.origin.file


def _failed(status: Status, vmid: VmId, health: Health) -> Iterator[tuple[Check, CheckState]]:
    for check, state in zip(_checks(status, vmid), health.checks, strict=False):
        if state.condition is Condition.UNHEALTHY:
            yield check, state


def _checks(status: Status, vmid: VmId) -> Sequence[Check]:
    if entry := status.listed_checks.get(vmid):
        return entry.checks
    declared = _declared(status, vmid)
    desired = status.desired
    service = desired.services.get(declared.service) if desired and declared else None
    return service.all_checks if service else ()


def _declared(status: Status, vmid: VmId) -> SubjectStatus | None:
    return next((guest for guest in status.subjects if guest.vmid == vmid), None)
