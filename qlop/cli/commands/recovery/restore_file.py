"""``qlop restore NAME --file PATH``: fetch a file or a folder from a backup, or list a folder."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path, PurePosixPath
from typing import Annotated

import typer

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers.parse_archives import parse_backup_config
from qlop.adapters.pve.parsers.parse_file_restore import EntryKind
from qlop.cli import options
from qlop.cli.commands.recovery.restore_site import SiteOptions
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery.single_files import fetch, locate, other_storage, show, source
from qlop.cli.recovery.single_files.request import ROOT, Request
from qlop.cli.recovery.single_files.saved_tree import IncompleteError, SavedTree, ask
from qlop.cycle.command_rules import damaged
from qlop.daemon.wiring.reading import open_api
from qlop.model.archives.archives import kind_of
from qlop.model.guest.guest import GuestKind
from qlop.model.messages.remedy import Remedy
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.line import Span, Tone, line
from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, PortError
from qlop.recovery.restore_orders import Ignored

_AGAIN = (
    "Run the command again. If it fails again, the backup may be damaged: choose another one"
    " with --at."
)
_DAMAGED = (
    "This backup failed its verification, so some of its files can't be read. The others are"
    " intact."
)
_DAMAGED_VM = "A folder of a VM can then be incomplete without an error, so check its files."
_AROUND = (
    "The damage of this backup may be in this path. Fetch the files that you need one by one, or"
    " choose another backup with --at."
)
_PRIVILEGES = "The token needs VM.Backup on the VMID, and Datastore.AllocateSpace on the storage."
_UNREADABLE = (
    "Check that the node in api.endpoints reaches the backup server, and has the key of the backup."
    " Or choose another backup with --at."
)


@value_class
class FileOptions:
    """The options for single files."""

    path: Annotated[
        str | None,
        typer.Option(
            "--file",
            metavar="PATH",
            help="Fetch this file or folder from a backup on a Proxmox Backup Server. No"
            " guest is changed. For an unmanaged or deleted guest, give its VMID as NAME.",
        ),
    ] = None
    only_lists: Annotated[
        bool, typer.Option("--list", help="With --file: list the folder, and fetch nothing.")
    ] = False
    folder: Annotated[
        Path | None,
        typer.Option(
            "--to",
            metavar="FOLDER",
            help="With --file: write into this folder. The default is the current folder."
            " Nothing is overwritten.",
        ),
    ] = None
    file_system: Annotated[
        str | None,
        typer.Option(
            "--file-system",
            metavar="NAME",
            help="With --file, for a VM: the path is inside this file system, such as scsi1/part/1.",
        ),
    ] = None


def guest_for_files(name: str | None, site: SiteOptions, *, has_others: bool) -> str:
    """Return the name of the guest.

    Raises:
        typer.BadParameter: if there is none, or an option asks for the restore of a guest.
    """
    if (
        name is None
        or has_others
        or replace(site, ignores_unreadable=False, only="") != SiteOptions()
    ):
        raise typer.BadParameter("--file needs a guest, and no option that restores guests")
    return name


def restore_file(
    name: str,
    wanted: FileOptions,
    given: OrderOptions,
    *,
    at: str | None,
    site: SiteOptions,
    as_json: bool,
) -> int:
    """Fetch or list a path, and return the exit code.

    Raises:
        CommandError: if the backup does not have it, or it could not be fetched completely.
    """
    path = _checked_path(wanted)
    target = (wanted.folder or Path()).absolute() / (path.name or "root")
    if not wanted.only_lists:
        fetch.check_free(target)
    settings = options.settings_of(given.config, given.overrides)
    ignores = Ignored.ALL if site.ignores_unreadable else Ignored.STORAGES
    with open_api(settings, None) as api:
        backup = source.find(settings, api, name, at, ignores, only=site.only)
        if not damaged.is_on_server(backup.volume):
            raise other_storage.refusal(backup, path)
        same = (
            *(("--ignore-unreadable",) if site.ignores_unreadable else ()),
            *(("--from", site.only) if site.only else ()),
            *(("--list",) if wanted.only_lists else ()),
            *(("--to", str(wanted.folder)) if wanted.folder else ()),
        )
        request = Request(
            name=name, path=path, file_system=wanted.file_system, options=same, config=given.config
        )
        terminal.show_on_stderr(line(Span(text, Tone.WARN)) for text in _warnings(backup, request))
        if at is not None:  # The exact time keeps the backup, because "yesterday" changes.
            request = replace(request, options=("--at", backup.taken_at.isoformat(), *same))
        files = SavedTree(api, backup.volume, settings.api.token_id)
        kind = kind_of(backup.volume)
        try:
            if kind is GuestKind.VM:
                place = locate.in_vm(files, request)
            else:
                call = read_calls.backup_config(backup.node, backup.volume)
                config = ask(api, call, partial(parse_backup_config, kind))
                place = locate.in_container(files, request, config)
            head: Document = {
                "backup": backup.volume,
                "taken_at": json_value(backup.taken_at),
                "path": str(path),
                "file_system": place.file_system,
            }
            into = None if wanted.only_lists else target
            try:
                _finish(files, place, request, into, head if as_json else None)
            except IncompleteError as error:
                message = f"The download is incomplete, so nothing was kept: {error}."
                raise CommandError(message, _after_cut(backup, request, place)) from None
        except PortError as error:
            remedy = _PRIVILEGES if error.kind is ErrorKind.DENIED else _UNREADABLE
            remedy = _AGAIN if error.kind is ErrorKind.TRANSIENT else remedy
            message = f"The backup can't be read, so nothing was kept: {error}."
            raise CommandError(message, remedy) from None
    return 0


def _warnings(backup: source.Source, request: Request) -> Iterator[str]:
    """Yield what a person has to know about damaged backups."""
    if backup.is_damaged:
        yield f"{_DAMAGED} {_DAMAGED_VM}" if kind_of(backup.volume) is GuestKind.VM else _DAMAGED
    if backup.newer_damaged is not None:
        at = backup.newer_damaged.isoformat()
        yield Remedy(
            "The newer, damaged backup may still have this path intact. To try it, move the result"
            " of this command away, and run ",
            request.command(request.path, request.file_system, "--at", at),
        )


def _after_cut(backup: source.Source, request: Request, place: locate.Place) -> str:
    """Return the remedy for an incomplete download."""
    first, names = _AROUND if backup.is_damaged else _AGAIN, request.path.parts[1:]
    is_subfolder = place.entry.kind is EntryKind.FOLDER and len(names) > 1
    if kind_of(backup.volume) is GuestKind.VM or not is_subfolder:
        return first
    return Remedy(
        first,
        "\nIn a container, a hard link can also end the archive. Then fetch the top folder: ",
        request.command(ROOT / names[0], None),
    )


def _checked_path(wanted: FileOptions) -> PurePosixPath:
    """Return the path in the guest.

    Raises:
        typer.BadParameter: if it is missing or invalid.
    """
    if wanted.path is None:
        raise typer.BadParameter("--list, --to and --file-system need --file")
    path = ROOT / wanted.path.lstrip("/")
    if not wanted.path.startswith("/") or ".." in path.parts:
        raise typer.BadParameter(
            "--file needs the whole path in the guest, without `..`, such as /etc/fstab."
            " For Windows, leave out the drive letter, and write / between the names"
        )
    return path


def _finish(
    files: SavedTree,
    place: locate.Place,
    request: Request,
    target: Path | None,
    head: Document | None,
) -> None:
    """Fetch an entry to ``target``, or else list it. With ``head``, show the result as JSON."""
    if place.file_system is not None:
        terminal.show_note(f"Found as {place.path} on the file system {place.file_system}.")
    terminal.show_on_stderr(line(Span(text, Tone.WARN)) for text in place.warnings)
    is_folder = place.entry.kind is EntryKind.FOLDER
    if target is None:
        entries = [*files.entries(place.in_backup).values()] if is_folder else [place.entry]
        if head is None:
            show.entries(entries)
        else:
            show.as_json(head, entries)
        return
    done = fetch.fetch(files, place, request, target)
    if head is None:
        show.fetched(done, is_folder=is_folder)
    else:
        show.as_json(head, done)
