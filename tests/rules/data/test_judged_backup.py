"""A guest does not inherit the backups of an earlier guest with its VMID."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.archives.archives import Archives, by_guest
from qlop.model.reading import Known
from qlop.rules.data.judged_backup import OF_ANOTHER_GUEST, by_hardware
from tests import builders as b
from tests.features.backups.plan.test_backup_jobs import archive

BACKUP = archive(1)
"""It was not opened, so no hardware id tells whose it is."""
SECOND = timedelta(seconds=1)


@pytest.mark.parametrize(
    ("deletions", "refusal"),
    [
        pytest.param({b.WEB_VMID: BACKUP.taken_at + SECOND}, OF_ANOTHER_GUEST, id="deleted-later"),
        pytest.param({b.WEB_VMID: BACKUP.taken_at}, OF_ANOTHER_GUEST, id="same-second"),
        pytest.param({b.WEB_VMID: BACKUP.taken_at - SECOND}, "", id="deleted-earlier"),
        pytest.param({b.WEB_VMID + 1: b.NOW}, "", id="other-vmid-deleted"),
    ],
)
def test_backup_from_before_the_deletion_of_its_vmid_is_foreign(deletions, refusal):
    guest = b.guest()
    archives = Archives(
        on_storage={b.NAS: Known(by_guest([BACKUP]))}, encrypting=Known(frozenset())
    )
    observed = replace(b.observed(guest), archives=archives, reused_vmids=Known(deletions))

    (judged,) = by_hardware(b.plan_input(b.desired(), observed), guest)

    assert judged.refusal == refusal
