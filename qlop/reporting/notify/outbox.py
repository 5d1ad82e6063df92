"""Remember which problems were reported, and which notices each destination still has to get."""

import re
from collections.abc import Collection
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Final

from pydantic import BaseModel, Field

from qlop.adapters.state import table
from qlop.adapters.state.store import NOT_SAVED, READ_ONLY, StateFile, StateStore
from qlop.model.features.risks import RiskKind
from qlop.model.ids import NodeName, VmId
from qlop.model.orders.base import GuestIdentity
from qlop.model.status.problem import Proof
from qlop.model.status.topic import Topic
from qlop.model.value_class import value_class
from qlop.reporting.problems.crashes import CRASHES_OFTEN

NOTICES_MAX: Final = 10_000
"""More notices are not kept for a destination that is down. Its next message has their number."""
ENDS_KEPT: Final = timedelta(days=3)
"""No news is about an older incident."""
_BELOW_EACH_LEVEL: Final = -1
"""A problem that was sent with this level is sent again, because it seems to be worse."""

_REMEMBERED: Final = {
    table.GUESTS: CRASHES_OFTEN,
    table.NODES: "node-clock/",
    table.DAMAGE: rf"risk/\d+/{RiskKind.DAMAGED.value}",
}
"""The keys of the problems that would seem resolved after the loss of a file."""
OF_ONE_MACHINE: Final = f"warning/(own-disk-low|{NOT_SAVED}|{READ_ONLY})/"
"""The keys of the problems whose end the other machine of a pair can't see."""


@value_class
class Told:
    """What was sent of a problem. The fields are stored, and mean the same as in ``Problem``."""

    key: str
    topic: Topic
    title: str
    details: tuple[str, ...] = ()
    subject: str = ""
    proof: Proof = Proof.CLUSTER
    is_request: bool = False
    is_news: bool = False
    level: int = 0


@value_class
class Disks:
    """Where the data of a guest was when its outage began, and what has happened to it since."""

    vmid: VmId | None
    node: NodeName | None
    is_other_guest: bool = False
    was_shut_down: bool = False
    loss: str = ""
    """The sentences about a restore or a rollback by a person."""
    replica: str = ""
    """The sentences about a start on another node, without its local disks."""


@value_class
class Notice:
    """The notification that a problem has begun or, with ``ended_at``, ended."""

    problem: Told
    since: datetime
    ended_at: datetime | None = None
    cause: Told | None = None
    """The problem under which the page shows this one."""
    remedies: tuple[str, ...] | None = None
    """The values of all remedies that were sent for an outage. Earlier releases stored none."""
    parts: tuple[str, ...] | None = None
    """The parts that were bad when it was sent."""
    is_update: bool = False
    """The outage was sent before, with another remedy."""
    disks: Disks | None = None
    outcome: tuple[str, ...] = ()
    """The lines below "Resolved"."""
    has_lost_data: bool = False
    guest: GuestIdentity | None = None
    """The unmanaged guest of an outage, whose key has only its VMID."""


class Outbox(BaseModel):
    """Everything that must survive a restart. Notices are numbered from 0."""

    reported: dict[str, Notice] = Field(default_factory=dict)
    """The problems that have not ended, by key."""
    notices: list[Notice] = Field(default_factory=list)
    first: int = 0
    """The number of the first of ``notices``."""
    positions: dict[str, int] = Field(default_factory=dict)
    """The number of the next notice for each destination."""
    has_first_risks: bool = False
    """The risks that existed at the first start, or at the upgrade, were reported."""
    has_first_protections: bool = False
    """The same for broken protections, which releases up to 1.3 did not look for."""
    keys_version: int = 1
    """The form of the keys in ``reported``."""
    ends: dict[str, datetime] = Field(default_factory=dict)
    """When the recently resolved outages have ended, by key."""
    accepted: list[str] = Field(default_factory=list)
    """The keys of the outages that people have accepted."""

    @property
    def end(self) -> int:
        """Return the number that the next notice gets."""
        return self.first + len(self.notices)

    def add(self, notice: Notice) -> None:
        """Add a notice for all destinations."""
        if notice.ended_at is None and notice.is_update:
            # People search for "Resolved" with the title of the first message.
            told = replace(notice.problem, title=self.reported[notice.problem.key].problem.title)
            self.reported[told.key] = replace(notice, problem=told)
        elif notice.ended_at is None:
            self.reported[notice.problem.key] = notice
        else:
            del self.reported[notice.problem.key]
            if notice.problem.topic is Topic.OUTAGES and not notice.problem.is_news:
                self.ends[notice.problem.key] = notice.ended_at
        self.notices.append(notice)
        self._forget_before(self.end - NOTICES_MAX)

    def forget(self, keys: str) -> None:
        """End the problems whose keys match a pattern, without a word. One that lasts is sent again."""
        self.reported = {
            key: sent for key, sent in self.reported.items() if not re.match(keys, key)
        }

    def has_told(self, keys: Collection[str], since: datetime) -> bool:
        """Return whether one of these outages was sent, and lasted beyond ``since``."""
        return any(key in self.reported or self.ends.get(key, since) > since for key in keys)

    def forget_old_ends(self, now: datetime) -> None:
        """Forget the ends that can no longer have told any news."""
        self.ends = {key: at for key, at in self.ends.items() if now - at <= ENDS_KEPT}

    def follow(self, watcher: Outbox) -> None:
        """Go on from what a watcher has delivered. An open outage is sent again, or resolved."""
        undelivered = {notice.problem.key for notice in watcher.notices}
        for key, notice in watcher.reported.items():
            if key in undelivered:
                continue
            if notice.problem.is_news or key.startswith(CRASHES_OFTEN):
                self.reported[key] = notice
            elif notice.problem.topic is Topic.OUTAGES:
                told = replace(notice.problem, level=_BELOW_EACH_LEVEL)
                self.reported[key] = replace(notice, problem=told, remedies=None)
        self.notices = [notice for notice in watcher.notices if notice.ended_at is not None]
        self.ends = {key: at for key, at in watcher.ends.items() if key not in undelivered}

    def add_first_risks(self, summary: Collection[Notice], risks: Collection[Notice]) -> None:
        """Add the summary for all destinations. Only the end of each risk is sent by itself."""
        self.reported |= {one.problem.key: one for one in risks}
        self.notices += summary
        self.has_first_risks = self.has_first_protections = True

    def use_destinations(self, ids: Collection[str]) -> None:
        """Keep notices for these destinations.

        A new one gets all notices that wait, because it may be a corrected one.
        """
        self.positions = {one: self.positions.get(one, self.first) for one in ids}

    def waiting(self, destination: str) -> tuple[list[Notice], int]:
        """Return the notices that a destination still needs, and how many were forgotten."""
        offset = self.positions.get(destination, self.end) - self.first
        return self.notices[max(offset, 0) :], max(-offset, 0)

    def note_delivery(self, destination: str, end: int) -> None:
        """Note that a destination has all notices before the number ``end``."""
        if destination in self.positions:
            self.positions[destination] = end
            self._forget_before(min(self.positions.values()))

    def _forget_before(self, number: int) -> None:
        if number > self.first:
            del self.notices[: number - self.first]
            self.first = number


def load(store: StateStore) -> Outbox:
    """Return the saved outbox. Without a valid file, current problems are reported again.

    The first outbox of a managing daemon follows that of its watcher, as its crashes do.
    """
    file = StateFile(store, table.NOTIFICATIONS, Outbox)
    outbox = stored = file.load(Outbox())
    if file.is_inherited:
        outbox = Outbox()
        outbox.follow(stored)
    for kind, keys in _REMEMBERED.items():
        if outbox.reported and not store.intact(store.source_of(kind)):
            outbox.forget(keys)
    return outbox
