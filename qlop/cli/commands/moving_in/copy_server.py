"""``qlop copy-server SOURCE SERVICE``: copy a machine into a new guest, and switch to it."""

import asyncio
import re
from datetime import timedelta
from functools import partial
from ipaddress import IPv4Address
from pathlib import Path, PurePosixPath
from typing import Annotated

import typer

from qlop.adapters.settings.settings import Settings
from qlop.cli import options, order_options
from qlop.cli.commands.features.drain import drain
from qlop.cli.commands.moving_in import permission, records
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model import units
from qlop.model.guest.guest import Power
from qlop.model.ids import ServiceName
from qlop.model.messages.text import short
from qlop.model.orders.limits import REASON_LENGTH_MAX
from qlop.model.orders.orders import REVOKED_FOR, Order, Revoke, Scope, ScopeKind, Suspend
from qlop.model.reading import Known
from qlop.model.text.line import line
from qlop.model.value_class import value_class
from qlop.moving_in.connections import Connections
from qlop.moving_in.failure import CopyError
from qlop.moving_in.new_guest import NewGuest
from qlop.moving_in.server_copy import FAILURES, UNDO_STEPS
from qlop.moving_in.server_record import Request, ServerRecord, Step, Target
from qlop.moving_in.server_run import ServerRun
from qlop.reporting.audit_trail.writer import Trail

_SOURCE = re.compile(r"(?:root@)?(\w[\w.-]*)(?::([1-9]\d{0,4}))?", re.ASCII)
_NAME = re.compile(r"\w[\w.@:-]*", re.ASCII)
_UNIT_TYPES = (".service", ".socket", ".timer", ".path")

Source = Annotated[
    str, typer.Argument(help="The machine to copy: HOST or HOST:PORT. qlop logs in as root.")
]
Service = Annotated[
    str,
    typer.Argument(help="The service that gets the copy. It must have one guest, which is new."),
]


@value_class
class CopyOptions:
    """The options of the command."""

    stop: Annotated[
        list[str] | None,
        typer.Option(
            "--stop",
            metavar="UNIT",
            help="A systemd unit of the application, which qlop stops for the switch. Give"
            " this option once for each unit.",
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
            "--switch",
            help="After the last round of copying, stop the source and put the guest into service.",
        ),
    ] = False
    spare_address: Annotated[
        str,
        typer.Option(
            "--spare-address",
            metavar="IP",
            help="An unused address. At the switch, the guest gets the address of the"
            " source, and the source gets this one.",
        ),
    ] = ""
    keep_address: Annotated[
        bool,
        typer.Option(
            "--keep-address",
            help="Let both machines keep their addresses. You then change DNS yourself.",
        ),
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
            help="How long qlop watches the guest after the switch. If a health check fails"
            " in this time, qlop undoes the switch.",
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
    yes: options.Yes = False


def copy_server(
    source: Source, service: Service, *, chosen: CopyOptions, given: OrderOptions
) -> int:
    """Copy a Linux server from outside the cluster into a new guest.

    The source can be a physical server, or a VM on another platform. qlop copies it in several
    rounds while it runs. The source stays in service until you add `--switch`. After an
    interruption, run the same command again.
    """
    try:
        request = request_of(source, service, chosen)
        small, watch = units.parse_size(chosen.small), units.parse_span(chosen.watch)
    except ValueError as error:
        raise typer.BadParameter(str(error)) from None
    settings = options.settings_of(given.config, given.overrides)
    if (ssh := settings.guest_ssh) is None:
        raise CommandError(
            "This command needs the setting guest_ssh.", "See docs/adopting.md#move-servers-in."
        )
    connections = Connections(ssh.model_copy(update={"key_file": chosen.key or ssh.key_file}))
    trail = Trail(settings.log.audit_socket)
    with records.locked(settings, f"server-{service}", ServerRecord, trail) as file:
        run = ServerRun(
            request=request,
            service=ServiceName(service),
            record=file.read(),
            switch=chosen.switch,
            undo=chosen.undo,
            dry_run=chosen.dry_run,
            discard_changes=chosen.discard_changes,
            settings=settings,
            connections=connections,
            say=say,
            warn=terminal.show_note,
            confirm=partial(permission.confirm, service, yes=chosen.yes),
            read=partial(drain.read_with, [], given),
            is_off=partial(is_off, settings),
            save=file.save,
            publish=partial(publish, service=service, given=given),
            suspensions=partial(suspensions, service, given),
            check_allowed=partial(check_allowed, given=given),
            check_no_freeze=partial(permission.check_no_freeze, given),
        )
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


# Keep the daemon from changing the guest of a copied server.

SUSPENDED_FOR = timedelta(days=365)
"""Longer than any move. Each step renews it."""


def check_allowed(new: NewGuest, given: OrderOptions) -> None:
    """Raise ``CopyError`` if qlop may not change this guest now."""
    permission.check_daemon(given)
    for order in order_options.active_orders(given).suspensions:
        covers = order.scope.covers(new.want.name, new.want.service, [new.guest.node])
        if covers and not order.is_for_server_copy:
            raise CopyError(
                f"{order.by} has suspended {order.scope.text()}. To end this: `qlop revoke {order.id}`."
            )


def publish(record: ServerRecord, service: str, given: OrderOptions) -> None:
    """Suspend the service until the copy is done. Status and page show the step as the reason."""
    scope = Scope(kind=ScopeKind.SERVICE, name=service)
    head = partial(order_options.head, given, default=REVOKED_FOR)
    orders: list[Order] = []
    if record.step is not Step.DONE:
        failure = " (the last switch has failed)" if record.failure else ""
        own = head(default=SUSPENDED_FOR)
        step = f"qlop copy-server {record.request.host}: {record.step.value}{failure}"
        own["reason"] = short(f"{step}. {given.reason}".rstrip(". "), REASON_LENGTH_MAX - 1)
        orders.append(Suspend(**own, scope=scope, is_for_server_copy=True))
    orders += [Revoke(**head(), order=order.id) for order in suspensions(service, given)]
    if orders:
        order_options.deliver(orders, given)


def suspensions(service: str, given: OrderOptions) -> list[Suspend]:
    """Return the suspensions that a copy has given, and that are still in force."""
    scope = Scope(kind=ScopeKind.SERVICE, name=service)
    return [
        order
        for order in order_options.active_orders(given).suspensions
        if order.scope == scope and order.is_for_server_copy
    ]


async def is_off(settings: Settings, target: Target) -> bool:
    """Return whether it is known that no guest with the MAC addresses of ``target`` runs."""
    observed = await read_cluster.read_site(settings, None)
    return observed.complete and all(
        {nic.mac for nic in guest.config.value.nics.values()}.isdisjoint(target.macs)
        if isinstance(guest.config, Known)
        else False
        for guest in observed.guests.values()
        if guest.power is not Power.STOPPED
    )
