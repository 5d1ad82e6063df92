"""Describe faults: what goes wrong, and with which calls or tasks.

``Cluster.arm`` and ``pvesim do fault`` activate a ``Fault``. Random choices use the seed of the
cluster, so two runs fail in the same way.
"""

import fnmatch
from collections.abc import Container
from dataclasses import dataclass, field
from enum import Enum


class Effect(Enum):
    """What a fault does to a matching call or task."""

    REFUSE = "refuse"
    """The contacted node refuses the connection. The call is not carried out."""
    CONNECT = "595"
    """The proxy can't reach the node that should carry out the call. The call is not carried out.
    """
    PIPE = "596"
    """The connection between proxy and daemon breaks: 596 ``Broken pipe``. The call is carried
    out."""
    SERVER = "5xx"
    """An error status (``status``, ``text``). The call is not carried out."""
    SLOW = "slow"
    """The answer takes ``seconds`` longer."""
    HALF = "half"
    """The call is carried out. The answer stops in the middle."""
    LOSE = "lose-answer"
    """The call is carried out. No answer is sent."""
    LOCKED = "locked"
    """The guest's lock file stays locked: 500 after 10 s. The call is not carried out."""
    NODE_DOWN = "node-down"
    """The node of the call loses power for ``seconds``, before it handles the call."""
    QUORUM_LOST = "quorum-lost"
    """The cluster loses its quorum for ``seconds``."""
    STALE = "stale-list"
    """The resource list does not change for ``seconds``."""
    UNKNOWN = "unknown-status"
    """The resource list shows the guest ``vmid`` as ``unknown``. Without ``vmid``: all guests."""
    TASK = "task-fails"
    """A task of the type ``task`` fails after ``seconds``, before it is finished, with ``text``.
    """
    SPOIL = "task-spoiled"
    """A task of the type ``task`` completes its work, but ends with ``text``."""
    FULL = "storage-full"
    """The storage ``storage`` has no space left for ``seconds``."""
    CLOCK = "clock-jump"
    """The cluster's clocks jump by ``seconds``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Match:
    """The calls or tasks that a fault affects. An omitted field matches everything.

    ``route`` is a shell pattern for ``METHOD /path/{template}`` or ``METHOD /real/path``. ``node``
    is the contacted node or the node in the path.
    """

    route: str = "*"
    node: str = ""
    vmid: int | None = None
    task: str = "*"
    storage: str = ""

    def affects_call(self, method: str, template: str, path: str, nodes: Container[str]) -> bool:
        """Return whether the fault affects a call."""
        names = (f"{method} {template}", f"{method} {path}")
        if not any(fnmatch.fnmatchcase(name, self.route) for name in names):
            return False
        if self.node and self.node not in nodes:
            return False
        return self.vmid is None or f"/{self.vmid}/" in f"{path}/"

    def affects_task(self, kind: str, subject: str, node: str) -> bool:
        """Return whether the fault affects a task."""
        if not fnmatch.fnmatchcase(kind, self.task):
            return False
        if self.node and self.node != node:
            return False
        return self.vmid is None or subject == str(self.vmid)


@dataclass(slots=True, kw_only=True)
class Fault:
    """An ``effect`` on the calls or tasks that ``match``.

    The first ``skip`` matches are not affected, then ``times`` matches are (``None``: all), each
    with probability ``share``. ``hits`` counts the affected ones.
    """

    effect: Effect
    match: Match = field(default_factory=Match)
    times: int | None = 1
    skip: int = 0
    share: float = 1.0
    seconds: float = 30.0
    status: int = 500
    text: str = ""
    hits: int = 0
    seen: int = 0

    def draws(self, chance: float) -> bool:
        """Return whether the fault affects this match. ``chance`` is a random number in [0, 1)."""
        self.seen += 1
        if self.seen <= self.skip or (self.times is not None and self.hits >= self.times):
            return False
        if chance >= self.share:
            return False
        self.hits += 1
        return True
