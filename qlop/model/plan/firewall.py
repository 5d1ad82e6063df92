"""Describe a change of a service's firewall rules, and the paths that prove them."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime

from qlop.model.desired.features.balancer import Route
from qlop.model.desired.features.firewall import Access
from qlop.model.desired.state import Desired
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.history.firewall import AccessProbed
from qlop.model.ids import ServiceName
from qlop.model.observed.firewall import (
    FirewallQuestion,
    GuestPlace,
    Rule,
    ServiceFirewall,
    Version,
)

RULES = "rules"
"""The option of an action with the digest of the rules that it writes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Place:
    """Where a probe starts: in a VM, on an SSH server, or else on the machine of qlop."""

    name: str
    guest: GuestPlace | None = None
    ssh: tuple[str, int] | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class ProbePath:
    """A TCP connection that must be open if it is declared, and shut otherwise."""

    place: Place
    address: str
    port: int
    is_declared: bool

    @property
    def title(self) -> str:
        """Return the path for people: ``wards to 10.10.20.11:443``."""
        host = f"[{self.address}]" if ":" in self.address else self.address
        return f"{self.place.name} to {host}:{self.port}"


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupContent:
    """A version of a group. The last rule is for all undeclared connections."""

    version: Version
    rules: tuple[Rule, ...]
    sets: Mapping[str, tuple[str, ...]]


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestEdit:
    """A guest that gets or loses the rule for the group. ``options`` are written with the rule."""

    place: GuestPlace
    mark: OwnerMark | None
    hardware_id: str
    options: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessChange:
    """The writes of one action. Nothing is sent unless PVE still has ``found``.

    Without ``content`` and ``guests``, the action only deletes the rules of invalid versions.
    """

    question: FirewallQuestion
    found: ServiceFirewall
    mark: str
    content: GroupContent | None = None
    guests: tuple[GuestEdit, ...] = ()
    paths: tuple[ProbePath, ...] = ()
    """The declared paths that the change could shut."""
    own_addresses: tuple[str, ...] | None = None
    """The addresses from which qlop may connect afterwards. None if nothing is dropped."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AccessStatus:
    """What is known about the access to a service."""

    service: ServiceName
    declared: Access
    is_enforced: bool
    """Undeclared connections to all known guests are dropped."""
    switched_off: tuple[tuple[str, str], ...]
    """Each level of the firewall that is off, with the steps to switch it on."""
    paths: tuple[ProbePath, ...]
    gaps: tuple[str, ...]
    """What no probe can show, and why."""
    setup: str
    proof: AccessProbed | None
    """The last probes of these rules and paths."""
    blocked_at: datetime | None
    internet: str
    """One sentence on whether the internet reaches the service."""
    is_due: bool


def route_to(desired: Desired, service: ServiceName, balancer: ServiceName) -> Route:
    """Return the route of a service on the balancer that publishes it."""
    found = desired.services[balancer].balancer
    assert found is not None, "the manifests were checked"
    return next(route for route in found.routes if route.service == service)


def group_rule(group: str) -> Rule:
    """Return the rule of a guest that includes a group."""
    return {"type": "group", "action": group, "enable": "1", "comment": "Managed by qlop"}


def includes(rule: Rule, group: str) -> bool:
    """Return whether a rule of a guest names a group, also if it is disabled."""
    return (rule.get("type"), rule.get("action")) == ("group", group)
