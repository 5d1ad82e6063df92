"""Find why a guest can't be adopted, even if it matches its manifest."""

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.adoption import mark_write
from qlop.rules.adoption.mark_write import guest_text, not_possible
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.removal import rename_check, waiting_for_deletion


def hold(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> Held | None:
    """Return the first obstacle to the adoption of a guest, None if there is none."""
    who = guest_text(guest)
    if not isinstance(guest.config, Known):
        return Held(
            reason=Hold.CONFIG_UNREAD,
            message=f"{who} can't be adopted: its configuration could not be read.",
            remedy="Bring the node back, or check that the API token has VM.Audit on this guest.",
        )
    have = guest.config.value
    if guest.power is Power.UNKNOWN:
        return Held(
            reason=Hold.POWER_UNKNOWN,
            message=f"{who} can't be adopted: node {guest.node} does not report"
            " whether it is running.",
            remedy="qlop continues when the node reports again. If this lasts, check the"
            " pvestatd service on the node.",
        )
    if guest.power is Power.SUSPENDED:
        return Held(
            reason=Hold.LOCKED,
            message=f"{who} can't be adopted: it is hibernated, and PVE refuses"
            " changes until it has been started.",
            remedy=builder.start_remedy(guest, "Start it in PVE, then shut it down."),
            is_stuck=True,
        )
    in_flight = builder.inputs.history.inflight.values()
    if any(action.intended.vmid == guest.vmid for action in in_flight):
        return Held(
            reason=Hold.IN_FLIGHT, message=f"An action on guest {guest.vmid} is still running."
        )
    held = _owner_hold(builder, want, guest, have) or _missing_replica_hold(builder, want, guest)
    if held is not None:
        return held
    if not have.hardware_id:
        return not_possible(
            f"{who} can't be adopted: it has no SMBIOS UUID, so qlop could"
            " not distinguish it from a copy.",
            "Set a UUID in PVE (Options, SMBIOS settings) and restart the guest.",
        )
    if want.snapshots.keep or want.snapshots.prune:
        return not_possible(
            f"{who} can't be adopted: its manifest has snapshots, which"
            " the adoption would create or delete.",
            "Remove snapshots from the manifest until the guest is adopted.",
        )
    return mark_write.length_hold(want, guest, have)


def _owner_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> Held | None:
    """Return the hold of a guest that this or another qlop manages already."""
    mark = have.mark
    if mark is None:
        return None
    if mark.vmid != guest.vmid or mark.hardware_id != have.hardware_id:
        return None  # The mark of a copy is that of the original guest.
    owner = f"{mark.service}, guest {mark.index}"
    if mark.cluster != builder.inputs.desired.cluster.name:
        return not_possible(
            f"{guest_text(guest)} is managed by the qlop of cluster {mark.cluster} ({owner}).",
            "Release it there, or remove the owner mark (the line with qlop/v1) from its notes.",
        )
    old = builder.renames.current(mark).service
    is_new_service = want.service not in builder.guests_by_service
    if (old, mark.index) in builder.wanted:
        remedy = f"Correct the vmid in the manifest of {want.service}, or remove that manifest."
    elif (
        old not in builder.inputs.desired.services and is_new_service and want.index == mark.index
    ):
        remedy = rename_check.confirmation(old, want.service)
    else:
        name = waiting_for_deletion.last_known_name(builder, guest, (old, mark.index))
        remedy = f"Run `qlop release {name}` first, then adopt it again. Or put its manifest back."
    return not_possible(f"{guest_text(guest)} is already managed, as {owner}.", remedy)


def _missing_replica_hold(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return a hold if ``guest`` is probably the missing guest of another manifest."""
    lookalike = builder.lookalikes.of_missing.get(guest.vmid)
    if lookalike is None:
        return None
    other, match = lookalike
    if not match.is_known or other.name == want.name:
        return None
    return not_possible(
        f"{guest_text(guest)} may be the missing guest {other.name} ({', '.join(match.reasons)}).",
        f"If it is: remove the manifest of {want.name}, then run `qlop claim"
        f" {other.name} {guest.vmid}`. If it is not: `qlop not-ours {guest.vmid}`.",
    )
