"""Find in the journal when guests went missing, and who deleted them."""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from datetime import datetime

from qlop.model.history.records import GuestsSeen, JournalRecord
from qlop.model.ids import ServiceName, VmId


@dataclass(frozen=True, slots=True, kw_only=True)
class LostGuest:
    """A guest went missing. Without ``by``, ``at`` is when qlop noticed it."""

    at: datetime
    subject: str
    service: ServiceName
    vmid: VmId
    by: str = ""

    @property
    def summary(self) -> str:
        """Return what happened."""
        guest = f"{self.subject} ({self.vmid})"
        return f"{self.by} deleted {guest}" if self.by else f"qlop noticed that {guest} is missing"


def lost_guests(records: Iterable[JournalRecord], name: str | None) -> list[LostGuest]:
    """Return each loss of a guest, oldest first. With ``name``, only of this guest or service."""
    found: list[LostGuest] = []
    newest: dict[VmId, int] = {}
    for record in records:
        if not isinstance(record, GuestsSeen):
            continue
        for guest in record.vanished:
            if guest.replica is not None and name in {None, guest.name, guest.replica[0]}:
                newest[guest.vmid] = len(found)
                found.append(
                    LostGuest(
                        at=record.at, subject=guest.name, service=guest.replica[0], vmid=guest.vmid
                    )
                )
            else:
                newest.pop(guest.vmid, None)
        for deletion in record.deletions:
            if deletion.vmid in newest and deletion.by:
                lost = found[newest[deletion.vmid]]
                found[newest[deletion.vmid]] = replace(
                    lost, by=deletion.by, at=min(deletion.at or lost.at, lost.at)
                )
    return found
