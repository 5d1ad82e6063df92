"""Describe a plan that is shown but not carried out."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from qlop.model.desired.commit import Commit
from qlop.model.features.drain import NodeFailure
from qlop.model.finding import Finding
from qlop.model.ids import GuestName
from qlop.model.plan.plan import Plan, Planned


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """A plan that is shown but not carried out. ``plan`` is None if no plan was possible."""

    plan: Plan | None
    is_seen_whole: bool
    """Whether the whole cluster could be read. If not, the plan is not shown."""
    later: tuple[Planned, ...] = ()
    """Expected actions of later cycles."""
    later_is_whole: bool = True
    findings: tuple[Finding, ...] = ()
    problem: str = ""
    """Why the plan is not reliable. Empty if it is."""
    gaps: tuple[str, ...] = ()
    seen_at: datetime | None = None
    commit: Commit | None = None
    """The commit with the manifests, None if they come from a directory."""
    usual_downtimes: Mapping[GuestName, timedelta] = field(default_factory=dict)
    """How long each guest was usually down when qlop interrupted it."""
    node_failures: tuple[NodeFailure, ...] = ()
    """What would happen if each node failed, after the planned actions."""
    zone: str = "UTC"
    """The time zone of the site."""
