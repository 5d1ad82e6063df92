"""``qlop discover`` probes an address of two guests only for the guest that it reaches."""

from dataclasses import replace

import pytest

from qlop.model.messages.command_error import CommandError
from qlop.model.reading import Known
from tests import builders as b
from tests.features.discovery.test_scope import MAC, OTHER, OWN, reports, scope, shown, vm
from tests.model.test_inner_addresses import answer

COPY = vm(102, "copy", nics=[b.nic(mac=MAC, tag="99")])
BOTH = {101: reports(OWN), 102: reports(OWN)}


def tried(found):
    return [(place.guest.vmid, place.address) for one in found.targets for place in one.places]


def test_neighbours_show_which_network_is_the_real_one():
    guests = vm(), COPY, vm(103, "dns", fixed=OTHER)

    assert tried(scope(*guests, reported=BOTH)) == [(101, OWN), (103, OTHER)]
    assert tried(scope(*guests, reported=BOTH, names=("102",), address=OWN)) == []


def test_person_decides_between_two_networks_without_neighbours():
    found = scope(vm(), COPY, reported=BOTH)

    assert tried(found) == []
    assert f"qlop discover 101 --address {OWN}" in shown(found)
    assert tried(scope(vm(), COPY, reported=BOTH, names=("101",), address=OWN)) == [(101, OWN)]


def test_stated_address_of_a_twin_is_not_probed():
    assert tried(scope(vm(), vm(102), reported=BOTH, names=("101",), address=OWN)) == []


def test_stated_address_is_used_on_any_interface():
    reported = {101: answer(vm(), f"ens18 net0 {OTHER}/24; wg0 none {OWN}/24")}

    found = scope(vm(), reported={101: Known(reported[101])}, names=("101",), address=OWN)

    assert tried(found)[0] == (101, OWN)


def test_managed_vm_with_only_a_pci_card_is_probed_where_it_reports():
    config = b.guest().config.value
    options = {**config.options, "hostpci0": {"host": "03:00"}}
    guest = b.guest(config=replace(config, nics={}, options=options))
    more = {"wanted": [b.desired_guest()], "names": (str(guest.vmid),), "address": OWN}

    found = scope(guest, reported={guest.vmid: Known(answer(guest, f"enp1s0 x {OWN}/24"))}, **more)

    assert (tried(found), found.targets[0].stated) == ([(guest.vmid, OWN)], None)
    with pytest.raises(CommandError, match="has no card for the address"):
        scope(guest, **more)
