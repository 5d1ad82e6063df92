"""The address of a VM without cloud-init describes the VM, and is no option of PVE."""

import pytest

from qlop.model.addresses.guest_addresses import known_addresses, present_address
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import Desired
from qlop.model.reading import Unknown
from qlop.rules.config import cloud_init_drive
from tests import builders as b
from tests.laws.recovery.clinic import Clinic, vm
from tests.manifest.trees import codes, loaded, service

EXISTING = "type: vm\nmemory: 1GiB\nvmid: 10000\nsource: {existing: true}\n"
CLONE = "type: vm\nmemory: 1GiB\nsource: {clone: {template: 9000}}\n"
EMPTY = "type: vm\nmemory: 1GiB\nsource: {empty: true}\n"
NIC = "networks: [{bridge: vmbr0, address: 10.0.0.5/24}]\n"


def desired(spec: str) -> Desired:
    result = loaded(service(spec))
    assert (codes(result), result.desired is None) == ([], False)
    return result.desired


@pytest.mark.parametrize("spec", [EXISTING, EMPTY], ids=["adopted", "installed-by-hand"])
def test_address_is_known_but_is_no_option_and_no_new_revision(spec):
    stated, plain = desired(spec + NIC), desired(spec + "networks: [{bridge: vmbr0}]\n")

    assert static_address(stated.guests["web"]) == "10.0.0.5"
    assert stated.guests["web"].options == plain.guests["web"].options
    assert stated.services["web"].fingerprint == plain.services["web"].fingerprint


def test_clone_that_would_lack_its_address_is_refused():
    result = loaded(service(CLONE + NIC))

    assert codes(result) == [("no-cloud-init", "spec.networks[0].address")]


def test_published_vm_with_a_load_test_needs_only_the_address():
    balancer = (
        "apiVersion: qlop/v1\nkind: LoadBalancer\nmetadata: {name: lb}\nspec:\n  guest:\n"
        "    {source: {clone: {template: 9000}}, memory: 1GiB, cloudInit: {},"
        " networks: [{bridge: vmbr0, address: 10.0.0.2/24}]}\n"
    )
    uses = "agent: true\npublish: {port: 80}\nloadTest: {path: /}\n"

    without = loaded(balancer, service(EXISTING + uses + "networks: [{bridge: vmbr0}]\n"))
    stated = loaded(balancer, service(EXISTING + uses + NIC))

    assert any("address" in finding.message for finding in without.findings)
    assert [finding.message for finding in stated.findings if "address" in finding.message] == []


@pytest.mark.slow  # runs commands on a simulated cluster
def test_clone_gets_a_stated_address_by_the_advised_source(tmp_path):
    site = Clinic(tmp_path, vm(more=""))
    before = dict(site.world.guests[10000].config)
    site.edit("vmbr0}", "vmbr0, address: 10.0.0.5/24}")
    assert "source: {existing: true}" in site.qlop("apply", 1)

    site.edit(
        "clone: {template: debian-12-cloud, storage: local-lvm}}", "existing: true}, vmid: 10000"
    )
    site.qlop("apply")

    after = site.world.guests[10000].config
    assert {key for key in {*before, *after} if before.get(key) != after.get(key)} <= {
        "description"
    }


def test_each_replica_has_its_own_address():
    nic = "replicas: 2\nnetworks: [{bridge: vmbr0, address: '10.0.0.{index}/24'}]\n"

    guests = desired(EXISTING + nic).guests.values()

    assert [static_address(guest) for guest in guests] == ["10.0.0.1", "10.0.0.2"]


def test_two_services_cannot_state_one_address():
    other = service(EXISTING.replace("10000", "10001") + NIC, name="db")

    result = loaded(service(EXISTING + NIC), other)

    assert any("10.0.0.5" in finding.message for finding in result.findings)


def test_stated_address_wins_over_a_cloud_init_drive_that_the_manifest_leaves_out():
    want = desired(EXISTING + NIC).guests["web"]
    have = b.config(
        options={"ipconfig0": {"ip": "10.0.0.9/24"}},
        nics=[b.nic(bridge="vmbr1")],
        disks=[b.disk("ide2", volume="local-lvm:vm-10000-cloudinit", media="cdrom")],
    )

    assert present_address(want, b.guest(config=have)) == "10.0.0.5"
    assert ("10.0.0.5", "vmbr1", "") in known_addresses(want, b.guest(config=have))
    assert "cloud-init gives the VM 10.0.0.9" in cloud_init_drive.note(want, have)


def test_unreadable_vm_keeps_its_stated_address():
    want = desired(EXISTING + NIC).guests["web"]

    claims = known_addresses(want, b.guest(config=Unknown("offline")))

    assert claims == [("10.0.0.5", "vmbr0", "")]
