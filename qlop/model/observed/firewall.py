"""Describe what PVE's firewall has for one service: its group, its IP sets, its guests.

Each change of a group is a new version, with rules and sets of its own. The comment of the group
names the valid version. PVE has no transaction for rules, and nodes load them in the middle of a
change. So old rules are never edited: an undo deletes the other versions, and needs no journal.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime
from hashlib import sha256

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.observed.cluster_object import COMMENT, ObservedObject
from qlop.model.observed.reading import Known, Unknown
from qlop.model.subject import Subject, SubjectKind

GROUP_NAME_MAX = 18

Rule = Mapping[str, str]
"""The options of a rule, as PVE accepts them."""

_HEAD = re.compile(r"Version ([0-9]{1,9}), (report|enforce), rules (\w+) \[")
_VERSION = re.compile(r"(?:qlop |[a-z0-9-]+_)v([0-9]{1,9})[ _]")


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestPlace:
    """The parts of the API path of a guest's firewall."""

    vmid: VmId
    kind: GuestKind
    node: NodeName


@dataclass(frozen=True, slots=True, kw_only=True)
class FirewallQuestion:
    """A service whose firewall must be read, with its guests."""

    service: ServiceName
    guests: tuple[GuestPlace, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class GuestFirewall:
    """The options and rules of a guest."""

    options: Mapping[str, str] = field(default_factory=dict)
    rules: tuple[Rule, ...] = ()

    @property
    def is_on(self) -> bool:
        """Return whether the firewall of the guest is switched on."""
        return self.options.get("enable") == "1"


@dataclass(frozen=True, slots=True, kw_only=True)
class Version:
    """A version of a group. ``digest`` identifies its mode and what it allows."""

    number: int = 0
    is_enforced: bool = False
    digest: str = "none"

    @property
    def text(self) -> str:
        """Return the beginning of the group's comment."""
        mode = "enforce" if self.is_enforced else "report"
        return f"Version {self.number}, {mode}, rules {self.digest}"


@dataclass(frozen=True, slots=True, kw_only=True)
class ServiceFirewall:
    """The firewall of a service. ``group`` is None if it has no security group."""

    is_cluster_on: bool
    group: ObservedObject | None = None
    rules: tuple[Rule, ...] = ()
    sets: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    """The members of the IP sets with the mark of this service."""
    guests: Mapping[VmId, GuestFirewall] = field(default_factory=dict)

    @property
    def version(self) -> Version | None:
        """Return the valid version: number 0 without a group, None if its comment is damaged."""
        if self.group is None:
            return Version()
        found = _HEAD.match(self.group.options[COMMENT])
        if found is None:
            return None
        return Version(number=int(found[1]), is_enforced=found[2] == "enforce", digest=found[3])

    @property
    def has_leftovers(self) -> bool:
        """Return whether there are rules or sets of another version than the valid one."""
        valid = (self.version or Version()).number
        sets = self.sets if valid else ()  # Before that, a renamed group may still use them.
        texts = (*sets, *(rule.get(COMMENT, "") for rule in self.rules))
        return any(version_in(text) not in {None, valid} for text in texts)


@dataclass(frozen=True, slots=True, kw_only=True)
class FirewallReading:
    """The answer to a question at the time ``read_at``."""

    question: FirewallQuestion
    found: Known[ServiceFirewall] | Unknown
    read_at: datetime = field(compare=False)


@dataclass(frozen=True, slots=True, kw_only=True)
class LoggedConnection:
    """A connection that no declared rule of ``group`` has allowed."""

    at: datetime
    group: str
    source: str
    protocol: str
    port: int
    """0 for protocols without ports."""


def access_of(service: ServiceName) -> Subject:
    """Return the subject for the firewall rules of a service."""
    return Subject(SubjectKind.ACCESS, service)


def service_of(subject: str) -> ServiceName | None:
    """Return the service whose firewall rules a subject is, None for other subjects."""
    kind, _, name = subject.partition("/")
    return ServiceName(name) if kind == SubjectKind.ACCESS.value and name else None


def group_name(service: ServiceName) -> str:
    """Return the name of a service's security group. A long name ends with a digest."""
    name = f"qlop-{service}"
    digest = sha256(service.encode()).hexdigest()[:5]
    return name if len(name) <= GROUP_NAME_MAX else f"{name[: GROUP_NAME_MAX - 6]}-{digest}"


def version_in(text: str) -> int | None:
    """Return the version in the name of a set or the comment of a rule, None if it has none."""
    found = _VERSION.match(text)
    return int(found[1]) if found is not None else None
