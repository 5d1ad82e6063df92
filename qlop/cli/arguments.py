"""Read the names of guests and the times that people type."""

from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Final
from zoneinfo import ZoneInfo

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.cli.printing.terminal import CommandError
from qlop.model.times import local_time

# Find the guests that the arguments of commands name. ``model/status/guest_names.py`` has the rules.

if TYPE_CHECKING:
    from qlop.cycle.controller.cycle import CycleResult
    from qlop.model.status.guest_names import Named


def found_in(seen: CycleResult, text: str) -> Named:
    """Return the guest or service that ``text`` names in a cluster that was read.

    Raises:
        CommandError: if it fits several.
    """
    from qlop.model.status import guest_names

    try:
        found = guest_names.resolve(text, seen.inputs, seen.plan)
    except guest_names.AmbiguousNameError as error:
        raise CommandError(str(error)) from None
    if found.note:
        terminal.show_note(found.note)
    return found


def only_guest(name: str, guests: Sequence[str]) -> str:
    """Return the only one of the ``guests`` of service ``name``. Without any, return ``name``.

    Raises:
        CommandError: if the service has several guests.
    """
    if name in guests or not guests:
        return name
    if len(guests) > 1:
        raise CommandError(f"Service {name} has several guests.", f"name one: {', '.join(guests)}")
    return guests[0]


def guest_in(seen: CycleResult, text: str) -> str:
    """Return the guest that ``text`` names in a cluster that was read, also by its service."""
    name = found_in(seen, text).name
    guests = seen.inputs.desired.guests.values() if seen.inputs is not None else ()
    return only_guest(name, [want.name for want in guests if want.service == name])


def by_daemon(socket: Path, text: str) -> str | None:
    """Return the name in the manifests for ``text``, None if no daemon runs.

    Raises:
        CommandError: if it fits several guests.
    """
    match daemon_client.ask(socket, "names", text):
        case None:
            return None
        case DaemonReply(document={"error": str() as error}):
            raise CommandError(error)
        case DaemonReply(document={"name": str() as name, "note": str() as note}):
            if note:
                terminal.show_note(note)
            return name
        case _:
            return text  # The request that follows reports why the daemon does not answer.


def unmanaged_vmid(socket: Path, text: str) -> str | None:
    """Return the VMID if the daemon knows ``text`` as an unmanaged guest."""
    match daemon_client.ask(socket, "names", text):
        case DaemonReply(document={"unmanaged_vmid": int() as vmid}):
            return str(vmid)
        case _:
            return None


def if_possible(text: str, config: Path | None, overrides: list[str] | None) -> str:
    """Return the name in the manifests, for a command that also works without the cluster.

    Raises:
        CommandError: if it fits several guests.
    """
    if (name := by_daemon(options.socket_of(config, overrides), text)) is not None:
        return name
    from qlop.cli.own_reads import read_cluster
    from qlop.cli.settings.settings_file import SettingsError
    from qlop.ports import PortError

    try:
        seen, _ = read_cluster.read(options.settings_of(config, overrides))
    except SettingsError, PortError:
        return text
    return found_in(seen, text).name


# Read the times in the options of commands.

HELP: Final = "2026-11-25T08:00, in the time zone of the site, or with an offset such as +07:00."


def parse_time(
    option: str, text: str, *, next_after: datetime | None = None, takes_days: bool = True
) -> datetime:
    """Return the time that a person gave with ``option``.

    With ``next_after``, a time of day is valid too. It means the next one. Today and yesterday
    end at midnight, and are valid only with ``takes_days``.

    Raises:
        typer.BadParameter: if the time is invalid, or ambiguous.
    """
    today = datetime.now(UTC) if takes_days else None
    try:
        at = local_time.parse_typed(text, _zone, next_after=next_after, today=today)
    except ValueError as error:
        raise typer.BadParameter(f"{option} {text}: {error}") from None
    terminal.note_typed_time(option, at)
    return at


def _zone() -> ZoneInfo | None:
    if name := SITE_ZONE.name():
        return ZoneInfo(name)
    terminal.show_note(
        "The time zone of the site is unknown: no daemon answers, and the Cluster manifest can't"
        f" be read. The time is read in the zone of this machine ({datetime.now(UTC).astimezone():%Z})."
    )
    return None
