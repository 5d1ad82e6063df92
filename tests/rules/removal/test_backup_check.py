"""Only a backup of the very guest allows its deletion."""

from dataclasses import replace

import pytest

from qlop.model.archives.archives import Verification
from qlop.model.ids import ClusterName
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner import test_removed_guest as removed


def test_backup_of_another_cluster_with_the_same_vmid_allows_no_deletion() -> None:
    own = removed.with_backups(removed.OFF, removed.BACKUP)
    config = b.config(replace(b.mark(), cluster=ClusterName("other")))
    content = Known(BackupContent(kind=removed.BACKUP.kind, config=config))
    other = replace(own, backup_contents={removed.BACKUP.volume: content})

    allowed = removed.planned(removed.BACKUP_REQUIRED, own, [removed.TOMBSTONE])
    held = removed.planned(removed.BACKUP_REQUIRED, other, [removed.TOMBSTONE])

    assert planning.verbs(allowed) == ("protect-backup", "destroy")
    assert planning.answer(held, removed.NAME) is Hold.BACKUP_NEEDED


@pytest.mark.parametrize(
    ("present", "named"),
    [
        (["pending", "damaged", "locked", "unread", "early"], "is not verified yet"),
        (["damaged", "locked", "unread", "early"], "is damaged"),
        (["locked", "unread", "early"], "can't be restored"),
        (["unread", "early"], "could not be read"),
        (["early"], "the newest is of"),
    ],
)
def test_hold_names_the_backup_that_is_nearest_to_a_good_one(present, named) -> None:
    changes = {
        "pending": {"verification": Verification.PENDING},
        "damaged": {"verification": Verification.FAILED},
        "locked": {"verification": Verification.KEY_MISSING},
        "unread": {},
        "early": {"taken_at": removed.LONG_AGO},
    }
    backups = [replace(removed.BACKUP, volume=name, **changes[name]) for name in present]
    observed = removed.with_backups(removed.OFF, *backups)
    contents = {**observed.backup_contents, "unread": Unknown(reason="timeout")}

    plan = removed.planned(
        removed.BACKUP_REQUIRED, replace(observed, backup_contents=contents), [removed.TOMBSTONE]
    )

    assert named in planning.held(plan, removed.NAME).message
