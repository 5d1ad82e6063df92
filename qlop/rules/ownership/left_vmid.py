"""Answer whether the ``vmid`` of a manifest is only history, because its guest has another one now."""

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.lineage import Lineage
from qlop.model.history.records import History
from qlop.rules.ownership.ownership import Ownership


def has_left(owners: Ownership, history: History, want: DesiredGuest) -> bool:
    """Return whether the guest had that VMID before a restore. Any other guest may have it now."""
    if want.vmid is None:
        return False
    vmids = [turn.vmid for turn in _lineage(owners, history, want)]
    return want.vmid in vmids and vmids[-1] != want.vmid


def _lineage(owners: Ownership, history: History, want: DesiredGuest) -> Lineage:
    if generations := owners.generations.get(want.replica):
        return generations.lineage
    if want.replica in owners.owned:
        return ()
    if gone := history.vanished.get(want.replica):
        return gone.guest.line
    # The owner mark of a guest on an offline node can't be read.
    lines = [known.line for known in history.last_known.values() if known.replica == want.replica]
    return max(lines, key=len, default=())
