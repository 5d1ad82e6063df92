"""A new VM boots from the drive that has its system or its installer."""

import pytest

from tests.rules.config.building import build

pytestmark = pytest.mark.slow(reason="each case runs qlop against the simulated cluster")

ISO = "'local:iso/debian-12.8.0-amd64-netinst.iso'"
VM = "disks: [{slot: scsi0, storage: local-lvm, size: 4GiB}]\nnetworks: [{bridge: vmbr0}]"
DRIVERS = f"cdDrives: [{{slot: ide0, iso: {ISO}}}]"


@pytest.mark.parametrize(
    ("more", "order"),
    [
        ("", "scsi0;ide2;net0"),
        (DRIVERS, "scsi0;ide2;net0"),
        ("cloudInit: {storage: local-lvm, slot: ide0}", "scsi0;ide2;net0"),
        (f"{DRIVERS}\nbootOrder: [ide0, scsi0]", "ide0;scsi0"),
    ],
)
def test_installer_is_in_the_boot_order(more: str, order: str) -> None:
    config = build(f"source: {{iso: {ISO}}}\n{VM}\n{more}").converged()
    assert config["boot"] == f"order={order}"
    assert ":iso/" in config["ide2"]
