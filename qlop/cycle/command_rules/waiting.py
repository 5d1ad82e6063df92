"""The changes and fuses that wait for a person, as commands read them from the status.

The daemon may be older or newer than the command. So each key may be missing, and an impact may
be unknown.
"""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Protocol

from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId, ServiceName
from qlop.model.text.json_value import Plain, documents_in, json_value, texts_in
from qlop.model.times.windows import Span
from qlop.model.value_class import value_class


@value_class
class Request:
    """A change that waits for an approval."""

    id: str
    """The short id that people type."""
    action: ActionId
    subject: str
    guest: str
    """The subject, or the guest to which a changed job or rule belongs."""
    summary: str
    lines: Sequence[str]
    """The whole description."""
    impact: str
    changes: Plain
    """The old and the new values. Commands only compare them."""
    undoes: bool
    """Whether it undoes a change in PVE."""
    endangers_others: bool
    leaves_disk: bool
    remounts: bool
    """It mounts a disk that a person may have unmounted."""
    needs_force: bool
    needs_own_answer: bool
    opening: Span | None = None
    """The time for which it is foreseen."""

    def has_impact(self, impact: Impact) -> bool:
        """Return whether the change has exactly this impact."""
        return self.impact == json_value(impact)

    @property
    def interrupts(self) -> bool:
        """Return whether users may notice the change."""
        return not (self.has_impact(Impact.NONE) or self.has_impact(Impact.HOT))

    @property
    def loses_data(self) -> bool:
        """Return whether the change loses data."""
        return self.has_impact(Impact.DATA_LOSS)


@value_class
class WaitingFuse:
    """A fuse that holds a plan, or will hold one, until a person approves its fingerprint."""

    fingerprint: str
    message: str
    actions: frozenset[ActionId]
    services: frozenset[ServiceName]
    """The services that were removed from the manifests."""
    opening: Span | None = None
    """The time for which it is foreseen."""


class Waiting(Protocol):
    """The part of the status that approvals refer to."""

    @property
    def awaiting_approval(self) -> Sequence[Request]:
        """Return the waiting changes."""

    @property
    def fuses(self) -> Sequence[WaitingFuse]:
        """Return the fuses that hold a plan."""

    @property
    def holds(self) -> Mapping[str, str]:
        """Return the hold of each guest, with its remedy."""

    def guests_of(self, service: str) -> list[str]:
        """Return the guests of a service."""


def requests_in(documents: Plain) -> list[Request]:
    """Return the requests in a list of ``approval_document``."""
    return [_request(document) for document in documents_in(documents)]


def fuses_in(documents: Plain) -> list[WaitingFuse]:
    """Return the fuses in a list of the status or of the foresight."""
    return [_fuse(document) for document in documents_in(documents)]


def _request(document: Mapping[str, Plain]) -> Request:
    subject = str(document.get("subject", ""))
    return Request(
        id=str(document.get("id", "")),
        action=ActionId(str(document.get("action", ""))),
        subject=subject,
        guest=str(document.get("guest", subject)),
        summary=str(document.get("summary", "")),
        lines=texts_in(document.get("text")),
        impact=str(document.get("impact", "")),
        changes=document.get("changes"),
        undoes=bool(document.get("undoes")),
        endangers_others=bool(document.get("endangers_others")),
        leaves_disk=bool(document.get("leaves_disk")),
        remounts=bool(document.get("remounts")),
        needs_force=bool(document.get("needs_force")),
        needs_own_answer=bool(document.get("needs_own_answer")),
        opening=_opening(document),
    )


def _fuse(document: Mapping[str, Plain]) -> WaitingFuse:
    return WaitingFuse(
        fingerprint=str(document.get("fingerprint", "")),
        message=str(document.get("message", "")),
        actions=frozenset(map(ActionId, texts_in(document.get("actions")))),
        services=frozenset(map(ServiceName, texts_in(document.get("services")))),
        opening=_opening(document),
    )


def _opening(document: Mapping[str, Plain]) -> Span | None:
    opening = document.get("opening")
    if not isinstance(opening, Mapping):
        return None
    since = datetime.fromisoformat(str(opening["since"]))
    return since, datetime.fromisoformat(str(opening["until"]))
