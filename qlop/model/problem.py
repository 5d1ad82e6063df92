"""Describe the problems that people are notified of."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import timedelta
from enum import Enum
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:  # The settings need only the topics.
    from qlop.model.status import Status

SLOW: Final = 10
"""Problems that users don't notice yet are reported after this many times the delay."""

DOWN: Final = "down/"
"""The beginning of the key of an outage. All other problems are under "needs you" in the status."""


class Topic(Enum):
    """What a notification is about, the most urgent first."""

    OUTAGES = "outages"
    APPROVALS = "approvals"
    BACKUPS = "backups"
    HOLDS = "holds"
    DAEMON = "daemon"


class Proof(Enum):
    """What must be known before a problem that is no longer visible has ended."""

    NONE = "none"
    CLUSTER = "cluster"
    """The cluster was read."""
    WORKING = "working"
    """The guest runs and is healthy, or should not run any more."""
    ROUTE = "route"
    """The route is converged, or was removed."""
    VERDICT = "verdict"
    BACKUP = "backup"
    DUMP = "dump"
    """A newer dump was verified."""
    GATEWAY = "gateway"
    """The VPN or WAF has reported that it works."""
    SURVIVE = "survive"
    """The guest is ready for the death of its node."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Problem:
    """A problem. Its ``key`` stays the same while its texts may change."""

    key: str
    topic: Topic
    title: str
    details: tuple[str, ...] = ()
    subject: str = ""
    proof: Proof = Proof.CLUSTER
    is_request: bool = False
    """It asks for an approval, so it is useless after the decision."""
    is_news: bool = False
    """It tells of something that has happened, so its end is not reported."""


Problems = Iterator[tuple[Problem, timedelta]]
"""Problems, each with the time that it must last before it is reported."""
FindProblems = Callable[["Status", timedelta], Problems]
"""Receives the status, and the delay of the settings."""


def of_findings(code: str, topic: Topic, status: "Status", delay: timedelta) -> Problems:
    """Yield a problem for each finding with ``code``."""
    for one in status.findings:
        if one.code == code:
            title, details = f"{one.title}.", (one.detail, one.hint)
            yield Problem(key=one.title, topic=topic, title=title, details=details), SLOW * delay
