"""Decide from the record of a guest whether its problem is over."""

from functools import cached_property

from qlop.model.ids import VmId
from qlop.model.status.guest_record import GuestRecord, GuestRecords, State
from qlop.model.status.outage import CLUSTER
from qlop.model.status.problem import Proof
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.subject import SubjectKind
from qlop.render.problems import nodes

PROOFS = frozenset({Proof.WORKING, Proof.WATCHED, Proof.UNLOCKED, Proof.NODE})


class Recoveries:
    """What a status proves about the problems with one of ``PROOFS``."""

    def __init__(self, status: Status) -> None:
        self._status = status
        self._records = GuestRecords(status)

    def has_recovered(self, key: str, subject: str, proof: Proof) -> bool | None:
        """Return whether a problem is resolved, None if that is still open.

        False ends it without a word: the guest is gone, or is now off on purpose.
        """
        # Stored outages of nodes and of the cluster may have the proof of a guest.
        if proof is Proof.NODE or subject.startswith(f"{SubjectKind.NODE.value}/"):
            return nodes.has_recovered(self._status, key, subject)
        guest = self._guest(key, subject, proof)
        if guest is None:
            return subject == CLUSTER
        if proof is Proof.UNLOCKED:
            return _is_unlocked(guest)
        return {State.WORKS: True, State.OFF: False}.get(guest.state)

    def _guest(self, key: str, subject: str, proof: Proof) -> GuestRecord | None:
        if proof is not Proof.WORKING:
            return self._records.with_vmid(VmId(int(key.rpartition("/")[2])))
        if subject in self._declared:
            return self._records.of(self._declared[subject])
        return None

    @cached_property
    def _declared(self) -> dict[str, SubjectStatus]:
        return {guest.name: guest for guest in self._status.subjects}


def _is_unlocked(guest: GuestRecord) -> bool | None:
    if guest.in_pve is None or guest.in_pve.lock:
        return None
    return True
