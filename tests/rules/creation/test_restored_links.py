"""A restore connects a NIC of its backup only if qlop knows that its *Disconnect* is not wanted."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import DesiredNic
from qlop.model.guest.guest import GuestKind, Nic
from qlop.model.observed.last_known import KnownGuest, KnownHardware
from qlop.model.observed.state import BackupContent
from qlop.rules.creation import restored_options
from tests import builders as b

MAC = "02:00:00:00:00:01"
OFF = {"bridge": "vmbr0", "link_down": "1"}
NAMED = DesiredNic(slot="net0", mac=None, properties={"bridge": "vmbr0"})


def record(*macs):
    hardware = KnownHardware(disconnected=tuple((mac, "vmbr0", "") for mac in macs))
    return KnownGuest(
        vmid=b.WEB_VMID,
        kind=GuestKind.VM,
        name="web",
        node=b.PVE1,
        replica=None,
        hardware=hardware,
    )


@pytest.mark.parametrize(
    ("nics", "last", "connected"),
    [
        pytest.param([NAMED], record(MAC), ("net0",), id="unanswered"),
        pytest.param([replace(NAMED, properties=OFF)], record(), (), id="in-the-manifest"),
        pytest.param([], record(), ("net0",), id="has-ended"),
        pytest.param([], record(MAC), (), id="lasting-on-an-unnamed-nic"),
        pytest.param([], None, (), id="journal-is-lost"),
    ],
)
def test_disconnect_in_a_backup_with_keep(nics, last, connected):
    want = b.desired_guest(nics=tuple(nics))
    want = replace(want, change_policy=replace(want.change_policy, keeps_by_hand=True))
    config = replace(b.config(b.mark()), nics={"net0": Nic(slot="net0", mac=MAC, properties=OFF)})

    content = BackupContent(kind=GuestKind.VM, config=config)

    assert restored_options.to_connect(want, content, last) == connected
