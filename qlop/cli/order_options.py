"""Create orders from the options of a command, and give them to the daemon."""

import contextlib
import getpass
import os
import socket
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import field, replace
from datetime import UTC, datetime, timedelta
from functools import partial
from http import HTTPStatus
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.adapters.journal import order_json
from qlop.adapters.journal.orderbook import SqliteOrderBook
from qlop.adapters.system import paths
from qlop.cli import arguments, options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.printing import terminal
from qlop.cycle.command_rules.waiting import Request, WaitingFuse, fuses_in, requests_in
from qlop.daemon.web import local_socket
from qlop.model import units
from qlop.model.action.verb import LONG_COPIES
from qlop.model.bugs import handled_by
from qlop.model.guest.guest import Power
from qlop.model.ids import OrderId
from qlop.model.messages.labels import NO_LABELS, Label, Labels
from qlop.model.orders import limits
from qlop.model.orders.active_orders import Orders, in_force, orders_of
from qlop.model.orders.orders import (
    Accept,
    BreakGlass,
    Drain,
    Freeze,
    Head,
    Order,
    Revoke,
    Silence,
    Suspend,
    with_proven_user,
)
from qlop.model.text.json_value import Plain, documents_in
from qlop.model.text.line import Line, Span, Tone, line
from qlop.model.text.stops_all import STOPS_ALL
from qlop.model.times.local_time import CALENDAR_END
from qlop.model.value_class import value_class
from qlop.model.verdict import Hold
from qlop.ports import ErrorKind, PortError
from qlop.reporting.audit_trail.writer import Trail
from qlop.reporting.descriptions.order import order_document, order_text
from qlop.reporting.telemetry.clock import SystemIds

if TYPE_CHECKING:
    from qlop.model.status.view import View


NOTICED_WITHIN = timedelta(seconds=30)
"""A status may lack an order that was given so shortly before it."""


@value_class
class EndOptions:
    """The options for the end of an order."""

    span: Annotated[
        str | None,
        typer.Option(
            "--for", metavar="SPAN", help="How long this order is valid, such as 30m, 2h or 7d."
        ),
    ] = None
    until: Annotated[
        str | None,
        typer.Option(
            "--until",
            metavar="TIME",
            help=f"The time at which this order ends: 23:00, or {arguments.HELP}",
        ),
    ] = None


@value_class
class OrderOptions:
    """The options of every command that gives orders."""

    reason: Annotated[
        str,
        typer.Option(
            "--reason",
            "-r",
            metavar="TEXT",
            help="Why you do this. Everybody can read the reason in `qlop history`.",
        ),
    ] = ""
    config: options.Config = None
    overrides: options.Overrides = None


def head(
    given: OrderOptions,
    end: EndOptions | None = None,
    *,
    default: timedelta | None = None,
    since: datetime | None = None,
) -> Head:
    """Return the fields of an order that is given now. It lasts from ``since``, or from now.

    Raises:
        typer.BadParameter: if the end is invalid, or missing without a default.
    """
    now = datetime.now(UTC)
    return Head(
        id=OrderId(SystemIds().cycle_id()),
        at=now,
        by=claimed_author(),
        reason=given.reason,
        until=end_of(end or EndOptions(), since or now, default=default),
    )


def with_new_id(first: Head) -> Head:
    """Return the fields of one more order of the same command."""
    return {**first, "id": OrderId(SystemIds().cycle_id())}


def start_of(option: str, at: str | None) -> datetime | None:
    """Return the time that ``option`` gives; for a time of day, the next one.

    Raises:
        typer.BadParameter: if it is invalid or in the past.
    """
    if at is None:
        return None
    now = datetime.now(UTC)
    found = arguments.parse_time(option, at, next_after=now, takes_days=False)
    if found <= now:
        raise typer.BadParameter(f"{option} {at}: this time is in the past")
    return found


def end_of(end: EndOptions, start: datetime, *, default: timedelta | None = None) -> datetime:
    """Return when an order ends that starts at ``start``.

    Raises:
        typer.BadParameter: if the end is invalid, or missing without a default.
    """
    if start > CALENDAR_END:
        raise typer.BadParameter("the start is too late: write a time before the year 8000")
    if end.span is not None and end.until is not None:
        raise typer.BadParameter("use --for or --until, not both")
    if end.until is not None:
        found = arguments.parse_time("--until", end.until, next_after=start)
        if found <= start:
            raise typer.BadParameter(f"--until {end.until}: this time is in the past")
        return found
    if end.span is not None:
        try:
            return start + units.parse_span(end.span)
        except (ValueError, OverflowError) as error:
            raise typer.BadParameter(f"--for: {error}") from None
    if default is None:
        raise typer.BadParameter(
            "--for or --until is required: --for 2h, or --until 2026-11-25T08:00"
        )
    return start + default


def claimed_author() -> str:
    """Return the user, also behind ``sudo``, and the machine: ``ani@pve1``.

    A user can change these names. So the order also records the user that the kernel reports, if
    that is a different one.
    """
    try:
        user = os.environ.get("SUDO_USER") or getpass.getuser()
    except KeyError, OSError:
        user = f"uid {os.getuid()}"
    return f"{user}@{socket.gethostname()}"


def active_orders(given: OrderOptions) -> Orders:
    """Return the orders in force now.

    Raises:
        PortError: if they can't be read.
    """
    daemon = options.socket_of(given.config, given.overrides)
    answer = daemon_client.ask(daemon, "orders")
    if answer is not None:
        now = datetime.now(UTC)
        return orders_of(
            order for order in _orders_in(answer, daemon) if not order.is_planned(now)
        )
    file = options.orders_of(given.config, given.overrides)
    with contextlib.closing(SqliteOrderBook(file)) as book:
        return in_force(book.orders(), datetime.now(UTC))


def listed_orders(given: OrderOptions) -> Sequence[Order]:
    """Return the orders that are in force or planned, also if a bug stops ``active_orders``.

    Raises:
        PortError: if they can't be read.
    """
    daemon = options.socket_of(given.config, given.overrides)
    answer = daemon_client.ask(daemon, "orders")
    if answer is not None:
        return _orders_in(answer, daemon)
    from qlop.cli.own_reads.own_bugs import OwnBugs
    from qlop.daemon.web import bug_query

    file = options.orders_of(given.config, given.overrides)
    with contextlib.closing(SqliteOrderBook(file)) as book, handled_by(OwnBugs()):
        return bug_query.orders_in_force(book.orders, book.unfinished, datetime.now(UTC))


def failed_orders(given: OrderOptions) -> list[Order]:
    """Return the failed orders that the status shows. Only a daemon knows them."""
    match daemon_client.ask(options.socket_of(given.config, given.overrides), "orders"):
        case DaemonReply(document={"failed_records": list() as records}):
            return [order_json.decode(str(record)) for record in records]
        case _:
            return []


def finished_orders(given: OrderOptions) -> list[str]:
    """Return the ids of the orders that have no work left. Only a daemon knows them."""
    match daemon_client.ask(options.socket_of(given.config, given.overrides), "orders"):
        case DaemonReply(document={"finished": list() as ids}):
            return [*map(str, ids)]
        case _:
            return []


def give(orders: Iterable[Order], given: OrderOptions, *, as_json: bool) -> int:
    """Give orders, print them, and return the exit code.

    Raises:
        PortError: ``DENIED`` if the user may not give orders.
    """
    return show(deliver(orders, given), given, as_json=as_json)


def request(route: str, form: Mapping[str, str], given: OrderOptions) -> tuple[Order, ...] | None:
    """Let the daemon give the orders of a button of the page. None if no daemon has this route.

    Raises:
        CommandError: if the daemon refuses.
    """
    daemon = options.socket_of(given.config, given.overrides)
    signed: Plain = {**form, "reason": given.reason, "by": claimed_author()}
    answer = daemon_client.send(daemon, signed, "page", route)
    if answer is None or (isinstance(answer, Refusal) and answer.status == HTTPStatus.NOT_FOUND):
        return None
    if isinstance(answer, Refusal):
        raise terminal.CommandError(answer.message)
    return _stored_orders(answer, daemon)


def show(recorded: Sequence[Order], given: OrderOptions, *, as_json: bool) -> int:
    """Print the orders that were given, and return the exit code."""
    if as_json:
        terminal.show_json([order_document(order) for order in recorded])
        return 0
    terminal.show(confirmation(recorded, labels_at(given)))
    return 0


def labels_at(given: OrderOptions) -> Labels:
    """Return the names of the guests that were renamed in PVE. Only a daemon knows them."""
    reply = daemon_client.ask(options.socket_of(given.config, given.overrides), "page", "labels")
    if not isinstance(reply, DaemonReply) or not isinstance(reply.document, dict):
        return NO_LABELS
    labels = {}
    for guest, label in reply.document.items():
        match label:
            case [str(name), int(vmid), bool(is_shared)]:
                labels[guest] = Label(name=name, vmid=vmid, is_shared=is_shared)
            case _:
                pass
    return Labels(labels)


def confirmation(orders: Iterable[Order], labels: Labels) -> list[Line]:
    """Return a line for each order that was given."""
    return [
        line(f"Ended: order {one.order}")
        if isinstance(one, Revoke)
        else line("order ", Span(one.id, Tone.STRONG), f": {order_text(one, labels)}")
        for one in orders
    ]


def deliver(
    orders: Iterable[Order], given: OrderOptions, *, is_first: bool = True
) -> tuple[Order, ...]:
    """Send orders to the daemon, or write them to the file that it reads when it starts.

    Return them as they were recorded: with the author that the kernel reports. Only the first
    delivery of a command says that no daemon answers.

    Raises:
        typer.BadParameter: if one exceeds a limit.
        CommandError: if they do not fit the cluster, and no daemon runs.
        PortError: if they were not recorded.
    """
    orders = tuple(orders)
    try:
        limits.check(orders, datetime.now(UTC))
    except terminal.CommandError as error:
        raise typer.BadParameter(f"{error} {error.remedy}".strip()) from None
    daemon = options.socket_of(given.config, given.overrides)
    answer = daemon_client.send(
        daemon, {"orders": [order_json.encode(order) for order in orders]}, "orders"
    )
    if answer is not None:
        return _stored_orders(answer, daemon)
    if options.path_of("standby.peer", given.config, given.overrides):
        message = "No daemon answers here. Give the order on the machine of the active daemon."
        raise PortError(ErrorKind.DENIED, message)
    if limits.needs_plan(orders):
        _check_without_daemon(orders, given)
    if any(isinstance(order, Silence | Accept) for order in orders):  # These last for weeks.
        orders = _with_guests(orders, given)
    file = options.orders_of(given.config, given.overrides)
    if is_first:
        terminal.show_note(
            f"No daemon answers. The order was written to {file}, which qlop reads when it starts."
        )
    user = f"{local_socket.user_name(os.getuid())}@{socket.gethostname()}"
    signed = tuple(with_proven_user(order, user) for order in orders)
    SqliteOrderBook(file).extend(signed)
    syslog = options.path_of("log.audit_socket", given.config, given.overrides)
    Trail(syslog or paths.SYSLOG).write_orders(signed)
    return signed


def _with_guests(orders: tuple[Order, ...], given: OrderOptions) -> tuple[Order, ...]:
    from qlop.model.status.ordered_guests import with_guests

    view = view_if_possible(given)
    return with_guests(orders, view.status) if view and view.status else orders


def view_if_possible(given: OrderOptions) -> View | None:
    """Return the cluster as a daemon would see it, None if it can't be read."""
    from qlop.cli.own_reads import read_guests, without_daemon
    from qlop.cli.settings.settings_file import SettingsError

    try:
        settings = options.settings_of(given.config, given.overrides)
        seen = read_guests.read(settings, needs_risks=lambda _: False)
    except SettingsError, PortError:
        return None
    return without_daemon.view_of_cluster(seen, given.config, given.overrides)


def _check_without_daemon(orders: Sequence[Order], given: OrderOptions) -> None:
    from qlop.cli.own_reads import read_cluster
    from qlop.cycle.command_rules import order_check

    result, _ = read_cluster.read(options.settings_of(given.config, given.overrides))
    order_check.check(result.inputs, result.plan, orders)


def _stored_orders(answer: DaemonReply | Refusal, daemon: Path) -> tuple[Order, ...]:
    """Return the orders that a daemon has stored, and say if a bug keeps it from their work."""
    orders = _orders_in(answer, daemon)
    ids = [order.id for order in orders if not isinstance(order, Revoke)]
    if ids and daemon_client.has_value(answer, "cycles_fail"):
        terminal.show_note(
            f"{STOPS_ALL}. The order waits until the bug ends, unless it expires first."
            f" To end the order: `qlop revoke {' '.join(ids)}`."
        )
    return orders


def _orders_in(answer: DaemonReply | Refusal, daemon: Path) -> tuple[Order, ...]:
    """Return the orders in the answer of a daemon.

    Raises:
        PortError: if the daemon refuses, or its answer has no orders.
    """
    match answer:
        case DaemonReply(document={"records": list() as records}):
            return tuple(order_json.decode(str(record)) for record in records)
        case DaemonReply():
            raise PortError(ErrorKind.INVALID, f"the daemon at {daemon} has another version")
        case Refusal():
            raise PortError(ErrorKind.DENIED, answer.message)


@value_class
class State:
    """The part of the status that orders refer to. Empty and not ``known`` if it is unknown."""

    known: bool
    guests: Mapping[str, str]
    """Name → service."""
    running: Mapping[str, tuple[str, int, int]]
    """Running guests: name → service, index and VMID."""
    orphans: Mapping[str, tuple[str, int]]
    """Guests that were removed from the manifests: name → service and index."""
    nodes: frozenset[str]
    awaiting_approval: Sequence[Request]
    fuses: Sequence[WaitingFuse]
    windows: Sequence[Mapping[str, Plain]]
    """The cluster's named windows, and when they are open."""
    offers: Sequence[Request] = ()
    """What a person may approve by its id, although nothing waits for it."""
    name_of: Callable[[str], str] = str
    """Returns the name in the manifests for a name that a person has typed."""
    orders: frozenset[str] = frozenset()
    """The ids of the orders that had work left at the time ``at``."""
    at: datetime | None = None
    with_restart: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The waiting changes that ``qlop restart --waiting`` would apply, by guest."""
    pending: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The pending values of PVE, which any start applies, by guest."""
    nodes_of: Mapping[str, str] = field(default_factory=dict)
    """The node of each guest."""
    waiting: Mapping[str, tuple[str, int, int]] = field(default_factory=dict)
    """The guests that are off and wait for another one, in the form of ``running``."""
    copying: Mapping[str, str] = field(default_factory=dict)
    """The guests with a running disk move or migration, each with its hold and the remedy."""
    holds: Mapping[str, str] = field(default_factory=dict)
    """The same for each guest that is held."""
    boot_proofs: Mapping[str, Plain] = field(default_factory=dict)
    """The value of the ``BootProof`` of each guest, None if nothing shows its boot."""
    awaiting_boot: Sequence[str] | None = None
    """The running guests with keys that wait for a boot, None if the status does not say."""
    commit: str = ""
    """The id of the commit in force. Empty without git."""
    foresee: Callable[[Sequence[Order]], Mapping[str, Plain]] = lambda _: {}
    """Returns the ``foresight_document`` for more orders. Empty if that is unknown."""

    def guests_of(self, service: str) -> list[str]:
        """Return the guests that the manifests have for a service."""
        service = service.removeprefix("service/")
        guests = self.guests.items()
        return sorted(name for name, of in guests if of == service and name not in self.orphans)

    def one_guest(self, typed: str) -> str:
        """Return the guest that a person names, also by the name of its service."""
        name = self.name_of(typed)
        return arguments.only_guest(name, self.guests_of(name))

    def has_finished(self, order: Order) -> bool:
        """Return whether the daemon has seen an order, and has nothing left to do for it."""
        if isinstance(order, Suspend | Freeze | BreakGlass | Drain):
            return False
        is_seen = self.at is not None and order.at + NOTICED_WITHIN < self.at
        return is_seen and order.id not in self.orders


def require_plan(given: OrderOptions) -> None:
    """Raise ``CommandError`` if a bug keeps the daemon from saying what waits."""
    daemon = options.socket_of(given.config, given.overrides)
    daemon_client.require_plan(daemon_client.ask(daemon, "status"))


def state_if_possible(given: OrderOptions) -> State:
    """Return the state, for a command that also works without the cluster. Empty if unknown."""
    from qlop.cli.settings.settings_file import SettingsError

    try:
        return read_state(given)
    except SettingsError, PortError:
        return parse_state({})


def read_state(given: OrderOptions) -> State:
    """Return the state from the daemon, or from the cluster if no daemon runs.

    Raises:
        SettingsError: if no daemon runs and the settings are invalid.
        PortError: if no daemon runs and the cluster can't be read.
    """
    daemon = options.socket_of(given.config, given.overrides)
    answer = daemon_client.ask(daemon, "status")
    if isinstance(answer, DaemonReply):
        state = parse_state(answer.document)
        return replace(
            state,
            name_of=lambda text: arguments.by_daemon(daemon, text) or text,
            foresee=partial(_foresight_of_daemon, daemon),
        )
    return state_of_cluster(given)


def _foresight_of_daemon(daemon: Path, orders: Sequence[Order]) -> Mapping[str, Plain]:
    request: Plain = {"orders": [order_json.encode(order) for order in orders]}
    match daemon_client.send(daemon, request, "foresight"):
        case DaemonReply(document=dict() as document):
            return document
        case _:
            terminal.show_note("The daemon does not say which requests and fuses will follow.")
            return {}


def state_of_cluster(given: OrderOptions) -> State:
    """Return the state without the daemon."""
    from qlop.cli.own_reads import read_cluster
    from qlop.prediction import foresight
    from qlop.reporting.render.foresight import foresight_document
    from qlop.reporting.render.status.status import status_document

    result, _ = read_cluster.read(options.settings_of(given.config, given.overrides))
    state = parse_state(status_document(result.status))

    def foresee(orders: Sequence[Order]) -> Mapping[str, Plain]:
        if result.inputs is None or result.plan is None:
            return {}
        return foresight_document(foresight.foresee(result.inputs, orders))

    return replace(
        state, name_of=lambda text: arguments.found_in(result, text).name, foresee=foresee
    )


def _replicas(guests: Sequence[Mapping[str, Plain]]) -> dict[str, tuple[str, int, int]]:
    """Return the service, the index and the VMID of each guest that exists, by its name."""
    replicas = {}
    for guest in guests:
        index, vmid = guest.get("index"), guest.get("vmid")
        if isinstance(index, int) and isinstance(vmid, int):
            replicas[str(guest.get("name"))] = str(guest.get("service")), index, vmid
    return replicas


def _waits_for_its_start(guest: Mapping[str, Plain]) -> bool:
    is_off = guest.get("power") in (Power.STOPPED.value, Power.PAUSED.value, Power.SUSPENDED.value)
    return is_off and guest.get("reason") == Hold.DEPENDENCY.value


def _is_being_copied(guest: Mapping[str, Plain]) -> bool:
    verbs = [action.get("verb") for action in documents_in([guest.get("inflight")])]
    return "message" in guest and any(verb.value in verbs for verb in LONG_COPIES)


def parse_state(document: Plain) -> State:
    """Return the state in a ``status_document``. Missing parts are empty."""
    status = document if isinstance(document, dict) else {}
    guests = documents_in(status.get("guests"))
    awaiting_boot = status.get("awaiting_boot")
    orders = (*documents_in(status.get("orders")), *documents_in(status.get("planned_orders")))
    holds = {
        str(guest.get("name")): f"{guest.get('message')} {guest.get('remedy')}"
        for guest in guests
        if "message" in guest
    }
    return State(
        known=bool(guests),
        holds=holds,
        boot_proofs={str(guest.get("name")): guest.get("boot_proof") for guest in guests},
        awaiting_boot=[*map(str, awaiting_boot)] if isinstance(awaiting_boot, list) else None,
        commit=str(commit["id"]) if isinstance(commit := status.get("commit"), dict) else "",
        guests={str(guest.get("name")): str(guest.get("service")) for guest in guests},
        running=_replicas([guest for guest in guests if guest.get("power") == "running"]),
        waiting=_replicas([guest for guest in guests if _waits_for_its_start(guest)]),
        copying={
            str(guest.get("name")): holds[str(guest.get("name"))]
            for guest in guests
            if _is_being_copied(guest)
        },
        orphans={
            str(guest.get("name")): (str(guest.get("service")), index)
            for guest in guests
            if guest.get("orphan") and isinstance(index := guest.get("index"), int)
        },
        with_restart={
            str(guest.get("name")): tuple(map(str, changes))
            for guest in guests
            for hold in documents_in([guest, guest.get("held")])
            if isinstance(changes := hold.get("with_restart"), list)
        },
        nodes_of={str(guest.get("name")): str(guest.get("node")) for guest in guests},
        pending={
            str(guest.get("name")): tuple(map(str, values))
            for guest in guests
            if isinstance(values := guest.get("pending"), list)
        },
        nodes=frozenset(str(node.get("name")) for node in documents_in(status.get("nodes"))),
        awaiting_approval=requests_in(status.get("asks")),
        offers=requests_in(status.get("offers")),
        fuses=fuses_in(status.get("fuses")),
        windows=documents_in(status.get("windows")),
        orders=frozenset(str(order.get("id")) for order in orders),
        at=datetime.fromisoformat(str(status["at"])) if guests and status.get("at") else None,
    )
