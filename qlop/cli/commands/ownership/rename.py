"""``qlop rename`` and ``qlop rename-cluster``: keep guests after a change of names."""

from datetime import datetime
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import options, order_options
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.ownership import run_adoption
from qlop.cli.ownership.run_adoption import MarkOrder
from qlop.cli.printing import terminal
from qlop.cycle.command_rules import renaming
from qlop.cycle.command_rules.claiming import CLAIMED_FOR
from qlop.cycle.command_rules.renaming import HardwareIds
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.observer.observer import ObserverCache
from qlop.model.history.records import OURS
from qlop.model.ids import ServiceName, VmId
from qlop.model.orders.orders import Head
from qlop.model.text.line import Span, Tone, line
from qlop.model.units import counted

Old = Annotated[str, typer.Argument(help="The old name.")]
New = Annotated[str, typer.Argument(help="The new name, as in the manifests.")]


def rename(old: Old, new: New, *, given: OrderOptions) -> int:
    """Keep the guests of a service that was renamed in the manifests.

    Rename the service in its manifest first. The guests keep running, and keep their orders,
    history, backups, firewall rules and routes. If qlop can't update the owner mark in the notes
    of a guest now, it does so later.
    """
    settings = options.settings_of(given.config, given.overrides)
    inputs, cache = read_cluster.read_complete(settings, names=[old, new])
    head = _endless_head(given)
    work = renaming.of_service(inputs, ServiceName(old), ServiceName(new), head)
    if work.order is not None:
        order_options.give([work.order], given, as_json=False)
    for vmid in sorted(work.missing):
        text = f"guest {vmid} is missing, and now belongs to {new}: see `qlop explain {new}`"
        terminal.show_on_stderr([line(Span("note: ", Tone.WARN), text)])
    for vmid, text in sorted(work.suspended.items()):
        later = f"the owner mark of guest {vmid} is written later. {text}"
        terminal.show_on_stderr([line(Span("note: ", Tone.WARN), later)])
    for want in inputs.desired.guests.values():
        if want.service == new and want.options.get("name", want.options.get("hostname")) == old:
            text = (
                f"{want.name} is still called {old} in PVE. To change that, write guestName:"
                f" {want.name} in its manifest. The host name may then change at the next start."
            )
            terminal.show_on_stderr([line(Span("note: ", Tone.WARN), text)])
    code = (
        _write_marks(settings, work.guests, head["at"], cache)
        if work.guests
        else options.CONVERGED
    )
    return options.HELD if work.suspended else code


def rename_cluster(old: Old, new: New, *, given: OrderOptions) -> int:
    """Keep all guests after the cluster was renamed in the manifests.

    Write the new name into the Cluster manifest first. The guests keep running. Only their owner
    marks are changed. Never use this command for guests that another qlop manages.
    """
    settings = options.settings_of(given.config, given.overrides)
    inputs, cache = read_cluster.read_complete(settings)
    head = _endless_head(given)
    work = renaming.of_cluster(inputs, old, new, head)
    if work.order is not None:
        order_options.give([work.order], given, as_json=False)
    return _write_marks(settings, work.guests, head["at"], cache)


def _endless_head(given: OrderOptions) -> Head:
    return {**order_options.head(given, default=CLAIMED_FOR), "until": None}


def _write_marks(
    settings: Settings, guests: HardwareIds, at: datetime, cache: ObserverCache
) -> int:
    """Have the owner marks of these guests rewritten, and print which have to wait."""
    vmids = frozenset(guests)

    def done_or_held(result: CycleResult) -> frozenset[VmId]:
        return vmids - {
            vmid for vmid, reason in renaming.waiting(result.inputs, guests).items() if not reason
        }

    order = MarkOrder(vmids=vmids, owner=OURS, at=at, done=done_or_held, cache=cache)
    last = run_adoption.run(settings, order, "renaming guests").last
    later = renaming.waiting(last.inputs, guests) if last is not None else {}
    lines = [line(Span("renamed: ", Tone.GOOD), counted(len(guests) - len(later), "guest"))]
    lines += [
        line(Span("later: ", Tone.WARN), reason or f"guest {vmid}: see `qlop status`")
        for vmid, reason in sorted(later.items())
    ]
    terminal.show_on_stderr(lines)
    return options.HELD if later else options.CONVERGED
