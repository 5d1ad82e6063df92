"""PVE can't save the memory of a VM with some devices."""

import pytest

from pvesim.lab import Lab


def running_with(lab: Lab, guest: str, key: str, value: str) -> None:
    assert lab.do("POST", f"{guest}/status/start") == "OK"
    lab.cluster.world.guests[int(guest.rpartition("/")[2])].config[key] = value


@pytest.mark.parametrize("vmstate", [0, 1])
def test_pci_device_fails_the_task(lab: Lab, guest: str, vmstate: int) -> None:
    running_with(lab, guest, "hostpci0", "0000:01:00")

    result = lab.do("POST", f"{guest}/snapshot", snapname="one", vmstate=vmstate)

    assert ("VFIO migration is not supported" if vmstate else "OK") in result


@pytest.mark.parametrize(("vmstate", "status"), [(0, 200), (1, 500)])
def test_virtiofs_is_refused_at_once(lab: Lab, guest: str, vmstate: int, status: int) -> None:
    running_with(lab, guest, "virtiofs0", "scans")

    answer = lab.call("POST", f"{guest}/snapshot", snapname="one", vmstate=vmstate)

    assert answer.status == status
