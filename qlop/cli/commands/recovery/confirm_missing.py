"""``qlop confirm-missing``: confirm the list of guests that do not exist.

With a new journal, or one from a backup, qlop can't know whether a missing guest was deleted or
never existed. A person can.
"""

from datetime import timedelta
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import options, order_options
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import journal_record
from qlop.cycle.command_rules import missing_list
from qlop.cycle.controller.cycle import CycleResult
from qlop.model.orders.orders import ConfirmMissing
from qlop.model.plan.questions import Questions
from qlop.prediction.preview import problem_of

CONFIRMED_FOR = timedelta(hours=1)
"""How long the daemon may take to read the order. The journal then keeps it permanently."""

WORD = "confirmed"


IgnoresUnreadable = Annotated[
    bool,
    typer.Option(
        "--ignore-unreadable",
        help="Also create guests that may have a backup which can't be read.",
    ),
]


def confirm_missing(
    *,
    ignores_unreadable: IgnoresUnreadable = False,
    yes: options.Yes = False,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Show the guests that do not exist, and confirm the list.

    You need this command once after qlop was reinstalled or restored from a backup, because qlop
    then can't tell a new guest from a lost one. After your confirmation, qlop creates the guests
    that have no backup. Guests that have a backup stay missing until you restore them or run `qlop
    recreate`.
    """
    result = _read(options.settings_of(given.config, given.overrides))
    assert result.inputs is not None, "_check has checked that the cluster was read"
    inputs, status = result.inputs, result.status
    created = [*missing_list.unconfirmed(inputs, status)]
    if not created and not missing_list.has_gap(inputs, status):
        terminal.say("Nothing to confirm: the journal is complete.")
        return options.CONVERGED
    missing_list.check(inputs, created, ignores=ignores_unreadable)
    terminal.show_on_stderr(
        missing_list.list_lines(inputs, status, created, ignores=ignores_unreadable)
    )
    if not yes and not terminal.is_confirmed(
        WORD, f"Type {WORD} if the list is correct", flag="--yes"
    ):
        raise CommandError("Nothing was confirmed.")
    replicas = missing_list.agreed(inputs, created, ignores=ignores_unreadable)
    order = ConfirmMissing(
        **order_options.head(given, default=CONFIRMED_FOR),
        replicas=replicas,
        names=frozenset(want.name for want in created if want.replica in replicas),
        ignores_unreadable=ignores_unreadable or None,
    )
    return order_options.give([order], given, as_json=as_json)


def _read(settings: Settings) -> CycleResult:
    """Return the state of the cluster. A confirmation counts only for a gap that is recorded."""
    result = read_cluster.read_more(settings, _check, _questions)
    if not (result.plan and result.plan.seen and result.plan.seen.gap):
        return result
    terminal.show_note("qlop first records that its journal is incomplete.")
    journal_record.wait(settings, lambda history: bool(history.gap))
    result = read_cluster.read_more(settings, _check, _questions)
    if result.inputs is None or not result.inputs.history.gap:
        raise CommandError(
            "qlop has not recorded in time that its journal is incomplete. Nothing was confirmed.",
            "Run this command again. If the service qlop runs on this machine, first restart it"
            " with `systemctl restart qlop`, so that it checks its journal.",
        )
    return result


def _check(result: CycleResult) -> None:
    if problem := problem_of(result):
        raise CommandError(f"the list is not available now: {problem}")


def _questions(result: CycleResult) -> Questions:
    assert result.inputs is not None, "_check has checked that the cluster was read"
    is_needed = any(missing_list.unconfirmed(result.inputs, result.status))
    return Questions(vmid_uses=is_needed, archived=is_needed)
