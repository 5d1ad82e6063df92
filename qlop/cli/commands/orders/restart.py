"""``qlop restart NAME``: restart a guest that does not work."""

from typing import Annotated

import typer

from qlop.cli.support import options, order_options
from qlop.cli.support.order_options import OrderOptions
from qlop.cli.support.terminal import CommandError
from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.order_head import RESTART_WITHIN
from qlop.model.orders import Restart

Name = Annotated[str, typer.Argument(help="A running guest.")]
Reset = Annotated[
    bool,
    typer.Option(
        "--reset",
        help="Reset the VM without a shutdown. Data that it has not written yet is lost.",
    ),
]


def restart(
    name: Name, *, reset: Reset = False, given: OrderOptions, as_json: options.Json = False
) -> int:
    """Restart a guest: shut it down and start it again.

    The order is valid for one restart, within ten minutes.
    """
    state = order_options.read_state(given)
    name, running = state.name_of(name), state.running
    if name not in running:
        raise CommandError(
            f"{name} is not a running guest that qlop manages",
            "`qlop status` lists all guests. A stopped guest is started by itself, unless its"
            " manifest says power: stopped.",
        )
    service, index, vmid = running[name]
    order = Restart(
        **order_options.head(given, default=RESTART_WITHIN),
        service=ServiceName(service),
        index=index,
        name=GuestName(name),
        vmid=VmId(vmid),
        reset=reset,
    )
    return order_options.give([order], given, as_json=as_json)
