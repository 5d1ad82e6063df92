"""Decide which guests ``qlop adopt`` and ``qlop release`` mean."""

from collections.abc import Collection, Iterable, Sequence
from datetime import timedelta

from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.messages.command_error import CommandError
from qlop.model.observed.state import Observed
from qlop.model.orders.active_orders import in_force
from qlop.model.orders.orders import Adopt, Head
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.preview import AdoptionPreview
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership import ownership
from qlop.rules.ownership.renames import Renames

ORDERED_FOR = timedelta(hours=1)
"""If a guest's node is offline for longer, the order has to be given again."""


@value_class
class ManagedGuest:
    """A managed guest, and the replica that it is."""

    name: GuestName
    service: ServiceName
    index: int
    vmid: VmId
    has_other_vmid: bool
    """Its manifest does not have this VMID. After a release qlop would create a new guest."""


def choose[Guest: (ManagedGuest, AdoptionPreview)](
    guests: Iterable[Guest], names: Sequence[str]
) -> tuple[list[Guest], list[str]]:
    """Return the guests that ``names`` select, and unknown names. No names select all guests.

    A name is that of a guest or of its service, or a VMID.
    """
    chosen: list[Guest] = []
    known: set[str] = set()
    for guest in guests:
        own_names = {guest.name, guest.service, str(guest.vmid)}
        known |= own_names
        if not names or own_names & {*names}:
            chosen.append(guest)
    return chosen, [name for name in names if name not in known]


def order_for(preview: AdoptionPreview, head: Head) -> Adopt:
    """Return the order that adopts a guest."""
    return Adopt(
        **head, vmid=preview.vmid, service=preview.service, index=preview.index, name=preview.name
    )


def managed_guests(inputs: PlanInput) -> list[ManagedGuest]:
    """Return the managed guests."""
    renames = Renames(in_force(inputs.orders, inputs.now).renames)
    found = ownership.identify(
        inputs.desired.cluster.name, inputs.observed, inputs.history, renames
    )
    wanted = {want.replica: want for want in inputs.desired.guests.values()}
    managed = []
    for (service, index), guest in sorted(found.owned.items()):
        want = wanted.get((service, index))
        managed.append(
            ManagedGuest(
                name=GuestName(f"{service}-{index}") if want is None else want.name,
                service=service,
                index=index,
                vmid=guest.vmid,
                has_other_vmid=want is not None and want.vmid != guest.vmid,
            )
        )
    return managed


def vmids_named(name: str, observed: Observed) -> frozenset[VmId]:
    """Return the guest with this VMID, else the guests with this name in PVE."""
    guests = observed.guests.values()
    by_vmid = frozenset(one.vmid for one in guests if str(one.vmid) == name)
    return by_vmid or frozenset(one.vmid for one in guests if one.name.lower() == name.lower())


def without_manifest(
    inputs: PlanInput, rest: Sequence[str], previews: Collection[GuestName]
) -> dict[VmId, str]:
    """Return the unmanaged guests for the names that match none of ``previews``.

    Raises:
        CommandError: if a name means no such guest.
    """
    managed = PlanBuilder(inputs).replicas
    new = {
        vmid: name
        for name in rest
        if name not in inputs.desired.guests and name not in inputs.desired.services
        for vmid in vmids_named(name, inputs.observed) - managed.keys()
    }
    if unknown := [name for name in rest if name not in new.values()]:
        listed = ", ".join(previews) or "none"
        raise CommandError(
            f"nothing to adopt has the name {', '.join(unknown)}", f"to adopt: {listed}"
        )
    return new


def to_release(managed: Iterable[ManagedGuest], names: Sequence[str]) -> list[ManagedGuest]:
    """Return the guests with these names.

    Raises:
        CommandError: if a name is unknown, or qlop would create a guest again.
    """
    chosen, unknown = choose(managed, names)
    if unknown:
        raise CommandError(f"no managed guest has the name {', '.join(unknown)}")
    replaced = [f"{guest.name} ({guest.vmid})" for guest in chosen if guest.has_other_vmid]
    if replaced:
        raise CommandError(
            f"qlop would create a new guest in place of {', '.join(replaced)}, because the"
            " manifest does not have this vmid",
            "remove the manifest first, or add the vmid to it",
        )
    return chosen
