"""``qlop silence``: hold back the messages about outages for some time."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Annotated

import typer

from qlop.cli import arguments, by_tag, options, order_options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.order_options import EndOptions, OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.command_rules import silence_ends
from qlop.model.ids import VmId
from qlop.model.orders.orders import EVERYTHING, Head, Order, Scope, ScopeKind, Silence
from qlop.model.orders.silence import command_to_end
from qlop.model.orders.silence_targets import Known, Target
from qlop.model.text.json_value import documents_in

Names = Annotated[
    list[str] | None,
    typer.Argument(
        metavar="NAME",
        help="Guests (by name or VMID), services, or `node/NAME`.",
        show_default=False,
    ),
]
Service = Annotated[str | None, typer.Option("--service", metavar="NAME", help="A whole service.")]
Node = Annotated[
    str | None,
    typer.Option(
        "--node", metavar="NAME", help="A node, and each guest while it is on this node."
    ),
]
All = Annotated[bool, typer.Option("--all", help="All nodes and guests.")]
From = Annotated[
    str | None,
    typer.Option(
        "--from",
        metavar="TIME",
        help=f"Begin at this time: 17:00, or {arguments.HELP} --for then runs from this time.",
    ),
]

_Resolve = Callable[[str], tuple[str, VmId | None]]
"""Returns the name in the manifests for a typed one, and the VMID of an unmanaged guest."""


def silence(
    names: Names = None,
    *,
    service: Service = None,
    node: Node = None,
    tags: by_tag.Tags = None,
    everything: All = False,
    start: From = None,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Send no messages about the outages of guests or nodes for some time.

    Use this command before planned work: `qlop silence erp-app --for 3h -r "vendor upgrade"`. An
    outage stays visible in `qlop status`, and is sent if it outlasts the silence. Messages about
    backups, lost data, twins, approvals and faults of qlop are always sent.

    A silence changes nothing in the cluster, so qlop still starts and heals managed guests. To stop
    that too, use `qlop suspend --silence`.

    To end a silence early, run `qlop revoke NAME`. After `--all`, run `qlop revoke silence`.
    """
    typed = [*(names or ())]
    if service is not None:
        typed.append(f"service/{service}")
    if node is not None:
        typed.append(f"node/{node}")
    if everything and (typed or tags):
        raise typer.BadParameter("--all covers everything: remove the name")
    if [bool(typed), bool(tags), everything].count(True) != 1:
        raise typer.BadParameter("give either names, --tag or --all")

    since = order_options.start_of("--from", start)
    head = order_options.head(given, end, since=since)
    orders = [order_for(Target(scope=EVERYTHING), head)]
    may_heal = True
    is_whole = True
    if tags:
        choice = by_tag.all_guests(tags, given)
        orders = []
        for guest in choice.guests:
            scope = Scope(kind=ScopeKind.GUEST, name=guest.subject)
            orders.append(order_for(Target(scope=scope, vmid=guest.vmid), head))
        may_heal = any(guest.is_managed for guest in choice.guests)
        is_whole = not choice.unknown
    elif typed:
        known, resolve = _read_names(given)
        targets = dict.fromkeys(known.target(*resolve(name)) for name in typed)
        orders = [order_for(target, head) for target in targets]
        may_heal = any(map(known.has_managed_guests, targets))
    orders = [replace(order, since=since) for order in orders]
    exit_code = order_options.give(orders, given, as_json=as_json)
    show_later_ends(orders, given)
    show_way_to_end(orders)
    if may_heal:
        terminal.show_note(
            "qlop still starts and heals the guests that it manages. To stop that during your"
            " work, use `qlop suspend --silence`."
        )
    return by_tag.exit_code(exit_code, is_whole=is_whole)


def show_way_to_end(orders: Sequence[Order]) -> None:
    """Print the one command that ends several orders."""
    if len(orders) > 1:
        ending = command_to_end(order.id for order in orders)
        terminal.show_note(f"To end them early: `{ending.text}`.")


def show_later_ends(named: Sequence[Order], given: OrderOptions) -> None:
    """Print until when other orders keep the guests of these silences silenced."""
    silences = [order for order in named if isinstance(order, Silence)]
    listed = order_options.listed_orders(given) if silences else ()
    stored = [order for order in listed if isinstance(order, Silence)]
    if {order.id for order in stored} <= {order.id for order in silences}:
        return
    answer = daemon_client.ask(
        options.socket_of(given.config, given.overrides), "page", "silenced"
    )
    if answer is None and (view := order_options.view_if_possible(given)):
        from qlop.cli.own_reads import without_daemon
        from qlop.daemon.web import order_query

        answer = without_daemon.ask(order_query.silenced, view)
    covered = documents_in(answer.document) if isinstance(answer, DaemonReply) else []
    for text in silence_ends.notes(silences, stored, covered, datetime.now(UTC)):
        terminal.show_note(text)


def order_for(target: Target, head: Head) -> Silence:
    """Return a silence with an id of its own."""
    return target.order(order_options.with_new_id(head))


def _read_names(given: OrderOptions) -> tuple[Known, _Resolve]:
    """Return what the daemon knows. Without a daemon, read the cluster."""
    socket = options.socket_of(given.config, given.overrides)
    answer = daemon_client.ask(socket, "status")
    if isinstance(answer, DaemonReply):

        def by_daemon(text: str) -> tuple[str, VmId | None]:
            vmid = arguments.unmanaged_vmid(socket, text)
            if vmid is not None:
                return text, VmId(int(vmid))
            return arguments.by_daemon(socket, text) or text, None

        return _known_in(answer), by_daemon

    from qlop.cli.own_reads import read_guests, without_daemon
    from qlop.daemon.web import status_query

    settings = options.settings_of(given.config, given.overrides)
    seen = read_guests.read(settings, needs_risks=lambda _: False)
    view = without_daemon.view_of_cluster(seen, given.config, given.overrides)

    def by_cluster(text: str) -> tuple[str, VmId | None]:
        found = arguments.found_in(seen, text)
        return found.name, found.unmanaged_vmid

    return _known_in(without_daemon.ask(status_query.briefing, view)), by_cluster


def _known_in(answer: DaemonReply) -> Known:
    status = answer.document
    if not isinstance(status, dict) or "all_guests" not in status:
        raise CommandError("The daemon is older than this command.", "systemctl restart qlop")
    vmids: dict[str, VmId | None] = {}
    services = {}
    for guest in documents_in(status["all_guests"]):
        name = str(guest["name"])
        vmid = guest["vmid"]
        vmids[name] = VmId(vmid) if isinstance(vmid, int) else None
        if guest["service"]:
            services[name] = str(guest["service"])
    nodes = frozenset(str(node["name"]) for node in documents_in(status["nodes"]))
    return Known(guests=vmids, services=services, nodes=nodes)
