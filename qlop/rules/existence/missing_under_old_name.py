"""Do not create an empty guest for a service that was renamed while its guest is missing."""

from collections.abc import Mapping, Sequence

from qlop.model.addresses import guest_addresses
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import GuestName
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.existence import last_seen


def creation_holds(
    builder: PlanBuilder, missing: Sequence[DesiredGuest]
) -> Mapping[GuestName, Held]:
    """Return the holds of new guests that look like a missing guest of a removed service."""
    holds = {}
    for want in missing:
        with builder.planning(want.name):
            if gone := lookalike(builder, want):
                holds[want.name] = _maybe_renamed(builder, want, gone.guest)
    return holds


def lookalike(builder: PlanBuilder, want: DesiredGuest) -> VanishedGuest | None:
    """Return the missing guest that ``want`` may be with a new name, None if there is none.

    A guest that was deleted after its removal from the manifests is not missing.
    """
    inputs, vanished = builder.inputs, last_seen.vanished(builder)
    if not want.has_data or want.replica in vanished:
        return None
    similar = []
    for (service, _), gone in sorted(vanished.items()):
        if service in inputs.desired.services or not gone.guest.has_run or gone.guest.is_removed:
            continue
        if _likeness(builder, want, gone.guest):
            similar.append(gone)
    if not similar or builder.lookalikes.of(want, generation=0):
        return None

    # Guests that vanish together have the same time, so only the order for this replica counts.
    # The answer of a person stays valid after the end of the order.
    order = inputs.orders.recreations.get(want.replica)
    if order is not None and any(gone.since == order.missing_since for gone in similar):
        return None
    return similar[0]


def _likeness(builder: PlanBuilder, want: DesiredGuest, guest: KnownGuest) -> str:
    """Return what a manifest and a missing guest have in common, empty text if nothing."""
    assert guest.replica is not None, "only managed guests vanish"
    history = builder.inputs.history
    if want.kind is not guest.kind:
        return ""
    if want.vmid == guest.vmid:
        return "VMID"
    if {*guest.claims} & {*guest_addresses.desired_addresses(want)}:
        return "address"
    if guest.name in {want.options.get("name"), want.options.get("hostname")}:
        return "name in PVE"
    known = (guest, history.reservations.get(guest.replica), history.changes.get(guest.replica))
    revision = builder.inputs.desired.services[want.service].fingerprint
    is_same = bool(revision) and any(
        one is not None and one.fingerprint == revision for one in known
    )
    return "configuration" if is_same and guest.replica[1] == want.index else ""


def _maybe_renamed(builder: PlanBuilder, want: DesiredGuest, guest: KnownGuest) -> Held:
    assert guest.replica is not None, "only managed guests vanish"
    return Held(
        reason=Hold.MISSING,
        message=f"Not created: it may be the missing guest {guest.name} ({guest.vmid}) with a new"
        f" name. {guest.name} was removed from the manifests, and {want.name} has the same"
        f" {_likeness(builder, want, guest)}.",
        remedy=f"If it was renamed: `qlop rename {guest.replica[0]} {want.service}`, then"
        f" `qlop restore {want.name}`. To build an empty guest instead: `qlop recreate"
        f" {want.name}`.",
    )
