"""Decide whether a person may say that a guest is, or is not, one of the manifests."""

from collections.abc import Callable, Iterable, Sequence
from datetime import timedelta

from qlop.cycle.command_rules import missing
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.owner_mark import OwnerMark, signed_description
from qlop.model.ids import GuestName, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Claim, Head, NotOurs, Order, Release
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.rules.adoption import claim as claims
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import config_of

CLAIMED_FOR = timedelta(days=1)
"""The owner mark may have to wait for a backup that locks the guest, or for an offline node."""


def claimed(inputs: PlanInput, name: str, vmid: int) -> tuple[DesiredGuest, ObservedGuest]:
    """Return the manifest and the existing guest that a person says are the same.

    Raises:
        CommandError: if they can't be.
    """
    builder = PlanBuilder(inputs)
    want = inputs.desired.guests.get(GuestName(name))
    if want is None:
        without_guest = [
            guest.name
            for guest in inputs.desired.guests.values()
            if guest.replica not in builder.ownership.owned
        ]
        listed = ", ".join(without_guest) or "none"
        raise CommandError(
            f"the manifests have no guest {name}", f"manifests without a guest: {listed}"
        )
    guest = inputs.observed.guests.get(VmId(vmid))
    if guest is None:
        raise CommandError(f"guest {vmid} does not exist")
    if problem := why_not(builder, want, guest):
        raise CommandError(problem)
    refuse_second_copy(builder, want, guest)
    return want, guest


def refuse_second_copy(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> None:
    """Refuse a guest that qlop would start while another copy may serve the users."""
    if guest.power is Power.RUNNING or want.power is not Power.RUNNING:
        return
    for match in builder.lookalikes.of(want):
        other = match.guest
        if other.vmid == guest.vmid or other.power is Power.STOPPED:
            continue
        raise CommandError(
            f"guest {other.vmid} may be {want.name} too, and is not shut down."
            f" qlop would start guest {guest.vmid} beside it.",
            f"If guest {other.vmid} is a copy, claim that one, or shut it down first."
            f" If it is another guest, first start guest {guest.vmid} in PVE,"
            f" or run `qlop not-ours {other.vmid}`.",
        )


def claim_orders(
    inputs: PlanInput, want: DesiredGuest, guest: ObservedGuest, new_head: Callable[[], Head]
) -> list[Order]:
    """Return the claim of a guest that is ``claimed``, and then the orders that go with it."""
    order = Claim(
        **new_head(),
        vmid=guest.vmid,
        hardware_id=hardware_id_of(guest),
        service=want.service,
        index=want.index,
        name=want.name,
    )
    return [order, *missing.revocations(inputs, want, new_head())]


def mark_line(inputs: PlanInput, want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return the owner mark that a claim writes into the notes."""
    mark = claims.mark_for(PlanBuilder(inputs), want.replica, guest, config_of(guest))
    return signed_description("", mark).strip().splitlines()[-1]


def why_not(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> str:
    """Return why ``guest`` can't be ``want``, empty if it can."""
    owned = builder.ownership.owned.get(want.replica)
    if owned is not None:
        return f"{want.name} already has a guest: {owned.vmid} on {owned.node}"
    if guest.kind is not want.kind:
        kind, wanted_kind = guest.kind.name.lower(), want.kind.name.lower()
        return f"guest {guest.vmid} is a {kind}, but {want.name} is a {wanted_kind}"
    if not isinstance(guest.config, Known):
        return f"the configuration of guest {guest.vmid} can't be read: is {guest.node} online?"
    if not guest.config.value.hardware_id:
        return f"guest {guest.vmid} has no SMBIOS UUID: give it one in PVE (Options) first"
    reason = claims.refusal(builder, want, guest)
    return f"guest {guest.vmid} can't be {want.name}: {reason}" if reason else ""


def exclusions(
    inputs: PlanInput, vmids: Iterable[int], cluster: str | None, new_head: Callable[[], Head]
) -> list[Order]:
    """Return the orders that exclude these guests, and those of another cluster.

    Raises:
        CommandError: if one of them can't be excluded.
    """
    builder = PlanBuilder(inputs)
    chosen = [VmId(vmid) for vmid in vmids]
    if cluster:
        chosen += [
            vmid
            for vmid, guest in sorted(inputs.observed.guests.items())
            if (mark := genuine_mark(guest)) is not None and mark.cluster == cluster
        ]
        if not chosen:
            raise CommandError(f"no guest has an owner mark of cluster {cluster}")
    problems = [problem for vmid in chosen if (problem := why_managed(builder, vmid))]
    if problems:
        raise CommandError("; ".join(problems), "nothing was changed")
    return [order for vmid in chosen for order in not_ours_orders(builder, vmid, new_head)]


def why_managed(builder: PlanBuilder, vmid: VmId) -> str:
    """Return why a guest can't be excluded from qlop, empty if it can."""
    guest = builder.inputs.observed.guests.get(vmid)
    if guest is None:
        return f"guest {vmid} does not exist"
    if not isinstance(guest.config, Known):
        return f"the configuration of guest {vmid} can't be read: is {guest.node} online?"
    replica = ownership.replicas(builder.ownership).get(vmid)
    for want in builder.inputs.desired.guests.values():
        if want.replica == replica:
            return f"guest {vmid} is {want.name}, which is in the manifests"
    return ""


def not_ours_orders(
    builder: PlanBuilder, vmid: VmId, new_head: Callable[[], Head]
) -> Sequence[Order]:
    """Return the orders that exclude a guest from qlop.

    ``new_head`` returns the common fields of one more order.
    """
    replica = ownership.replicas(builder.ownership).get(vmid)
    orders: list[Order] = []
    if replica is not None:
        orders.append(Release(**new_head(), vmid=vmid, service=replica[0], index=replica[1]))
    head: Head = {**new_head(), "until": None}
    hardware_id = hardware_id_of(builder.inputs.observed.guests[vmid])
    return [*orders, NotOurs(**head, vmid=vmid, hardware_id=hardware_id)]


def hardware_id_of(guest: ObservedGuest) -> str:
    """Return the hardware id of a guest whose configuration was read."""
    assert isinstance(guest.config, Known), "callers refuse guests without a configuration"
    return guest.config.value.hardware_id


def genuine_mark(guest: ObservedGuest) -> OwnerMark | None:
    """Return the owner mark of a guest, None if it was copied from another guest."""
    have = guest.config.value if isinstance(guest.config, Known) else None
    if have is None or have.mark is None:
        return None
    is_own = (have.mark.vmid, have.mark.hardware_id) == (guest.vmid, have.hardware_id)
    return have.mark if is_own else None
