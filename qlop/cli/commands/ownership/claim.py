"""``qlop claim`` and ``qlop not-ours``: say which existing guest is which."""

from collections.abc import Callable, Sequence
from datetime import timedelta
from functools import partial
from typing import Annotated

import typer

from qlop.cli import arguments, options, order_options, read_cluster
from qlop.cli.commands.ownership import adopt
from qlop.cli.order_options import OrderOptions
from qlop.cli.recovery import other_vmid
from qlop.cli.terminal import CommandError
from qlop.guests.adoption import claim as claims
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.new_vmid import references
from qlop.guests.ownership import ownership
from qlop.guests.preconditions import suspend
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.ids import GuestName, VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders import NO_END, Claim, Head, NotOurs, Order, Release
from qlop.model.reading import Known

CLAIMED_FOR = timedelta(days=1)
"""The owner mark may have to wait for a backup that locks the guest, or for an offline node."""

Name = Annotated[
    str, typer.Argument(help="The name of the guest in the manifests (web-2), or its service.")
]
Vmid = Annotated[int, typer.Argument(help="The VMID of the existing guest.")]
Vmids = Annotated[
    list[int] | None, typer.Argument(help="VMIDs of guests that qlop must not manage.")
]
OtherCluster = Annotated[
    str | None,
    typer.Option(
        "--cluster", metavar="NAME", help="All guests of a cluster that another qlop manages."
    ),
]


def claim(name: Name, vmid: Vmid, *, given: OrderOptions) -> int:
    """Tell qlop that an existing guest is the one that it reports as missing.

    Use this command, for example, after you have deleted the guest and restored its backup in PVE
    under another VMID. qlop only writes its owner mark into the notes of the guest. If the guest
    differs from its manifest, qlop then changes it with the usual approvals.
    """
    settings = options.settings_of(given.config, given.overrides)
    seen, cache = read_cluster.read(settings, references.QUESTIONS)
    source, _ = read_cluster.complete(seen, cache)
    name = arguments.guest_in(seen, name)
    builder = PlanBuilder(source)
    want = source.desired.guests.get(GuestName(name))
    if want is None:
        without_guest = [
            guest.name
            for guest in source.desired.guests.values()
            if guest.replica not in builder.ownership.owned
        ]
        listed = ", ".join(without_guest) or "none"
        raise CommandError(
            f"the manifests have no guest {name}", f"manifests without a guest: {listed}"
        )
    guest = source.observed.guests.get(VmId(vmid))
    if guest is None:
        raise CommandError(f"guest {vmid} does not exist")
    if problem := why_not(builder, want, guest):
        raise CommandError(problem)
    other_vmid.show(source, want, guest.vmid)
    order = Claim(
        **order_options.head(given, default=CLAIMED_FOR),
        vmid=guest.vmid,
        hardware_id=hardware_id_of(guest),
        service=want.service,
        index=want.index,
        name=want.name,
    )
    ends = suspend.revocations(
        builder.orders, want, order_options.head(given, default=CLAIMED_FOR)
    )
    order_options.give([order, *ends], given, as_json=False)
    verb = ("claiming", "claimed")
    waiting = adopt.await_marks(settings, {guest.vmid: want.name}, order, cache, verb)
    return options.HELD if waiting else options.CONVERGED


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


def not_ours(
    vmids: Vmids = None,
    *,
    cluster: OtherCluster = None,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Tell qlop that existing guests are not the missing guests of the manifests.

    The order never expires. It applies only to exactly these guests, which qlop recognizes by
    their VMID and hardware id. If one of these guests was removed from the manifests, qlop stops
    managing that guest.
    """
    if not vmids and not cluster:
        raise typer.BadParameter("name the guests by VMID, or use --cluster")
    source, _ = read_cluster.read_complete(options.settings_of(given.config, given.overrides))
    builder = PlanBuilder(source)
    chosen = [VmId(vmid) for vmid in vmids or ()]
    if cluster:
        chosen += [
            vmid
            for vmid, guest in sorted(source.observed.guests.items())
            if (mark := genuine_mark(guest)) is not None and mark.cluster == cluster
        ]
        if not chosen:
            raise CommandError(f"no guest has an owner mark of cluster {cluster}")
    problems = [problem for vmid in chosen if (problem := why_managed(builder, vmid))]
    if problems:
        raise CommandError("; ".join(problems), "nothing was changed")
    new_head = partial(order_options.head, given, default=CLAIMED_FOR)
    orders = [order for vmid in chosen for order in not_ours_orders(builder, vmid, new_head)]
    return order_options.give(orders, given, as_json=as_json)


def why_managed(builder: PlanBuilder, vmid: VmId) -> str:
    """Return why a guest can't be excluded from qlop, empty if it can."""
    guest = builder.source.observed.guests.get(vmid)
    if guest is None:
        return f"guest {vmid} does not exist"
    if not isinstance(guest.config, Known):
        return f"the configuration of guest {vmid} can't be read: is {guest.node} online?"
    replica = ownership.replicas(builder.ownership).get(vmid)
    for want in builder.source.desired.guests.values():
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
    head: Head = {**new_head(), "until": NO_END}
    hardware_id = hardware_id_of(builder.source.observed.guests[vmid])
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
