"""Decide whether a silence covers a problem. Messages, views, metrics and the uptime all ask here.

Only the outages that are listed here can be covered. So a new kind of problem is always sent.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta
from functools import cached_property
from typing import Final

from qlop.model.ids import NodeName
from qlop.model.orders.base import last_to_end
from qlop.model.orders.endless import written_end
from qlop.model.orders.orders import EVERYTHING, Scope, ScopeKind, Silence
from qlop.model.status.down import network_subject
from qlop.model.status.guest_record import GuestRecord, GuestRecords, State, awaits_adoption
from qlop.model.status.node_outage import node_subject
from qlop.model.status.outage import Cause
from qlop.model.status.problem import Problem
from qlop.model.status.status import Status
from qlop.model.verdict import Hold

REMEMBERED_FOR: Final = timedelta(days=7)
"""For so long after its end, a silence still covers the news of what has happened during it."""
START_TIME: Final = timedelta(minutes=3)
"""A suspension may end with its silence. qlop then gets this time to start a guest that is off."""

_CRASHED: Final = "crashed"
_OF_GUEST: Final = frozenset(
    {
        Cause.NOT_RUNNING.value,
        Cause.UNHEALTHY.value,
        Cause.HUNG.value,
        Cause.ON_OFFLINE_NODE.value,
        "health",
        _CRASHED,
        "crashes-often",
        "gateway-failing",
    }
)
"""A missing guest is not among them, because its data may be lost."""
_OF_NODES: Final = frozenset({Cause.NODE_OFFLINE.value, Cause.NODE_SERVICE.value, "unclean-boot"})


class Silences:
    """The silences of a status, also those that have ended lately.

    If several cover the same thing, each method returns the one that lasts longest.
    """

    def __init__(self, status: Status) -> None:
        self._status = status

    def of_problem(self, problem: Problem) -> Silence | None:
        """Return the silence that covers a problem now. For news, the time of its end decides."""
        at = problem.ended_at if problem.is_news else self._status.at
        if at is None:
            return None
        if problem.hold is Hold.HA_MANAGED:
            # A suspended guest that stays off has no outage. This hold only says that it is off.
            guest = self._guests.get(problem.subject)
            return self.of_guest(guest, at) if guest and guest.state is State.OFF else None
        if self._only_lacks_servers(problem):
            return self.covering(Cause.ROUTE_DOWN.value, problem.subjects, at)
        silence = self.covering(problem.code, problem.subjects, at, problem.node)
        if silence is None and problem.code == _CRASHED and problem.since is not None:
            before_start = max(problem.since, at - START_TIME)
            return self.covering(problem.code, problem.subjects, before_start, problem.node)
        return silence

    def _only_lacks_servers(self, problem: Problem) -> bool:
        """Return whether a route is held because all guests of its service are down."""
        if problem.hold is not Hold.LOAD_BALANCER or not problem.subject.startswith("route/"):
            return False
        guests = self._serving.get(problem.subject.rpartition("/")[2], ())
        return bool(guests) and all(guest.outage for guest in guests)

    def covering(
        self, code: str, subjects: tuple[str, ...], at: datetime, node: NodeName | None = None
    ) -> Silence | None:
        """Return the silence that covers a problem with this code at a time, None if none does."""
        if not self._status.silences or not subjects:
            return None
        if code in _OF_GUEST:
            guest = self._guests.get(subjects[0])
            return self.of_guest(guest, at, node) if guest else None
        if code in _OF_NODES:
            nodes = (own.name for own in self._status.nodes if node_subject(own.name) in subjects)
            return _of_all(self.of_node(name, at) for name in nodes)
        if code in {Cause.NETWORK_LOST.value, Cause.NO_GUEST_ANSWERS.value}:
            silent = self._silent_guests(code, subjects[0])
            return _of_all(self.of_guest(guest, at) for guest in silent)
        if code == Cause.ROUTE_DOWN.value:
            _, balancer, service = subjects[0].split("/")
            return self._of_route(balancer, service, at)
        if code == Cause.NO_QUORUM.value:  # It also stops the guests of the other nodes.
            return last_to_end(order for order in self._at(at) if order.scope == EVERYTHING)
        return None

    def of_guest(
        self, guest: GuestRecord, at: datetime, node: NodeName | None = None
    ) -> Silence | None:
        """Return the silence of a guest that is on ``node``, by default on its present one."""
        return last_to_end(order for order in self._at(at) if includes(order, guest, node))

    def of_outages(self, guest: GuestRecord) -> Silence | None:
        """Return the silence that covers the outage of a guest now, or would cover one."""
        if guest.outage is not None and guest.outage.cause.value not in _OF_GUEST:
            return None
        return self.of_guest(guest, self._status.at)

    def of_node(self, name: NodeName, at: datetime) -> Silence | None:
        """Return the silence of a node itself."""
        return last_to_end(silence for silence in self._at(at) if includes_node(silence, name))

    def of_service(self, name: str, at: datetime) -> Silence | None:
        """Return the silence that explains why no guest of a service answers."""
        return _of_all(self.of_guest(guest, at) for guest in self._serving.get(name, ()))

    def _of_route(self, balancer: str, service: str, at: datetime) -> Silence | None:
        guest = self._guests.get(balancer)
        return (self.of_guest(guest, at) if guest else None) or self.of_service(service, at)

    def _silent_guests(self, code: str, subject: str) -> Iterable[GuestRecord]:
        for guest in self._guests.values():
            health = guest.health
            if health is None or guest.state is State.OFF:
                continue
            if code == Cause.NO_GUEST_ANSWERS.value:
                if health.is_cut_off:
                    yield guest
            elif health.lost_network and network_subject(health.lost_network) == subject:
                yield guest

    def _at(self, at: datetime) -> Iterable[Silence]:
        if at == self._status.at:  # An order may be newer than the beginning of this cycle.
            begun = (silence for silence in self._status.silences if not silence.is_planned(at))
            return (silence for silence in begun if not silence.has_ended(at))
        return (silence for silence in self._status.silences if silence.has_lasted_at(at))

    @cached_property
    def _guests(self) -> dict[str, GuestRecord]:
        return {guest.name: guest for guest in GuestRecords(self._status)}

    @cached_property
    def _serving(self) -> dict[str, list[GuestRecord]]:
        serving: dict[str, list[GuestRecord]] = {}
        for guest in self._guests.values():
            if guest.declared is not None and guest.declared.is_in_service:
                serving.setdefault(guest.declared.service, []).append(guest)
        return serving


def includes(silence: Silence, guest: GuestRecord, node: NodeName | None = None) -> bool:
    """Return whether a silence is for a guest. Its VMID outlasts a new name and an adoption."""
    match silence.scope.kind:
        case ScopeKind.ALL:
            return True
        case ScopeKind.NODE:
            return silence.scope.name == (node or guest.node)
        case ScopeKind.SERVICE:
            return guest.declared is not None and silence.scope.name == guest.declared.service
        case ScopeKind.GUEST:
            return _is_for_guest(silence, guest)


def _is_for_guest(silence: Silence, guest: GuestRecord) -> bool:
    has_name = silence.scope.name == guest.name
    # Until its adoption, the guest with the VMID of a manifest may be any other.
    is_managed = guest.declared is not None and not awaits_adoption(guest.declared)
    if is_managed and has_name:
        return True
    if silence.is_vmid_reused:
        return False
    if silence.vmid is None or silence.vmid != guest.vmid:
        return has_name
    if silence.guest is not None:
        return True
    # Release 1.6 has stored no hardware id, so the guest must have had the name in PVE.
    name = silence.scope.name.removesuffix(f" ({silence.vmid})")
    if has_name and guest.declared is not None:
        name = guest.declared.declared_name or name
    return name in guest.names_in_pve


def includes_node(silence: Silence, name: NodeName) -> bool:
    """Return whether a silence is for a node itself."""
    return silence.scope in {EVERYTHING, Scope(kind=ScopeKind.NODE, name=name)}


def _of_all(silences: Iterable[Silence | None]) -> Silence | None:
    """Return the silence that ends first, None unless each part has one."""
    found = []
    for silence in silences:
        if silence is None:
            return None
        found.append(silence)
    return min(found, key=lambda silence: written_end(silence.until), default=None)
