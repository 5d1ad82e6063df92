"""Follow which guest of each replica is in use, so that a new guest beside it is no result yet."""

from collections.abc import Mapping

from qlop.model.history.records import Intended
from qlop.model.ids import ReplicaId, VmId
from qlop.model.observed.last_known import KnownGuest


class Turns:
    """The guests in use. ``known`` has the existing guests, and the caller keeps it up to date."""

    def __init__(self, known: Mapping[VmId, KnownGuest]) -> None:
        self._known = known
        self._in_use: dict[ReplicaId, VmId] = {}
        self._generations: dict[ReplicaId, int] = {}

    def is_beside(self, intended: Intended) -> bool:
        """Return whether another guest is in use than the one of an action."""
        return self._current(intended.replica) not in {None, intended.vmid}

    def has_returned(self, vmid: VmId) -> bool:
        """Return whether a guest was in use before, according to its owner mark."""
        guest = self._known.get(vmid)
        return guest is not None and any(turn.vmid == vmid for turn in guest.line[:-1])

    def begin(self, intended: Intended) -> None:
        """Note that the guest of an action is in use."""
        self._in_use[intended.replica] = intended.vmid

    def see(self, guest: KnownGuest) -> VmId | None:
        """Note the owner mark of a guest, and return the guest in use of its replica."""
        replica = guest.replica
        if replica is None:
            return None
        turn = guest.line[-1] if guest.line else guest
        is_later = guest.line and turn.generation > self._generations.get(replica, 0)
        if is_later or self._current(replica) is None:
            self._in_use[replica], self._generations[replica] = turn.vmid, turn.generation
        return self._current(replica)

    def _current(self, replica: ReplicaId) -> VmId | None:
        guest = self._known.get(self._in_use[replica]) if replica in self._in_use else None
        return guest.vmid if guest is not None and guest.replica == replica else None
