"""Advice to remove a guest names each disk that its last backup does not have."""

from dataclasses import replace

import pytest

from qlop.model.archives.archives import Archive, Archives
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.removal import only_copies
from tests import builders as b
from tests.cycle.planner import planning

VOLUME = b.backup().volume
SYSTEM = b.disk("scsi0", volume="local-lvm:vm-10000-disk-0")
DATA = b.disk("scsi1", volume="local-lvm:vm-10000-disk-1")


def warning(disks, saved):
    guest = b.guest(config=b.config(b.mark(), disks=disks))
    backup = Archive(
        volume=VOLUME,
        storage=b.NAS,
        node=b.PVE1,
        vmid=guest.vmid,
        kind=GuestKind.VM,
        taken_at=b.NOW,
        size_bytes=1024,
    )
    archives = Archives(
        on_storage={b.NAS: Known({guest.vmid: (backup,)})}, encrypting=Known(frozenset())
    )
    content = BackupContent(kind=GuestKind.VM, config=b.config(b.mark(), disks=saved))
    observed = replace(
        b.observed(guest), archives=archives, backup_contents={VOLUME: Known(content)}
    )
    builder = PlanBuilder(planning.source_of(b.desired(), observed, (), ()))
    return only_copies.warning(builder, guest)


@pytest.mark.parametrize(
    ("disk", "is_only_copy"),
    [
        pytest.param(DATA, False, id="saved"),
        pytest.param(b.disk("scsi1", volume="nas:10000/vm-10000-disk-0.raw"), False, id="moved"),
        pytest.param(b.disk("scsi1", volume="/dev/sdb"), False, id="device-of-the-node"),
        pytest.param(b.disk("scsi1", volume="local-lvm:vm-10000-disk-2"), True, id="exchanged"),
        pytest.param(b.disk("scsi2", volume="local-lvm:vm-10000-disk-2"), True, id="added"),
        pytest.param(replace(DATA, properties={"backup": "0"}), True, id="left-out-since"),
    ],
)
def test_disk_is_named_if_the_last_backup_lacks_its_data(disk, is_only_copy):
    named = f"Guest 10000 has the ONLY COPY of {disk.slot}. "

    assert warning((SYSTEM, disk), saved=(SYSTEM, DATA)) == (named if is_only_copy else "")
