"""Errors in persistent disks and in ``order: start-first`` are reported at their field."""

import pytest

from qlop.model.desired.change_policy import ReplacementOrder
from qlop.model.ids import GuestName, ServiceName
from tests.manifest.trees import CONTAINER, VM, codes, loaded, service

TWO = "disks: [{slot: scsi0, size: 8GiB}, {slot: scsi1, storage: nas, size: 9GiB, PERSISTENT}]\n"
KEPT = TWO.replace("PERSISTENT", "persistent: true")
MOUNT = "mountPoints: [{path: /srv, storage: nas, size: 9GiB, persistent: true}]\n"
FIRST = "update: {order: start-first}\nhealth: [{running: true}]\n"


def test_disk_is_persistent_and_order_is_stop_first_by_default() -> None:
    desired = loaded(service(VM + KEPT), service(CONTAINER + MOUNT, "ct"))
    assert desired.desired is not None
    guests, services = desired.desired.guests, desired.desired.services

    kept = {name: [d.slot for d in one.disks if d.persistent] for name, one in guests.items()}
    assert kept == {GuestName("web"): ["scsi1"], GuestName("ct"): ["mp0"]}
    assert services[ServiceName("web")].update.order is ReplacementOrder.STOP_FIRST


def test_order_can_be_start_first() -> None:
    desired = loaded(service(VM + FIRST)).desired
    assert desired is not None

    assert desired.services[ServiceName("web")].update.order is ReplacementOrder.START_FIRST


@pytest.mark.parametrize(
    ("spec", "found"),
    [
        pytest.param(VM + KEPT, [], id="a-data-disk"),
        pytest.param(CONTAINER + MOUNT, [], id="a-mount-point"),
        pytest.param(
            VM + "disks: [{slot: scsi0, size: 8GiB, persistent: true}]\n",
            [("system-disk", "spec.disks[0].persistent")],
            id="the-system-disk",
        ),
        pytest.param(
            VM + KEPT + "bootOrder: [scsi1]\n",
            [("system-disk", "spec.disks[1].persistent")],
            id="the-boot-disk",
        ),
        pytest.param(
            CONTAINER + "mountPoints: [{path: /a, hostPath: /b, persistent: true}]\n",
            [("not-a-volume", "spec.mountPoints[0].persistent")],
            id="a-path-of-the-node",
        ),
        pytest.param(
            VM + KEPT + FIRST,
            [("start-first", "spec.disks[1].persistent")],
            id="start-first-with-a-persistent-disk",
        ),
        pytest.param(
            VM + FIRST + "vmid: 200\nvmidRange: 200-300\n",
            [("start-first", "spec.vmid")],
            id="start-first-with-a-vmid",
        ),
        pytest.param(
            VM
            + FIRST
            + "cloudInit: {user: a}\nnetworks: [{bridge: vmbr0, address: 10.0.0.1/24}]\n",
            [("start-first", "spec.networks[0].address")],
            id="start-first-with-an-address",
        ),
        pytest.param(
            VM + FIRST + "networks: [{bridge: vmbr0, mac: 'BC:24:11:00:00:01'}]\n",
            [("start-first", "spec.networks[0].mac")],
            id="start-first-with-a-mac",
        ),
        pytest.param(
            VM + "update: {order: start-first}\n",
            [("no-health", "spec.update.order")],
            id="start-first-without-checks",
        ),
        pytest.param(VM + FIRST, [], id="start-first"),
    ],
)
def test_error_in_a_replacement_is_reported_at_its_field(
    spec: str, found: list[tuple[str, str]]
) -> None:
    assert codes(loaded(service(spec))) == found
