"""The values from before a change are kept as PVE accepts them, without secrets."""

from dataclasses import replace

import pytest

from qlop.model.action.action import ConfigureGuest
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import signed_description
from qlop.model.ids import GuestName
from qlop.rules.config import config_actions, config_diff
from qlop.rules.rollback.as_before import as_before
from tests import builders as b

VM, CT = GuestKind.VM, GuestKind.CONTAINER
HAVE = b.config(
    b.mark(),
    options={"cores": "2", "agent": {"enabled": "1", "type": "virtio"}, "cipassword": "hush"},
    disks=[b.disk(volume="nas:vm-1-disk-0", discard="on")],
    nics=[b.nic(tag="20")],
)


def write(kind: GuestKind = VM, *delete: str, **values: str) -> ConfigureGuest:
    return ConfigureGuest(
        subject=GuestName("web"),
        vmid=b.WEB_VMID,
        kind=kind,
        node=b.PVE1,
        digest="d1",
        set=values,
        delete=delete,
    )


@pytest.mark.parametrize(
    ("key", "value"),
    [
        ("cores", "2"),
        ("agent", "1,type=virtio"),
        ("net0", "virtio=BC:24:11:00:00:01,bridge=vmbr0,tag=20"),
        ("scsi0", "nas:vm-1-disk-0,discard=on,size=3G"),
        ("cpulimit", ""),
    ],
)
def test_current_value_has_the_format_of_pve(key: str, value: str) -> None:
    assert config_actions.value_of(VM, key, HAVE) == value


@pytest.mark.parametrize(
    ("action", "before"),
    [
        pytest.param(write(cores="4"), {"cores": "2"}, id="changed-option"),
        pytest.param(write(cpulimit="1"), {"cpulimit": ""}, id="new-option"),
        pytest.param(write(VM, "agent"), {"agent": "1,type=virtio"}, id="deleted-option"),
        pytest.param(write(cipassword="new", cores="4"), {"cores": "2"}, id="secret-is-left-out"),
        pytest.param(write(scsi1="nas:8"), {}, id="new-disk-is-left-out"),
        pytest.param(write(net1="virtio,bridge=vmbr0"), {"net1": ""}, id="new-nic"),
    ],
)
def test_previous_values_of_a_write(action: ConfigureGuest, before: dict[str, str]) -> None:
    assert config_actions.values_before(action, HAVE, {}) == before


def test_values_from_before_an_earlier_write_are_kept() -> None:
    before = config_actions.values_before(write(cores="4"), HAVE, {"cores": "1", "memory": "512"})

    assert before == {"cores": "1", "memory": "512"}


def test_only_changed_options_are_restored() -> None:
    assert config_actions.differing(VM, {"cores": "1", "cpulimit": ""}, HAVE) == {"cores": "1"}


def test_restored_disk_keeps_its_current_size() -> None:
    """PVE does not check the size in the configuration."""
    before = {"scsi0": "nas:vm-1-disk-0,discard=ignore,size=2G"}

    assert config_actions.differing(VM, before, HAVE) == {
        "scsi0": "nas:vm-1-disk-0,discard=ignore,size=3G"
    }
    assert (
        config_actions.differing(VM, {"scsi0": "nas:vm-1-disk-0,discard=on,size=2G"}, HAVE) == {}
    )


def test_undone_notes_keep_the_present_owner_mark_with_its_password() -> None:
    old, new = (replace(b.mark(), login=f"secret:a@{version}") for version in (1, 2))
    have = b.config(new, options={"description": signed_description("new", new)})
    want = as_before(b.desired_guest(), have, {"description": signed_description("old", old)})

    diff = config_diff.config_diff(want, b.guest(config=have), have)

    assert diff.set == {"description": signed_description("old", new)}
