"""``qlop guests``: one row for each guest of the cluster."""

import shutil
import sys
from collections.abc import Collection, Iterable
from dataclasses import replace
from typing import Annotated

import typer

from qlop.cli import ansible_inventory, by_tag, options
from qlop.cli.client import find_daemon
from qlop.cli.own_reads.read_table import read_table
from qlop.cli.printing import terminal
from qlop.cycle.command_rules import tag_choice
from qlop.model.guest.guest import Power
from qlop.model.messages.text import first_names, misspelled
from qlop.model.text.json_value import json_value
from qlop.reporting import tty
from qlop.reporting.render.status.guest_choice import (
    LARGEST_FIRST,
    SORT_VALUES,
    STATE_WORDS,
    RowFilter,
    sorted_rows,
)
from qlop.reporting.render.status.guest_lines import draw
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable

_NAMES_SHOWN = 12

Words = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="TEXT",
        help="Only guests with each of these words in their name, VMID, service, node, addresses,"
        " tags, or in the reason for their state.",
    ),
]
Nodes = Annotated[
    list[str] | None,
    typer.Option("--node", metavar="NODE", help="Only guests on this node. May be repeated."),
]
States = Annotated[
    list[str] | None,
    typer.Option(
        "--state",
        metavar="STATE",
        help=f"Only guests in this state: {', '.join(STATE_WORDS)}. May be repeated.",
    ),
]
Services = Annotated[
    list[str] | None,
    typer.Option(
        "--service", metavar="NAME", help="Only guests of this service. May be repeated."
    ),
]
Sort = Annotated[
    str,
    typer.Option(
        "--sort",
        metavar="COLUMN",
        help=f"Sort by a column: {', '.join(SORT_VALUES)}. The largest figure, the oldest backup"
        " and the most urgent state come first, and unknown values last.",
    ),
]
Reverse = Annotated[bool, typer.Option("--reverse", help="Sort in the other direction.")]


def guests(
    words: Words = None,
    *,
    nodes: Nodes = None,
    states: States = None,
    services: Services = None,
    tags: by_tag.Tags = None,
    sort: Sort = "name",
    reverse: Reverse = False,
    ansible: ansible_inventory.Ansible = False,
    fresh: options.Fresh = False,
    remote: find_daemon.Remote,
    config: options.Config = None,
    overrides: options.Overrides = None,
    as_json: options.Json = False,
) -> int:
    """List all guests with their node, state, CPU, memory, disk use, address, backup and tags.

    The list also has unmanaged guests, and missing guests that have a manifest. The column disk is
    the used space of the measured file systems, and fullest is the fullest one. The mark +? means
    that a figure lacks the mount points of a container, or the root of a VM on ZFS.
    The memory of a VM includes its file cache. A question mark means unknown. A narrow terminal
    gets fewer columns, and a pipe gets all.

    If the daemon is running, the list comes from the daemon. Otherwise the command reads the
    cluster. The exit code is 1 if qlop has no current data about the cluster.
    """
    if ansible and as_json:
        raise typer.BadParameter("give either --ansible or --json")
    column = "memory" if sort.lower() == "mem" else sort.lower()
    wanted = RowFilter(
        nodes=frozenset(nodes or ()),
        states=frozenset(state.lower() for state in states or ()),
        services=frozenset(services or ()),
        text=" ".join(words or ()),
    )
    _check_words("--sort", {column}, SORT_VALUES, noun="column")
    _check_words("--state", wanted.states, STATE_WORDS, noun="state")
    daemon = find_daemon.find(remote, config, overrides, fresh=fresh)
    if ansible:
        table = ansible_inventory.read(daemon, config, overrides, fresh=fresh)
    else:
        table = read_table(config, overrides, daemon=daemon, fresh=fresh)
    if table.problem and not table.guests:
        raise terminal.CommandError(table.problem, "Run `qlop doctor`.")
    if not table.problem:
        _check_words("--node", wanted.nodes, table.nodes, noun="node")
        known = sorted({row.service for row in table.guests if row.service})
        _check_words("--service", wanted.services, known, noun="service")

    tagged = tag_choice.with_tags(table.guests, tags) if tags else table.guests
    rows = sorted_rows(filter(wanted.matches, tagged), "name")
    rows = sorted_rows(rows, column, is_descending=(column in LARGEST_FIRST) != reverse)
    if ansible:
        return ansible_inventory.show(table, rows)
    chosen = replace(table, guests=tuple(rows))
    if as_json:
        terminal.show_json(json_value(chosen))
    elif rows:
        _show(chosen, column)
        if column in {"disk", "fullest"}:
            _name_unknown_disks(rows, suggests_fresh=not (fresh or remote.url))
    elif not table.problem:
        terminal.show_note("No guest matches." if table.guests else "The cluster has no guests.")
    if table.problem:
        terminal.show_error(f"The list is not current. {table.problem}", "Run `qlop status`.")
        return options.ERROR
    return 0


def _check_words(flag: str, typed: Iterable[str], known: Collection[str], *, noun: str) -> None:
    """Refuse a word that is not known. An empty list would hide the typing error."""
    for word in sorted(typed):
        if word not in known:
            choice = first_names(misspelled(word, known) or [*known], _NAMES_SHOWN)
            advice = f"Write one of: {choice}" if known else f"qlop knows no {noun}."
            raise typer.BadParameter(f"{flag}: {word!r} is not a known {noun}. {advice}")


def _show(table: GuestTable, column: str) -> None:
    """Show the table. Its notes go to standard error, so that a pipe gets only rows."""
    width = shutil.get_terminal_size().columns if tty.is_terminal(sys.stdout) else None
    drawing = draw(table.guests, table.at, width=width, first=() if column == "name" else [column])
    terminal.show(drawing.lines)
    terminal.show_on_stderr(drawing.notes)


def _name_unknown_disks(rows: Iterable[GuestRow], *, suggests_fresh: bool) -> None:
    """Name the guests that are sorted last, although they may be the largest users."""
    names = [row.label for row in rows if row.power is Power.RUNNING and row.fullest is None]
    if not names:
        return
    text = (
        f"The disk use of these running guests is unknown: {first_names(names, _NAMES_SHOWN)}."
        " A VM needs the guest agent."
    )
    if suggests_fresh:
        text += (
            " A daemon that has just started has not asked all VMs yet. To ask now, add --fresh."
        )
    terminal.show_note(text)
