"""``qlop restart NAME``: restart a guest that does not work."""

from typing import Annotated

import typer

from qlop.cli import fresh_manifests, options, order_options, terminal
from qlop.cli.order_options import OrderOptions
from qlop.cli.recovery import follow_order
from qlop.cli.terminal import CommandError
from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.orders.orders import RESTART_WITHIN, Restart

Name = Annotated[
    str, typer.Argument(help="A running guest, or a service for all its running guests.")
]
Reset = Annotated[
    bool,
    typer.Option(
        "--reset",
        help="Reset the VM without a shutdown. Data that it has not written yet is lost.",
    ),
]


def restart(
    name: Name,
    *,
    reset: Reset = False,
    wait: follow_order.Wait = None,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Restart a guest: shut it down and start it again.

    The guests of a service restart in turn, so that no more than its `maxUnavailable` are down at
    once. The order is valid for one restart, and expires after ten minutes for each guest.

    If a change of the manifest only waits for a reboot, the restart applies that change, unless
    you have refused it. The restart also applies all changes that are pending in PVE.

    The daemon carries out `--reset` within two minutes or never, also for a suspended VM.

    If a guest is off because it waits for a service in `dependsOn`, this command starts it anyway.
    """
    if not reset:
        fresh_manifests.refresh(options.socket_of(given.config, given.overrides))
    state = order_options.read_state(given)
    name = state.one_guest(name) if reset else state.name_of(name)
    if reset and name not in state.waiting:
        stored = order_options.request("reset", {"name": name}, given)
        if stored is not None:
            return follow_order.follow(stored, given, wait=wait, as_json=as_json)
    named = [name] if name in state.guests else state.guests_of(name)
    running = {one: state.running[one] for one in named if one in state.running}
    waiting = {guest: state.waiting[guest] for guest in named if guest in state.waiting}
    chosen = running or waiting
    if not chosen:
        raise CommandError(
            f"{name} is not a running guest that qlop manages",
            "`qlop status --all` lists all guests. qlop starts a managed guest by itself. If it"
            f" stays off, `qlop explain {name}` says why.",
        )
    if stopped := [one for one in named if one not in chosen]:
        terminal.show_note(f"Not running, so not restarted: {', '.join(stopped)}.")
    if not reset:
        for guest in sorted(running.keys() & state.with_restart):
            change = state.with_restart[guest]
            terminal.show_note(f"The restart of {guest} also applies a waiting change: {change}.")
    orders = [
        Restart(
            **order_options.head(given, default=RESTART_WITHIN * len(chosen)),
            service=ServiceName(service),
            index=index,
            name=GuestName(guest),
            vmid=VmId(vmid),
            reset=reset,
        )
        for guest, (service, index, vmid) in chosen.items()
    ]
    return follow_order.give(orders, given, wait=wait, as_json=as_json)
