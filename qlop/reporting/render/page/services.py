"""Describe services for the page: as rows of a list, and one in detail."""

from collections.abc import Mapping
from datetime import timedelta

from qlop.features.survive.show.outlook import outlook_document, worst_first
from qlop.model.desired.state import Desired, DesiredService
from qlop.model.features.balancer import Route
from qlop.model.ids import ServiceName
from qlop.model.status.service_uptime import ServiceState, service_states
from qlop.model.status.view import View
from qlop.model.subject import Subject, SubjectKind
from qlop.model.units import format_span
from qlop.model.verdict import Converged, held_in
from qlop.reporting.render.page import uptime
from qlop.reporting.render.page.approvals import approval_rows, order_rows
from qlop.reporting.render.page.guests import (
    GUESTS_SHOWN,
    Filter,
    applies_to,
    backup_cell,
    guest_cells,
    table_of,
)
from qlop.reporting.render.status.situation import (
    PROBLEMS,
    Fields,
    GuestState,
    Situation,
    first_rows,
)

Published = Mapping[ServiceName, tuple[DesiredService, Route]]
"""The load balancer and the route of each published service."""

_STATES = {
    ServiceState.UP: GuestState.RUNNING,
    ServiceState.DOWN: GuestState.DOWN,
    ServiceState.PLANNED: GuestState.STOPPED,
    ServiceState.UNKNOWN: GuestState.UNKNOWN,
}


def service_list(
    view: View, situation: Situation, wanted: Filter, *, has_all: bool = False
) -> Fields:
    """Return the wanted rows, the most urgent first.

    A service that is only one guest repeats the table of guests. So it needs ``has_all``, or a search.
    """
    if view.inputs is None:
        return {"rows": [], "total": 0, "first": 0, "step": GUESTS_SHOWN, "single": 0}
    desired = view.inputs.desired
    states, published = _states(situation, desired), _published(desired)
    addresses = {name: _address(*both) for name, both in published.items()}
    ranks = {state: rank for rank, state in enumerate(GuestState)}
    single = _single_guests(desired, published)
    left_out = frozenset() if has_all or wanted.search else single
    found = sorted(
        (
            name
            for name in states
            if name not in left_out
            and wanted.finds(name, situation.labels.of(name), addresses.get(name))
        ),
        key=lambda name: (ranks[states[name]], situation.labels.of(name).casefold()),
    )
    page = wanted.page_of(
        found,
        lambda name: {
            "name": name,
            "state": states[name],
            "guests": len(desired.services[name].guests),
            "address": addresses.get(name, ""),
            "needs": first_rows(sorted(desired.services[name].depends_on)),
            "uptime": situation.parts.make(
                "uptime", lambda: uptime.of_service(view, situation, name), None
            ),
        },
    )
    return {**page, "single": len(single)}


def _single_guests(desired: Desired, published: Published) -> frozenset[ServiceName]:
    """Return the services with one guest, and without a route or a dependency."""
    related = set(published)
    for service in desired.services.values():
        if service.depends_on or service.balancer is not None or len(service.guests) != 1:
            related.update((service.name, *service.depends_on))
    return frozenset(desired.services.keys() - related)


def service_view(view: View, situation: Situation, name: ServiceName) -> Fields:
    """Return everything about one service, nothing if no manifest has it."""
    if view.inputs is None or name not in view.inputs.desired.services:
        return {}
    desired, status = view.inputs.desired, situation.status
    service, states = desired.services[name], _states(situation, desired)
    guests = [guest for guest in status.subjects if guest.service == name]
    names = {name, *(guest.name for guest in guests)}
    waiting = [
        one for one in status.awaiting_approval if one.action.subject.split("/")[-1] in names
    ]
    orders = [
        order
        for order in status.listed_orders
        if any(applies_to(order, guest) for guest in guests)
    ]
    users = sorted(one.name for one in desired.services.values() if name in one.depends_on)
    routed = sorted(one.service for one in service.balancer.routes) if service.balancer else []
    survive = worst_first(one for one in status.survive if one.service == name)

    def related(others: list[ServiceName]) -> Fields:
        return situation.folded(others, lambda other: (other, states[other]), GUESTS_SHOWN)

    cards = situation.parts.fields(
        {
            "uptime": lambda: uptime.of_service(view, situation, name),
            "guests": lambda: table_of(
                [
                    guest_cells(situation, situation.records.of(guest))
                    for guest in guests[:GUESTS_SHOWN]
                ],
                total=len(guests),
            ),
            "needs": lambda: related(sorted(service.depends_on)),
            "needed_by": lambda: related(users),
            "publishes": lambda: related(routed),
            "route": lambda: _route(situation, name, _published(desired), states),
            "access": lambda: _access(situation, service),
            "backup": lambda: _backup(situation, service),
            "survive": lambda: {
                "is_declared": service.survive is not None,
                "data_loss_max": _span(service.survive.data_loss_max if service.survive else None),
                "guests": situation.folded(
                    survive, lambda outlook: outlook_document(outlook, situation.now)
                ),
            },
            "approvals": lambda: approval_rows(situation, waiting),
            "orders": lambda: order_rows(situation, orders),
        }
    )
    return {
        "service": {
            "name": name,
            "state": states[name],
            "purpose": service.annotations.get("purpose", ""),
            "owner": service.annotations.get("owner", ""),
            "manifest": service.origin.file,
        },
        **cards,
    }


def _states(situation: Situation, desired: Desired) -> Mapping[ServiceName, GuestState]:
    """Return the state of each service. One that works needs attention if a guest does."""
    found = service_states(situation.status, desired) if situation.is_current else None
    if found is None:
        return dict.fromkeys(desired.services, GuestState.UNKNOWN)
    states = {name: _STATES[found[name]] for name in desired.services}
    for guest in situation.status.subjects:
        before, own = states.get(guest.service), situation.state_of(situation.records.of(guest))
        if before is GuestState.RUNNING and own in PROBLEMS:
            states[guest.service] = GuestState.ATTENTION
        elif before in {GuestState.STOPPED, GuestState.UNKNOWN} and own in {
            GuestState.CHANGING,
            GuestState.WAITING,
        }:
            states[guest.service] = own
    return states


def _published(desired: Desired) -> Published:
    return {
        route.service: (service, route)
        for service in desired.services.values()
        if service.balancer is not None
        for route in service.balancer.routes
    }


def _address(balancer: DesiredService, route: Route) -> str:
    """Return where clients connect: ``https://lab.example.org``, or ``10.0.0.5:5432``."""
    assert balancer.balancer is not None, "it has the route"
    host = route.host or balancer.balancer.address.partition("/")[0] or balancer.name
    scheme, usual = ("https", 443) if route.certificate else ("http", 80)
    if not route.host or (route.request is not None and route.request.protocol == "tcp"):
        return f"[{host}]:{route.listen}" if ":" in host else f"{host}:{route.listen}"
    return f"{scheme}://{host}" + ("" if route.listen == usual else f":{route.listen}")


def _route(
    situation: Situation,
    name: ServiceName,
    published: Published,
    states: Mapping[ServiceName, GuestState],
) -> Fields | None:
    if name not in published:
        return None
    balancer, route = published[name]
    own = {str(Subject(SubjectKind.ROUTE, f"{guest}/{name}")) for guest in balancer.guests}
    verdicts = [one.verdict for one in situation.status.objects if one.name in own]
    holds = [held for verdict in verdicts if (held := held_in(verdict))]
    is_converged = len(verdicts) == len(own) and all(isinstance(v, Converged) for v in verdicts)
    return {
        "address": _address(balancer, route),
        "balancer": (balancer.name, states[balancer.name]),
        "port": route.port,
        "waf": dict(balancer.waf_modes).get(name, ""),
        "works": is_converged and states[name] in {GuestState.RUNNING, GuestState.ATTENTION},
        "problems": [*dict.fromkeys((held.message, held.remedy) for held in holds)],
    }


def _access(situation: Situation, service: DesiredService) -> Fields | None:
    if service.access is None:
        return None
    found = next((one for one in situation.status.access if one.service == service.name), None)
    off = [text for text, _ in found.switched_off] if found is not None else []
    wrong = [*found.proof.wrong] if found is not None and found.proof is not None else []
    return {
        "is_enforced": found and found.is_enforced and not off,
        "allowed": [(one.title, ", ".join(one.addresses)) for one in service.access.allowed],
        "internet": found.internet if found is not None else "",
        "problems": [*off, *wrong],
    }


def _backup(situation: Situation, service: DesiredService) -> Fields:
    policy = service.backup
    found = [situation.backups[name] for name in service.guests if name in situation.backups]
    return {
        "policy": policy
        and {
            "schedule": policy.schedule.text,
            "storage": policy.storage,
            "keep": policy.keep.pve_text(),
            "data_loss_max": _span(policy.data_loss_max),
        },
        "guests": situation.folded(
            found,
            lambda one: {
                "guest": one.guest,
                "message": one.message,
                **backup_cell(situation, one),
            },
            GUESTS_SHOWN,
        ),
    }


def _span(span: timedelta | None) -> str:
    return "" if span is None else format_span(span)
