"""A VM is back only with its disks mounted."""

from dataclasses import replace
from datetime import datetime

import pytest

from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.works import CheckResult, Works
from qlop.model.observed.mount_table import MountEntry, MountTable
from qlop.model.plan.coming_back import result_for
from qlop.model.reading import Known, Unknown
from tests import builders as b

MOUNTED = MountTable(entries={"/srv": MountEntry()})
BARE = MountTable(entries={})
SILENT = Unknown("no answer")


def result(table: Known[MountTable] | Unknown, after: datetime | None = None) -> CheckResult:
    want = replace(
        b.desired_guest(), disks=(DesiredDisk(slot="scsi0", size_bytes=None, path="/srv"),)
    )
    config = b.config(b.mark(), options={"agent": "1"}, disks=[b.disk()])
    observed = replace(b.observed(b.guest(b.WEB_VMID, config=config)), mounts={b.WEB_VMID: table})
    inputs = b.plan_input(b.desired(want), observed)
    return result_for(inputs, want, b.WEB_VMID, None, after=after)


@pytest.mark.parametrize(
    ("table", "after", "works"),
    [
        pytest.param(Known(MOUNTED), b.NOW, Works.UNCHECKED, id="mounted"),
        pytest.param(Known(BARE), None, Works.NO, id="missing"),
        pytest.param(Known(replace(BARE, boots_until=b.NOW)), None, Works.NOT_YET, id="booting"),
        pytest.param(SILENT, b.NOW, Works.NOT_YET, id="unread-after-a-restart"),
        pytest.param(SILENT, None, Works.UNCHECKED, id="unread-for-long"),
    ],
)
def test_mounts(table: Known[MountTable] | Unknown, after: datetime | None, works: Works) -> None:
    assert result(table, after).works is works


def test_result_names_the_missing_mount() -> None:
    assert result(Known(BARE)).message == "scsi0 is not mounted at /srv"
