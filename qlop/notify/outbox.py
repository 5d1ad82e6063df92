"""Remember which problems were reported, and which notices each destination still has to get."""

from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Final

import structlog
from pydantic import BaseModel, Field

from qlop.model.status.problem import Proof
from qlop.model.status.topic import Topic

NOTICES_MAX: Final = 10_000
"""More notices are not kept for a destination that is down. Its next message has their number."""

log = structlog.get_logger(__name__)


@dataclass(frozen=True, slots=True, kw_only=True)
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


@dataclass(frozen=True, slots=True, kw_only=True)
class Notice:
    """A problem has begun or, with ``ended_at``, ended."""

    problem: Told
    since: datetime
    ended_at: datetime | None = None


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
    keys_version: int = 1
    """The form of the keys in ``reported``."""

    @property
    def end(self) -> int:
        """Return the number that the next notice gets."""
        return self.first + len(self.notices)

    def add(self, notice: Notice) -> None:
        """Add a notice for all destinations."""
        if notice.ended_at is None:
            self.reported[notice.problem.key] = notice
        else:
            del self.reported[notice.problem.key]
        self.notices.append(notice)
        self._forget_before(self.end - NOTICES_MAX)

    def add_first_risks(self, summary: Collection[Notice], risks: Collection[Notice]) -> None:
        """Add the summary for all destinations. Only the end of each risk is sent by itself."""
        self.reported |= {one.problem.key: one for one in risks}
        self.notices += summary
        self.has_first_risks = True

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


def load(file: Path) -> Outbox:
    """Return the saved outbox. Without a valid file, current problems are reported again."""
    try:
        return Outbox.model_validate_json(file.read_bytes())
    except FileNotFoundError:
        return Outbox()
    except (OSError, ValueError) as error:
        log.warning("earlier notifications not read", file=str(file), error=type(error).__name__)
        return Outbox()
