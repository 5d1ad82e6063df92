"""Choose the backup that a restore takes."""

from collections.abc import Callable
from datetime import UTC, datetime
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import arguments
from qlop.cli.client import daemon_cycle
from qlop.cli.printing import terminal
from qlop.model.desired.state import DesiredGuest
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedBackup
from qlop.model.plan.questions import NONE
from qlop.model.status.cycle_result import CycleResult
from qlop.model.text.duration import age_text
from qlop.model.text.line import Span, Tone, line
from qlop.model.times.local_time import utc_text
from qlop.recovery import guest_in_use, restore_orders
from qlop.recovery.restore_orders import Ignored

# Find the backup of a guest that a person means, and show its age.

At = Annotated[
    str | None,
    typer.Option(
        "--at",
        metavar="TIME",
        help=f"Use the newest backup from this time or before: {arguments.HELP} You can"
        " also write 'yesterday 14:00'. The words yesterday and today alone mean the end of"
        " that day. Without this option, qlop uses the newest backup.",
    ),
]


def read(
    settings: Settings,
    guest: GuestName,
    at: str | None,
    ignores: Ignored = Ignored.STORAGES,
    *,
    is_swap: bool = False,
    only: str = "",
    view: Callable[[CycleResult], CycleResult] = lambda seen: seen,
) -> tuple[CycleResult, ObservedBackup]:
    """Return the state of the cluster, and the newest backup of a guest from ``at`` or before.

    A repeated swap keeps its backup. A newer one has the data that the person wants to be rid of.
    The backup is chosen in the ``view`` of the cluster.

    Raises:
        CommandError: if there is none, or the cluster could not be read.
        typer.BadParameter: if ``at`` is not a time.
    """
    from qlop.cli.own_reads import read_cluster
    from qlop.cli.recovery import journal_record
    from qlop.cycle.command_rules import new_identity

    until = None if at is None else arguments.parse_time("--at", at)
    more = new_identity.QUESTIONS if is_swap else NONE

    def read_backups() -> CycleResult:
        return read_cluster.read_more(
            settings,
            lambda seen: check(seen, guest),
            lambda seen: restore_orders.backup_question(view(seen), guest, until, only).joined(
                more
            ),
            names=[guest],
        )

    seen = read_backups()
    assert seen.inputs is not None, "the cluster was read"
    replica = restore_orders.wanted_guest(seen, guest).replica
    if replica not in seen.inputs.history.vanished and restore_orders.is_missing(seen, guest):
        terminal.show_note(f"{guest} is missing. qlop first records that in its journal.")
        journal_record.wait(settings, lambda history: replica in history.vanished)
        seen = read_backups()
    if is_swap and at is None and (until := restore_orders.ordered_time(seen, guest)):
        terminal.show_note(
            f"A restore of {guest} with --swap is ordered already, and its backup stays. For the"
            " newest one, add `--at today`."
        )
        seen = read_backups()
    chosen = restore_orders.choose(
        view(seen), restore_orders.wanted_guest(seen, guest), until, ignores=ignores, only=only
    )
    _show(seen, chosen.backup)
    terminal.show_on_stderr([line(Span(text, Tone.WARN)) for text in chosen.warnings])
    return seen, chosen.backup


def guests_called(settings: Settings, name: str) -> tuple[CycleResult, list[DesiredGuest]]:
    """Return the state of the cluster, and the guest ``name`` or all guests of this service.

    Raises:
        CommandError: if no manifest has this name, or the cluster could not be read.
    """
    from qlop.cli.own_reads import read_cluster

    seen = daemon_cycle.take(settings, name) or read_cluster.read(settings)[0]
    guest_in_use.check_cluster(seen, name)
    return seen, guests_in(seen, name)


def guests_in(seen: CycleResult, typed: str) -> list[DesiredGuest]:
    """Return the guest that a person names, or all guests of this service.

    Raises:
        CommandError: if no manifest has this name.
    """
    assert seen.inputs is not None, "the cluster was read"
    name, desired = arguments.found_in(seen, typed).name, seen.inputs.desired
    guests = [want for want in desired.guests.values() if want.service == name]
    if name in desired.guests or not guests:
        return [restore_orders.wanted_guest(seen, GuestName(name))]
    return guests


def check(seen: CycleResult, guest: GuestName) -> None:
    """Check that the cluster was read, and that a manifest has the guest.

    Raises:
        CommandError: if not.
    """
    guest_in_use.check_cluster(seen, guest)
    restore_orders.wanted_guest(seen, guest)


def _show(seen: CycleResult, backup: ObservedBackup) -> None:
    """Show the age of a backup."""
    age = age_text(datetime.now(UTC) + seen.status.cluster_ahead - backup.taken_at)
    lines = [line(f"Backup: {utc_text(backup.taken_at)} ({age} old), {backup.volume}")]
    terminal.show_on_stderr(lines)
