"""``qlop copy-server SOURCE SERVICE``: copy a machine into a new guest, and switch to it."""

import asyncio
import re
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path, PurePosixPath
from typing import Annotated

import typer

from qlop.audit_trail.writer import Trail
from qlop.cli.commands.moving_in import new_guest, permission, records
from qlop.cli.commands.moving_in.records import RecordFile
from qlop.cli.commands.nodes import drain
from qlop.cli.commands.recovery.restore_dump import Confirm
from qlop.cli.support import options, terminal
from qlop.cli.support.order_options import OrderOptions
from qlop.cli.support.terminal import CommandError
from qlop.model import units
from qlop.model.ids import ServiceName
from qlop.moving_in import rsync, server_checks
from qlop.moving_in.connections import Connections
from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_copy import FAILURES, UNDO_STEPS, ServerCopy
from qlop.moving_in.server_record import Request, ServerRecord, Step, Target
from qlop.ports import PortError
from qlop.settings.settings import Settings
from qlop.telemetry.clock import SystemIds
from qlop.text.line import line

_SOURCE = re.compile(r"(?:root@)?(\w[\w.-]*)(?::([1-9]\d{0,4}))?", re.ASCII)
_NAME = re.compile(r"\w[\w.@:-]*", re.ASCII)
_UNIT_TYPES = (".service", ".socket", ".timer", ".path")

Source = Annotated[
    str, typer.Argument(help="The machine to copy: HOST or HOST:PORT. qlop logs in as root.")
]
Service = Annotated[str, typer.Argument(help="A service with one new guest.")]


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyOptions:
    """The options of the command."""

    stop: Annotated[
        list[str] | None,
        typer.Option(
            "--stop",
            metavar="UNIT",
            help="A unit of the application, to stop for the switch. Repeat it for each unit.",
        ),
    ] = None
    path: Annotated[
        list[str] | None,
        typer.Option(
            "--path", metavar="FOLDER", help="Copy only these folders, and the databases."
        ),
    ] = None
    exclude: Annotated[
        list[str] | None,
        typer.Option("--exclude", metavar="PATTERN", help="Do not copy or delete these files."),
    ] = None
    switch: Annotated[
        bool,
        typer.Option(
            "--switch", help="After the rounds, stop the source and put the guest into service."
        ),
    ] = False
    spare_address: Annotated[
        str,
        typer.Option(
            "--spare-address",
            metavar="IP",
            help="An unused address for the source, whose own address moves to the guest.",
        ),
    ] = ""
    keep_address: Annotated[
        bool, typer.Option("--keep-address", help="Move no address. You change DNS yourself.")
    ] = False
    small: Annotated[
        str,
        typer.Option(
            "--small", metavar="SIZE", help="Repeat the copy until a round sends less than this."
        ),
    ] = "100MiB"
    watch: Annotated[
        str,
        typer.Option(
            "--watch",
            metavar="SPAN",
            help="How long to watch the guest. A failed check undoes the switch.",
        ),
    ] = "2m"
    undo: Annotated[bool, typer.Option("--undo", help="Put the source into service again.")] = (
        False
    )
    discard_changes: Annotated[
        bool,
        typer.Option(
            "--discard-changes",
            help="Overwrite what users have written to the guest.",
        ),
    ] = False
    key: Annotated[
        Path | None,
        typer.Option(
            "--key",
            metavar="FILE",
            help="The SSH key for root on both machines, instead of guest_ssh.key_file.",
        ),
    ] = None
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Check both machines, and change nothing.")
    ] = False
    confirm: Confirm = None


def copy_server(
    source: Source, service: Service, *, chosen: CopyOptions, given: OrderOptions
) -> int:
    """Copy a physical or foreign Linux server into a new guest.

    Without `--switch`, the source stays in service. After an interruption, run the same command again.
    """
    try:
        request = request_of(source, service, chosen)
        small, watch = units.parse_size(chosen.small), units.parse_span(chosen.watch)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    settings = options.settings_of(given.config, given.overrides)
    if (ssh := settings.guest_ssh) is None:
        raise CommandError("This command needs the setting guest_ssh.", "See docs/moving-in.md.")
    connections = Connections(ssh.model_copy(update={"key_file": chosen.key or ssh.key_file}))
    trail = Trail(settings.log.audit_socket)
    with records.locked(settings, f"server-{service}", ServerRecord, trail) as file:
        run = _Run(request, ServiceName(service), chosen, given, settings, connections, file)
        try:
            asyncio.run(run.carry_out(small, watch))
        except (*FAILURES, KeyboardInterrupt) as error:
            first, *more = (str(error) or "Interrupted.").splitlines()
            raise CommandError(first, "\n".join([*more, state_text(file.read())])) from None
        say(state_text(file.read()))
    return options.CONVERGED


def request_of(source: str, service: str, chosen: CopyOptions) -> Request:
    """Return what the arguments ask for.

    Raises:
        ValueError: if they are invalid.
    """
    host = _SOURCE.fullmatch(source)
    if host is None or int(host[2] or 0) > 65535:
        raise ValueError(f"{source!r} is not a valid source. Write HOST or HOST:PORT.")
    for name in (service, *(chosen.stop or ())):
        if not _NAME.fullmatch(name):
            raise ValueError(f"{name!r} is not a valid name.")
    if any(unit.partition(".")[0] in {"ssh", "sshd"} for unit in chosen.stop or ()):
        raise ValueError("qlop needs SSH on both machines. Remove it from --stop.")
    paths = sorted({str(PurePosixPath(path)) for path in chosen.path or ("/",)})
    if not all(path.startswith("/") for path in paths):
        raise ValueError("--path must begin with /.")
    if not (chosen.undo or chosen.stop):
        raise ValueError("--stop is required: name the units of the application.")
    if chosen.switch and not chosen.undo and chosen.keep_address == bool(chosen.spare_address):
        raise ValueError("--switch needs either --spare-address IP or --keep-address.")
    names = (one if one.endswith(_UNIT_TYPES) else f"{one}.service" for one in chosen.stop or ())
    return Request(
        host=host[1],
        port=int(host[2] or 22),
        paths=("/",) if "/" in paths else tuple(paths),
        excluded=tuple(filter(None, chosen.exclude or ())),
        units=tuple(dict.fromkeys(names)),
        spare_address=chosen.spare_address and str(IPv4Address(chosen.spare_address)),
    )


def state_text(record: ServerRecord | None) -> str:
    """Return which machine is in service, and what a person can do next."""
    if record is None:
        return "Nothing was changed."
    request, name = record.request, record.guest.name
    if record.step is Step.DONE:
        moved = (
            f" Write {record.addresses.moved} into its manifest later." if record.addresses else ""
        )
        return (
            f"Guest {name} is in service.{moved}\nThe source keeps its data at"
            f" {request.spare_address or request.host}, with its units stopped. To go back: --undo."
        )
    if record.step is not Step.COPY_FILES:
        command = "with --undo" if record.step in UNDO_STEPS else "again, or go back with --undo"
        return f"The copy has stopped at '{record.step.value}'. The service may be down.\nRun the command {command}."
    if record.is_used:
        return (
            f"The source is in service. Users may have written data to guest {name}.\n"
            "Save that data. Then copy again with --discard-changes."
        )
    return "The source is in service. To switch to the guest, repeat the command with --switch."


def say(text: str) -> None:
    """Print a message."""
    terminal.show(line(one) for one in text.splitlines())


@dataclass(frozen=True, slots=True)
class _Run:
    request: Request
    service: ServiceName
    chosen: CopyOptions
    given: OrderOptions
    settings: Settings
    connections: Connections
    file: RecordFile[ServerRecord]

    async def carry_out(self, small: int, watch: timedelta) -> None:
        record = self._record()
        try:
            if record is None or (record.step is Step.COPY_FILES and not self.chosen.undo):
                await self._forward(record, small, watch)
            elif record.request.host != self.request.host:
                raise CopyError(f"Service {self.service} has a copy of {record.request.host}.")
            elif self.chosen.dry_run:
                return
            elif self.chosen.undo:
                await self._undo(record)
            elif record.step is Step.DONE:
                new_guest.publish(record, self.service, self.given)
            elif record.step in UNDO_STEPS:
                raise CopyError("An undo was interrupted.")
            else:
                await self._forward(record, small, watch)
        finally:
            await self.connections.close()

    def _record(self) -> ServerRecord | None:
        """Return the record. If the copy was cancelled, people may have used the guest since."""
        record = self.file.read()
        if record is None and self.chosen.undo:
            raise CopyError(
                f"There is no record of a copy into service {self.service}.\n"
                "Check the name. docs/moving-in.md shows how to go back without the record."
            )
        if record is None or record.step is not Step.COPY_FILES or record.is_used:
            return record
        if not new_guest.suspensions(self.service, self.given):
            say(f"This copy was cancelled: it no longer suspends service {self.service}.")
            record = replace(record, is_used=True)
            if not self.chosen.dry_run:
                self.file.save(record)
        return record

    async def _forward(self, record: ServerRecord | None, small: int, watch: timedelta) -> None:
        guest = new_guest.find((await drain.read_with([], self.given))[0], self.service)
        if record is None or record.step is Step.COPY_FILES:
            is_same = record is not None and record.guest.hardware_id == guest.target.hardware_id
            record = await self._checked(guest.target, record if is_same else None)
        if self.chosen.dry_run:
            return
        guest.check_allowed(self.given)
        is_switch = self.chosen.switch or record.step is not Step.COPY_FILES
        purpose = "stop the source and switch to the guest" if is_switch else "copy the files"
        permission.confirm(self.service, purpose, self.chosen.confirm)
        copy = replace(self._copy(record), check_allowed=partial(guest.check_allowed, self.given))
        new_guest.publish(record, self.service, self.given)
        if record.step is Step.COPY_FILES:
            await copy.copy_files(small)
        if is_switch:
            async with guest.health_check(self.settings) as check:
                await copy.switch(check, watch)

    async def _checked(self, target: Target, earlier: ServerRecord | None) -> ServerRecord:
        """Check both machines, and show what the copy does."""
        request = self.request
        machines = (
            await self.connections.named_source(request),
            await self.connections.guest(target),
        )
        record, notes = await server_checks.checked_record(
            request, target, machines, earlier or SystemIds().cycle_id()
        )
        if record.is_used and not self.chosen.discard_changes:
            raise CopyError(f"Guest {target.name} was in service, so it is not overwritten.")
        if earlier is not None and earlier.is_used and not self.chosen.discard_changes:
            raise CopyError(f"Guest {target.name} may hold new data, so it is not overwritten.")
        say(
            f"Copy {', '.join(dict.fromkeys((*request.paths, *record.mounts)))} from {request.host} into guest {target.name}."
        )
        say(f"The switch stops these units: {', '.join((*record.schedulers, *record.units))}.")
        for database in record.databases:
            if request.is_whole:
                say(f"The switch stops {database.unit}, and copies {', '.join(database.paths)}.")
            else:
                say(f"The switch dumps and stops {database.unit}.")
        if (moving := record.addresses) is not None:
            say(f"The switch moves {moving.moved} to the guest. The source gets {moving.spare}.")
        say("\n".join(notes))
        if self.chosen.dry_run:
            arguments = await rsync.round_arguments(record, *machines)
            found = [
                await rsync.copy_database(one, *machines, say, "estimate")
                for one in record.databases
                if request.is_whole
            ]
            found.append(await rsync.run(*machines, ["--dry-run", *arguments], say))
            files, size = sum(one.files for one in found), sum(one.size_bytes for one in found)
            say(f"To copy: {units.counted(files, 'file')}, {units.rounded_size(size)}.")
        return record

    async def _undo(self, record: ServerRecord) -> None:
        permission.check_no_freeze(self.given)
        if record.is_used:
            say(
                f"The source has the data from before the switch. Newer data stays in guest {record.guest.name}."
            )
        permission.confirm(self.service, "go back to the source", self.chosen.confirm)
        await self._copy(record).undo()

    def _copy(self, record: ServerRecord) -> ServerCopy:
        return ServerCopy(
            record=record,
            connections=self.connections,
            save=self._save,
            say=say,
            check_allowed=partial(permission.check_no_freeze, self.given),
            is_guest_off=partial(new_guest.is_off, self.settings, record.guest),
        )

    def _save(self, record: ServerRecord) -> None:
        self.file.save(record)
        try:
            new_guest.publish(record, self.service, self.given)
        except PortError as error:  # A daemon that hangs must not stop a switch or an undo.
            terminal.show_note(f"`qlop status` does not show this step: {error}")
