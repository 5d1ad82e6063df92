"""``qlop claim`` and ``qlop not-ours``: say which existing guest is which."""

from functools import partial
from typing import Annotated

import typer

from qlop.cli import arguments, options, order_options
from qlop.cli.commands.ownership import adopt
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cycle.command_rules import claiming, new_identity
from qlop.cycle.command_rules.claiming import CLAIMED_FOR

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
    seen, cache = read_cluster.read(settings, new_identity.QUESTIONS, names=[name, str(vmid)])
    inputs, _ = read_cluster.complete(seen, cache)
    name = arguments.guest_in(seen, name)
    want, guest = claiming.claimed(inputs, name, vmid)
    terminal.show_on_stderr(new_identity.other_vmid(inputs, want, guest.vmid))
    new_head = partial(order_options.head, given, default=CLAIMED_FOR)
    orders = claiming.claim_orders(inputs, want, guest, new_head)
    order_options.give(orders, given, as_json=False)
    verb = ("claiming", "claimed")
    waiting = adopt.await_marks(settings, {guest.vmid: want.name}, orders[0], cache, verb)
    return options.HELD if waiting else options.CONVERGED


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
    inputs, _ = read_cluster.read_complete(options.settings_of(given.config, given.overrides))
    new_head = partial(order_options.head, given, default=CLAIMED_FOR)
    orders = claiming.exclusions(inputs, vmids or (), cluster, new_head)
    return order_options.give(orders, given, as_json=as_json)
