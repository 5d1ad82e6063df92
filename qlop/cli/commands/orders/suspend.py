"""``qlop suspend``: stop changes for some time."""

from dataclasses import replace
from typing import Annotated

import typer

from qlop.cli import by_tag, options, order_options
from qlop.cli.commands.orders.silence import From, order_for, show_later_ends, show_way_to_end
from qlop.cli.order_options import EndOptions, OrderOptions, State
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.model.orders.orders import (
    Freeze,
    Scope,
    ScopeKind,
    Silence,
    Suspend,
)
from qlop.model.orders.silence import suspended_scope
from qlop.model.orders.silence_targets import Known, Target
from qlop.model.subject import SubjectKind, parse_subject

Name = Annotated[
    str | None, typer.Argument(help="A guest, a service, or `node/NAME`.", show_default=False)
]
Service = Annotated[str | None, typer.Option("--service", metavar="NAME", help="A whole service.")]
Node = Annotated[
    str | None,
    typer.Option(
        "--node", metavar="NAME", help="All guests that are on this node, or are moving to it."
    ),
]
All = Annotated[bool, typer.Option("--all", help="The whole cluster.")]
Silences = Annotated[
    bool,
    typer.Option("--silence", help="Also send no messages about outages, as `qlop silence` does."),
]


def suspend(
    name: Name = None,
    *,
    service: Service = None,
    node: Node = None,
    tags: by_tag.Tags = None,
    everything: All = False,
    silence: Silences = False,
    start: From = None,
    end: EndOptions,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Stop all changes to a guest, a service, a node or the whole cluster for some time.

    Use this command before you work on a guest by hand: `qlop suspend web --for 2h`. The guests
    keep running. qlop still watches them, and finishes the actions that have already begun. It
    also still sends their outages, unless you add `--silence`. Running guests still get their
    scheduled backups, once a day at most, and qlop deletes no backup.

    A suspension of the whole cluster (`--all`) is called a freeze. To end a suspension early, run
    `qlop revoke NAME`. To end a freeze, run `qlop revoke freeze`.
    """
    if everything and (name or service or node or tags):
        raise typer.BadParameter("--all covers everything: remove the name")
    if tags and (name or service or node):
        raise typer.BadParameter("give either a name or --tag")
    since = order_options.start_of("--from", start)
    head = order_options.head(given, end, since=since)
    suspensions: list[Freeze | Suspend] = []
    is_whole = True
    if everything:
        suspensions.append(Freeze(**head))
    elif tags:
        try:
            choice = by_tag.managed_guests(tags, given, retired=())
        except CommandError as error:
            if not silence:
                raise
            advice = "For guests that qlop does not manage, use `qlop silence`."
            raise CommandError(str(error), f"{error.remedy}\n{advice}".strip()) from None
        is_whole = not choice.unknown
        for guest in choice.guests:
            scope = Scope(kind=ScopeKind.GUEST, name=guest.subject)
            suspensions.append(Suspend(**order_options.with_new_id(head), scope=scope))
    else:
        scope = scope_of(order_options.read_state(given), name=name, service=service, node=node)
        suspensions.append(Suspend(**head, scope=scope))

    orders: list[Freeze | Suspend | Silence] = [*suspensions]
    if silence:
        orders += [order_for(Target(scope=suspended_scope(order)), head) for order in suspensions]
    orders = [replace(order, since=since) for order in orders]
    exit_code = order_options.give(orders, given, as_json=as_json)
    if not as_json:
        terminal.show_note(
            "Backups of running guests go on. qlop makes its own once a day at most, while the"
            " storage and its retention have room."
        )
    show_later_ends(orders, given)
    show_way_to_end(suspensions)
    return by_tag.exit_code(exit_code, is_whole=is_whole)


def scope_of(state: State, *, name: str | None, service: str | None, node: str | None) -> Scope:
    """Return the scope that the options of a command choose.

    Raises:
        typer.BadParameter: unless they choose exactly one guest, service or node that exists.
    """
    name, service = name and state.name_of(name), service and state.name_of(service)
    subject = parse_subject(name) if name is not None else None
    if subject is not None:
        name = subject.name if subject.kind is SubjectKind.GUEST else None
        service = subject.name if subject.kind is SubjectKind.SERVICE else service
        node = subject.name if subject.kind is SubjectKind.NODE else node
    chosen = [
        Scope(kind=kind, name=value)
        for kind, value in (
            (ScopeKind.GUEST, name),
            (ScopeKind.SERVICE, service),
            (ScopeKind.NODE, node),
        )
        if value is not None
    ]
    if len(chosen) != 1:
        raise typer.BadParameter("give exactly one of NAME, --service and --node")
    (scope,) = chosen
    services = frozenset(state.guests.values())
    if scope.kind is ScopeKind.GUEST and name in services and name not in state.guests:
        scope = Scope(kind=ScopeKind.SERVICE, name=scope.name)
    known = Known(guests=dict.fromkeys(state.guests), services=state.guests, nodes=state.nodes)
    try:
        if state.known:
            known.check(scope)
    except CommandError as error:
        raise typer.BadParameter(str(error)) from None
    return scope
