"""Only a backup of the very guest allows its deletion."""

from dataclasses import replace

from qlop.model.ids import ClusterName
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from tests import builders as b
from tests.planner import planning
from tests.planner import test_removed_guest as removed


def test_backup_of_another_cluster_with_the_same_vmid_allows_no_deletion() -> None:
    own = removed.with_backups(removed.OFF, removed.BACKUP)
    config = b.config(replace(b.mark(), cluster=ClusterName("other")))
    content = Known(BackupContent(kind=removed.BACKUP.kind, config=config))
    other = replace(own, backup_contents={removed.BACKUP.volume: content})

    allowed = removed.planned(removed.BACKUP_REQUIRED, own, [removed.TOMBSTONE])
    held = removed.planned(removed.BACKUP_REQUIRED, other, [removed.TOMBSTONE])

    assert planning.verbs(allowed) == ("destroy",)
    assert planning.answer(held, removed.NAME) is Hold.BACKUP_NEEDED
