"""``qlop recreate NAME``: create an empty guest in place of a missing one."""

from datetime import timedelta
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import arguments, options, order_options
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import follow_order, journal_record
from qlop.cycle.command_rules import new_identity
from qlop.cycle.command_rules.missing import disappearance, loss_by_recreation, missing_guests
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import GuestName
from qlop.model.orders.orders import Recreate, Restore
from qlop.model.text.line import Span, Tone, line
from qlop.model.verdict import Held, held_in
from qlop.prediction.preview import problem_of
from qlop.recovery import restore_orders

ORDERED_FOR = timedelta(hours=1)
"""If the creation fails for that long (no memory, no template), it needs a new order."""

Name = Annotated[
    str, typer.Argument(help="A guest that `qlop status` shows as missing, or its service.")
]
IgnoresUnreadable = Annotated[
    bool,
    typer.Option(
        "--ignore-unreadable",
        help="Continue although a backup storage does not answer. That storage may have"
        " backups of a deleted guest with the same VMID, and the retention rules of the new"
        " guest may then delete those backups.",
    ),
]


def recreate(
    name: Name,
    *,
    ignores_unreadable: IgnoresUnreadable = False,
    yes: options.Yes = False,
    wait: follow_order.Wait = True,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Create a new, empty guest in place of a missing one.

    If you need the data of the guest, use `qlop restore` instead. The order is valid for one
    creation, within an hour.
    """
    settings = options.settings_of(given.config, given.overrides)
    result, want, held = _read(settings, name)
    name = want.name
    if result.inputs is not None and disappearance(result.inputs, want) is None:
        terminal.show_note(f"{name} is missing. qlop first records that in its journal.")
        journal_record.wait(settings, lambda history: want.replica in history.vanished)
        result, want, held = _read(settings, name)
    assert result.inputs is not None, "_read has checked that the cluster was read"
    vanished = disappearance(result.inputs, want)
    if vanished is None:
        raise CommandError(
            f"the journal has not recorded the disappearance of {name} yet",
            "see whether the daemon works: `qlop status`. Restart it, and try again",
        )
    loss = loss_by_recreation(result.inputs, want, vanished)
    terminal.show_on_stderr([line(held.message), line(held.remedy)])
    terminal.show_on_stderr(new_identity.vmid_of_new_guest(result.inputs, want))
    terminal.show_on_stderr([line(Span(loss.warning, Tone.WARN))])
    if not (yes) and not terminal.is_confirmed(
        name, f"Type {name} to {loss.question}", flag="--yes"
    ):
        raise CommandError("Nothing was changed.")
    order = Recreate(
        **order_options.head(given, end, default=ORDERED_FOR),
        service=want.service,
        index=want.index,
        missing_since=vanished.since,
        empty=loss.empty,
        ignores_unreadable=ignores_unreadable or None,
    )
    return follow_order.give([order], given, wait=wait, as_json=as_json)


def _read(settings: Settings, typed: str) -> tuple[CycleResult, DesiredGuest, Held]:
    """Return the cluster, a missing guest, and its hold. That may be the hold of an earlier order."""
    result, _ = read_cluster.read(settings, new_identity.QUESTIONS, names=[typed])
    if problem := problem_of(result):
        raise CommandError(
            f"{typed} can't be recreated now: {problem}",
            "qlop must read the whole cluster, with a quorum, to be sure that the"
            " guest is missing",
        )
    assert result.inputs is not None, "problem_of has checked that the cluster was read"
    name, missing = GuestName(arguments.guest_in(result, typed)), missing_guests(result.status)
    for order in result.status.orders:
        if isinstance(order, Restore) and order.name == name and order.replaces is None:
            raise CommandError(
                f"{order.by} has ordered to restore {name}.",
                f"give up the restore first: `qlop revoke {order.id}`",
            )
    held, subject = missing.get(name), result.status.guest_named(name)
    if held is None and subject is not None and restore_orders.is_missing(result, name):
        held = held_in(subject.verdict)
    if held is None:
        listed = ", ".join(sorted(missing)) or "none"
        raise CommandError(f"{name} is not a missing guest", f"missing guests: {listed}")
    return result, result.inputs.desired.guests[name], held
