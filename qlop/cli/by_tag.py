"""The option ``--tag``: choose guests by their tags in PVE, and name them before a command acts."""

from collections.abc import Callable, Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli import options
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.text.line import line

if TYPE_CHECKING:  # The rows are slow to import, and most calls have no --tag.
    from qlop.cli.order_options import OrderOptions
    from qlop.cycle.command_rules.tag_choice import TagChoice
    from qlop.cycle.command_rules.tally import Tally
    from qlop.reporting.render.status.guest_rows import GuestRow


Tags = Annotated[
    list[str] | None,
    typer.Option(
        "--tag",
        metavar="TAG",
        help="The guests with this tag in PVE. Repeat it for the guests with any of several tags.",
        show_default=False,
    ),
]


def require_either(name: object, tags: Sequence[str] | None) -> None:
    """Check that a command has got either a name or tags.

    Raises:
        typer.BadParameter: if not. Both together could mean more guests, or fewer.
    """
    if (name is None) == (not tags):
        raise typer.BadParameter("give either NAME or --tag")


def all_guests(tags: Sequence[str], given: OrderOptions) -> TagChoice:
    """Return the guests with one of the tags, and name them on standard error.

    Raises:
        CommandError: if the tags of the guests are unknown, or no guest has one of them.
    """
    return _named(_choose(tags, given))


def managed_guests(
    tags: Sequence[str],
    given: OrderOptions,
    *,
    retired: Collection[str],
    with_health: bool = False,
) -> TagChoice:
    """Do the same for a command that changes guests. ``retired`` is ``State.orphans``."""
    from qlop.cycle.command_rules import tag_choice

    choice = _choose(tags, given, with_health=with_health)
    return _named(tag_choice.only_managed(choice, retired))


def _choose(tags: Sequence[str], given: OrderOptions, *, with_health: bool = False) -> TagChoice:
    from qlop.cli.own_reads.read_table import read_table
    from qlop.cycle.command_rules import tag_choice

    table = read_table(given.config, given.overrides, with_figures=False, with_health=with_health)
    return tag_choice.choose(table, tags)


def _named(choice: TagChoice) -> TagChoice:
    terminal.show_on_stderr(map(line, choice.named()))
    return choice


def for_each[Made](
    choice: TagChoice, act: Callable[[GuestRow], Iterable[Made]]
) -> tuple[list[Made], Tally]:
    """Return the orders that ``act`` makes for all guests, and the result for each guest so far.

    A guest that is refused does not stop the others. Its error is shown.
    """
    from qlop.cycle.command_rules.tally import Result, Tally

    tally = Tally(guest.subject for guest in (*choice.guests, *choice.unknown))
    orders: list[Made] = []
    refusals: list[tuple[GuestRow, CommandError]] = []
    for guest in choice.guests:
        try:
            made = list(act(guest))
        except CommandError as error:
            refusals.append((guest, error))
            tally.record([guest.subject], Result.REFUSED)
        else:
            orders.extend(made)
            tally.record([guest.subject], Result.NOT_REACHED if made else Result.DONE)
    _show_refusals(refusals)
    return orders, tally


def _show_refusals(refusals: Sequence[tuple[GuestRow, CommandError]]) -> None:
    """Show each error once with its guests, and each remedy once below its errors."""
    from qlop.cycle.command_rules.tag_choice import labels_of

    by_remedy: dict[str, dict[str, list[GuestRow]]] = {}
    for guest, error in refusals:
        by_remedy.setdefault(error.remedy, {}).setdefault(str(error), []).append(guest)
    for remedy, errors in by_remedy.items():
        *others, last = (f"{labels_of(guests)}: {text}" for text, guests in errors.items())
        for text in others:
            terminal.show_error(text)
        terminal.show_error(last, remedy)


def exit_code(code: int, *, is_whole: bool) -> int:
    """Return the exit code of a command that may have missed a guest."""
    if not is_whole and code in {options.CONVERGED, options.HELD}:
        return options.ERROR
    return code
