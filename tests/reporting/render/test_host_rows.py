"""An inventory has no address that leads to another machine."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import BackupSource, TestNetwork
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.usage import Usage
from qlop.reporting.render.status.host_rows import host_table
from qlop.reporting.render.status.situation import situation_of
from tests import builders as b
from tests.reporting.problems.statuses import STATUS, WEB

TEST_NETWORK = TestNetwork(bridge="vmbr99", storage=b.LOCAL, vmids=(900, 909), runner=899)


def container(vmid, name, *cards):
    nics = [
        b.container_nic(f"net{number}", vmid=vmid, **card) for number, card in enumerate(cards)
    ]
    options = {nic.slot: nic.properties for nic in nics}
    config = b.config(nics=nics, options=options)
    return b.guest(vmid, name=name, kind=GuestKind.CONTAINER, config=config)


def with_mail(*cards):
    desired = b.desired()
    desired = replace(desired, cluster=replace(desired.cluster, test_network=TEST_NETWORK))
    return replace(
        STATUS, subjects=(), guests={101: container(101, "mail", *cards)}, desired=desired
    )


def hosts(status):
    table = host_table(situation_of(status, now=b.NOW, is_old=False))
    return {row.subject: [known.address for known in row.addresses] for row in table.guests}


@pytest.mark.parametrize(
    ("bridge", "expected"), [("vmbr0", {"mail (101)": ["10.0.0.5"]}), ("vmbr99", {})]
)
def test_guest_on_the_test_network_is_left_out(bridge, expected):
    assert hosts(with_mail({"bridge": bridge, "ip": "10.0.0.5/24"})) == expected


@pytest.mark.parametrize(
    ("card", "addresses"),
    [
        pytest.param({}, ["10.0.0.5", "10.1.0.5"], id="connected"),
        pytest.param({"link_down": "1"}, ["10.0.0.5"], id="disconnected"),
        pytest.param({"bridge": "vmbr99"}, ["10.0.0.5"], id="on-the-test-network"),
    ],
)
def test_address_of_a_card_that_is_cut_off_is_left_out(card, addresses):
    status = with_mail({"ip": "10.0.0.5/24"}, {"ip": "10.1.0.5/24", **card})

    assert hosts(status) == {"mail (101)": addresses}


def test_address_of_a_node_is_left_out():
    status = with_mail({"ip": "10.0.0.5/24"}, {"ip": "10.1.0.1/24"})
    usage = Usage(node_addresses=frozenset({"10.1.0.1"}))

    assert hosts(replace(status, usage=usage)) == {"mail (101)": ["10.0.0.5"]}


@pytest.mark.parametrize(("address", "of_copy"), [("10.0.0.5", []), ("10.1.0.5", ["10.1.0.5"])])
def test_staging_copy_does_not_get_the_address_of_its_original(address, of_copy):
    status = with_mail({"ip": "10.0.0.5/24"})
    copy = container(b.WEB_VMID, "web", {"bridge": "vmbr1", "ip": f"{address}/24"})
    source = BackupSource(volume=b.backup(101, kind=GuestKind.CONTAINER).volume)
    status = replace(
        status,
        subjects=(replace(WEB, kind=GuestKind.CONTAINER),),
        guests={**status.guests, copy.vmid: copy},
        desired=b.desired(b.desired_guest(kind=GuestKind.CONTAINER, source=source)),
    )

    assert hosts(status) == {"web": of_copy, "mail (101)": ["10.0.0.5"]}


def test_missing_guest_stays_in_the_inventory():
    missing = replace(WEB, vmid=None, node=None, power=None, was_deleted=True)

    assert hosts(replace(STATUS, subjects=(missing,), guests={}, unmanaged=())) == {"web": []}
