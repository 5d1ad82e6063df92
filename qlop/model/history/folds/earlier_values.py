"""Remember which entries of each value record are qlop's own.

Everybody who may edit the notes of a guest can edit its value record. So each write of qlop leaves
a proof of its own entries in the journal. Older versions left none. Until the first proof of a
guest, the values that their journal shows as overwritten take its place.
"""

from collections.abc import Iterator, Sequence

from qlop.model.desired.change_policy import POWER
from qlop.model.guest.value_record import is_address, proof_of
from qlop.model.history.by_hand import SIZE, HandState, Watched
from qlop.model.history.records import GuestsSeen, History, Intended, JournalRecord
from qlop.model.ids import VmId

_CHECKSUM = "#"
"""The start of a long or secret value in ``Watched``. Its checksum is short enough to be forged."""


class EarlierValues:
    """``History.confirmed_values``, updated with each new record."""

    def __init__(self) -> None:
        self.confirmed: dict[VmId, frozenset[str]] = {}
        self._overwritten: dict[VmId, frozenset[str]] = {}
        self._written: dict[VmId, frozenset[str]] = {}
        self._intended: dict[VmId, frozenset[str]] = {}

    def watch(self, guest: Watched) -> None:
        """Note the values that qlop is about to overwrite in a guest without proofs."""
        if guest.vmid in self._written:
            return
        if proofs := frozenset(_overwritten_values(guest)):
            self._overwritten[guest.vmid] = self._overwritten.get(guest.vmid, proofs) | proofs
            self._update(guest.vmid)

    def intend(self, intended: Intended) -> None:
        """Add the proofs of a write. PVE may store the notes although the write fails."""
        if intended.confirmed is not None:
            self._intended[intended.vmid] = frozenset(intended.confirmed)
            self._update(intended.vmid)

    def succeed(self, intended: Intended) -> None:
        """Drop the proofs of entries that have ended, so that nobody can put them back."""
        if intended.confirmed is not None:
            self._written[intended.vmid] = frozenset(intended.confirmed)
            self._overwritten.pop(intended.vmid, None)
            self._update(intended.vmid)

    def _update(self, vmid: VmId) -> None:
        proofs = frozenset[str]()
        for source in (self._overwritten, self._written, self._intended):
            proofs |= source.get(vmid, frozenset())
        if proofs:
            self.confirmed[vmid] = proofs
        else:
            self.confirmed.pop(vmid, None)


def proving_records(records: Sequence[JournalRecord], history: History) -> frozenset[int]:
    """Return the indexes of the ``GuestsSeen`` that a compaction must keep for their proofs."""
    newest: dict[tuple[VmId, str], int] = {}
    for index, record in enumerate(records):
        if not isinstance(record, GuestsSeen):
            continue
        for guest in record.watched:
            confirmed = history.confirmed_values.get(guest.vmid, frozenset())
            for proof in confirmed.intersection(_overwritten_values(guest)):
                newest[guest.vmid, proof] = index
    return frozenset(newest.values())


def _overwritten_values(guest: Watched) -> Iterator[str]:
    """Yield a proof for each value that a write or a commit of qlop replaces."""
    values = guest.values or {}
    unwanted = {change.field for change in guest.open}
    for name in guest.expected.keys() & values.keys():
        if name == POWER or name.endswith(SIZE) or name in unwanted:
            continue
        if is_address(name):
            yield proof_of(name, None)
        if not values[name].startswith(_CHECKSUM):
            yield proof_of(name, values[name])
    for change in guest.changes:
        earlier = change.origin.unnamed if change.origin else None
        if earlier is not None and change.state is HandState.KEPT:
            yield proof_of(change.field, earlier)
