"""The handbook waits until the daemon has listed the backups, and has opened the newest ones."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.command_rules import handbook
from qlop.model.archives.archives import Archive, Archives, Verification
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known, Unknown
from qlop.model.status.cycle_result import CycleResult
from qlop.model.units import GIB
from tests import builders as b
from tests.cycle.command_rules.sites import CALM, site

NEW = Archive(
    vmid=b.WEB_VMID,
    kind=GuestKind.VM,
    volume="nas:backup/new",
    storage=b.NAS,
    node=b.PVE1,
    taken_at=b.NOW,
    size_bytes=GIB,
)
OLD = replace(NEW, volume="nas:backup/old", taken_at=b.NOW - timedelta(days=1))
CONTENT = Known(BackupContent(kind=GuestKind.VM, config=b.config(b.mark()), node=None))


def listed(*backups, vmid=b.WEB_VMID):
    return Archives(on_storage={b.NAS: Known({vmid: backups})}, encrypting=Known(frozenset()))


def judged(lists, *opened):
    contents = {backup.volume: CONTENT for backup in opened}
    inputs = site(b.guest(), listed_backups=lists, opened_backups=contents)
    return handbook.with_judged_backups(CycleResult(status=CALM, plan=None, inputs=inputs))


@pytest.mark.parametrize(
    "lists",
    [None, replace(listed(), on_storage={b.NAS: Unknown("timeout")}), listed(OLD, NEW)],
    ids=["not-listed", "silent-storage", "newest-not-opened"],
)
def test_handbook_waits_for_the_backups(lists):
    assert judged(lists, OLD) is None


@pytest.mark.parametrize(
    ("lists", "opened"),
    [
        pytest.param(listed(OLD, NEW), [NEW], id="newest-opened"),
        pytest.param(listed(), [], id="no-backups"),
        pytest.param(listed(replace(NEW, vmid=b.TEMPLATE), vmid=b.TEMPLATE), [], id="template"),
        pytest.param(
            listed(OLD, replace(NEW, verification=Verification.FAILED)), [OLD], id="newest-damaged"
        ),
    ],
)
def test_handbook_gets_the_lists_when_nothing_is_left_to_open(lists, opened):
    assert judged(lists, *opened).observed.archives == lists
