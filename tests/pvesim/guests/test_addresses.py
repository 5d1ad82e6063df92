"""A VM gets its address from the cloud-init drive, and only at a boot."""

import pytest

from pvesim.guests.applications import addresses
from pvesim.lab import Lab

OLD, NEW = "192.0.2.5", "192.0.2.6"


@pytest.fixture
def vm(lab: Lab) -> str:
    path = lab.clone(101)
    lab.must("PUT", f"{path}/config", ipconfig0=f"ip={OLD}/24")
    lab.must("POST", f"{path}/status/start")
    lab.later(60)
    lab.must("PUT", f"{path}/config", ipconfig0=f"ip={NEW}/24")
    return path


@pytest.mark.parametrize(
    ("calls", "address"),
    [
        ([], OLD),
        (["PUT cloudinit"], OLD),
        (["POST status/reset"], OLD),
        (["PUT cloudinit", "POST status/reset"], NEW),
        (["POST status/reboot"], NEW),
        (["POST status/stop", "POST status/start"], NEW),
    ],
)
def test_new_address_needs_a_new_drive_and_a_boot(lab: Lab, vm: str, calls, address) -> None:
    for method, path in map(str.split, calls):
        lab.must(method, f"{vm}/{path}")
        lab.later(60)
    assert [*addresses(lab.cluster.world.guests[101])] == [("eth0", address, 24)]


def test_hotplug_of_cloudinit_writes_the_drive_at_once(lab: Lab, vm: str) -> None:
    lab.must("PUT", f"{vm}/config", hotplug="network,cloudinit")
    lab.must("POST", f"{vm}/status/reboot")
    lab.later(60)
    lab.must("PUT", f"{vm}/config", ipconfig0=f"ip={OLD}/24")
    lab.must("POST", f"{vm}/status/reset")
    lab.later(60)
    assert [*addresses(lab.cluster.world.guests[101])] == [("eth0", OLD, 24)]


def test_no_call_shows_the_old_address(lab: Lab, vm: str) -> None:
    for path in ("config", "pending", "cloudinit"):
        assert OLD not in str(lab.get(f"{vm}/{path}"))
    lab.must("PUT", f"{vm}/config", ipconfig1="ip=dhcp", delete="ipconfig0")
    assert [row for row in lab.get(f"{vm}/cloudinit") if "ipconfig" in row["key"]] == [
        {"key": "ipconfig0", "delete": 1},
        {"key": "ipconfig1", "pending": "ip=dhcp"},
    ]
