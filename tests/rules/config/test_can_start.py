"""New and restored guests get a node on which they can start."""

from dataclasses import replace

import pytest

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.start_needs import StartNeeds, of_hardware
from qlop.model.observed.node_offers import Bridge, Cpu, ResourceMapping, Site
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import can_start
from qlop.rules.config.can_start import Weight
from tests import builders as b
from tests.features.drain.plan.clusters import cluster
from tests.features.drain.plan.test_drain import seen
from tests.laws.recovery.clinic import RESTORE, Clinic, vm

OLD = Cpu(flags=frozenset({"popcnt", "pni", "sse4_1", "sse4_2", "ssse3"}), sockets=1, has_kvm=True)
NEW = replace(OLD, flags=OLD.flags | {"aes", "pdpe1gb"})


@pytest.mark.parametrize(
    ("options", "cpu", "weight"),
    [
        ({"cpu": {"cputype": "host"}}, OLD, None),
        ({"cpu": {"cputype": "x86-64-v2"}}, OLD, None),
        ({"cpu": {"cputype": "x86-64-v2"}}, None, Weight.UNKNOWN),
        ({"cpu": {"cputype": "x86-64-v2-AES"}}, OLD, Weight.LASTING),
        ({"cpu": {"cputype": "x86-64-v2-AES"}, "kvm": "0"}, OLD, None),
        ({"cpu": {"cputype": "kvm64", "flags": "+aes"}}, OLD, Weight.LASTING),
        ({"cpu": {"cputype": "x86-64-v2-AES", "flags": "-aes"}}, OLD, None),
        ({"machine": {"type": "pc-q35-9.0"}}, OLD, Weight.UNKNOWN),
        ({"cpu": {"cputype": "Haswell"}}, OLD, Weight.UNKNOWN),
        ({"cpu": {"cputype": "Haswell"}}, NEW, None),
        ({"hugepages": "2", "memory": "2560"}, OLD, None),
        ({"hugepages": "2", "memory": "2560", "sockets": "2"}, OLD, Weight.UNKNOWN),
        ({"hugepages": "1024", "memory": "2048"}, OLD, Weight.LASTING),
        ({"hugepages": "1024", "memory": "2048"}, NEW, Weight.UNKNOWN),
        ({"hugepages": "1024", "memory": "3072", "sockets": "2"}, NEW, Weight.LASTING),
    ],
)
def test_processor_gives_yes_no_or_unknown(options, cpu, weight):
    site = Site(cpus={b.PVE1: NEW} | ({b.PVE2: cpu} if cpu else {}))
    needs = replace(of_hardware(GuestKind.VM, options, ()), home=b.PVE1, is_cpu_tried=True)

    found = can_start.obstacle(needs, b.PVE2, PlanBuilder(seen(cluster(), site=site)).capacity)

    assert (found and found.weight) is weight


def _obstacle(needs, **observed):
    capacity = PlanBuilder(seen(cluster(), **observed)).capacity
    return can_start.obstacle(replace(needs, home=b.PVE1, runs=True), b.PVE2, capacity)


def test_snippet_on_a_storage_that_lists_none_is_unknown():
    site = Site(files={(b.NAS, b.PVE2): frozenset()})

    found = _obstacle(StartNeeds(volumes=["nas:snippets/a.yaml"]), site=site)

    assert (found.weight, found.text) == (Weight.UNKNOWN, "does not allow snippets on storage nas")


@pytest.mark.parametrize(("is_down_at_home", "weight"), [(True, None), (False, Weight.UNKNOWN)])
def test_open_vswitch_that_is_down_only_on_the_target_is_unknown(is_down_at_home, weight):
    states = {b.PVE1: is_down_at_home, b.PVE2: True}
    bridges = {node: {"a": Bridge(name="a", is_down=down)} for node, down in states.items()}

    found = _obstacle(StartNeeds(nics=[{"bridge": "a"}]), site=Site(bridges=bridges))

    assert (found and found.weight) is weight


def test_mapping_that_the_node_has_not_checked_is_unknown():
    needs = of_hardware(GuestKind.VM, {"usb0": {"mapping": "key"}}, ())
    mapping = ResourceMapping(devices={b.PVE2: 1}, checks={b.PVE1: ""})

    assert _obstacle(needs, mappings={"usb": Known({"key": mapping})}).weight is Weight.UNKNOWN


@pytest.mark.slow  # runs commands
@pytest.mark.parametrize(
    ("line", "remedy"),
    [
        ("cdDrives: [{slot: ide0, iso: 'local:iso/no.iso'}],", "--filename no.iso --url URL"),
        (
            "cloudInit: {vendorData: 'local:snippets/a.yaml'},",
            "`pvesm path local:snippets/a.yaml`",
        ),
    ],
)
def test_new_guest_without_its_file_gets_the_command_for_it(tmp_path, line, remedy):
    site = Clinic(tmp_path)
    site.edit(vm(), vm() + vm("new", line))

    assert remedy in site.qlop("plan", None)


@pytest.mark.slow  # runs commands
@pytest.mark.parametrize(("lacking", "node"), [("pve1 pve2", "pve3"), ("pve1 pve2 pve3", "pve1")])
def test_restore_prefers_the_node_with_the_cd_of_the_backup(tmp_path, lacking, node):
    iso = "local:iso/debian-12.8.0-amd64-netinst.iso"
    site = Clinic(tmp_path)
    site.edit("type: vm,", "type: vm, placement: {preferred: [pve1]},")
    site.world.guests[10000].config["ide0"] = f"{iso},media=cdrom"
    site.days("monday")
    site.do("guest 10000 destroy", *(f"volume {iso}@{one} remove" for one in lacking.split()))

    site.machine.run(RESTORE.split())

    assert [one.node for one in site.guests()] == [node]
