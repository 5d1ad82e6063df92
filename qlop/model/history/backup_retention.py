"""Remember which retention may delete the backups, snapshots and dumps that exist.

Backups and snapshots are remembered by VMID. So a retention stays with a guest that is renamed,
or that returns after it was replaced.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from enum import Enum

from qlop.model.desired.backup_retention import Retention, RetentionPolicy
from qlop.model.history.lifetime import Lifetime
from qlop.model.ids import ActionId, ObjectId, ServiceName, VmId


class Kept(Enum):
    """What a retention keeps."""

    BACKUP = "backup"
    SNAPSHOT = "snapshot"
    DUMP = "dump"

    def of(self, owner: VmId | str) -> str:
        """Return the key for those of one guest, or of one ``DatabaseDump``."""
        return f"{self.value}/{owner}"


@dataclass(frozen=True, slots=True, kw_only=True)
class RetentionApproved:
    """``policy`` applies to ``keys`` from now on.

    ``approval`` is what a person has approved. None: the policy deletes nothing sooner.
    """

    lifetime = Lifetime.IN_HISTORY
    at: datetime
    service: ServiceName
    name: ObjectId
    keys: tuple[str, ...]
    policy: RetentionPolicy
    approval: ActionId | None = None


def approved_policy(
    retentions: Mapping[str, RetentionApproved], key: str, wanted: RetentionPolicy
) -> RetentionPolicy:
    """Return the policy that applies at the place of ``wanted``. Without one, all is kept."""
    known = retentions.get(key)
    is_here = known is not None and known.policy.place == wanted.place
    return known.policy if known is not None and is_here else replace(wanted, keep=Retention())
