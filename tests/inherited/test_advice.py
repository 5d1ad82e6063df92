"""The advice of qlop fits a site with adopted guests."""

from dataclasses import replace

import pytest

from tests.inherited.examples import bench as benches
from tests.inherited.examples import manual
from tests.inherited.examples.bench import Bench
from tests.inherited.examples.case import service
from tests.inherited.site import part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def said(bench: Bench, command: str) -> str:
    return " ".join(bench.run(command).split())


def test_doctor_names_the_guests_that_need_a_login(tmp_path):
    window = '{days: [sun], start: "02:00", end: "04:00"}'
    with benches.opened(tmp_path, part("erp-app", "lis", "wiki", "print", "dns")) as bench:
        assert "guest_ssh" not in said(bench, "qlop doctor")
        bench.write("provision/print/install.sh", b"true\n")
        bench.paste("health: [{command: 'true'}]", "erp-app")
        bench.paste("health: [{query: SELECT 1}]", "lis")
        bench.paste("health: [{command: 'true', heal: {restartUnit: named}}]", "dns")
        bench.paste("provision: {script: provision/print/install.sh}", "print")
        bench.edit("wiki", f"osUpdates: {{window: {window}}}")

        assert (
            "FAIL: The setting guest_ssh is missing, so qlop can't log in to"
            " dns (health, restartUnit), lis (health), print (provision), wiki (osUpdates)."
        ) in said(bench, "qlop doctor")


def test_second_replica_of_an_adopted_guest_gets_advice_on_its_name_and_vmid(tmp_path):
    with benches.opened(tmp_path, part("wiki", "print")) as bench:
        addresses = "[10.10.20.121/24, 10.10.20.221/24]"
        bench.paste("{replicas: 2, source: {existing: null, archive: debian-13}}", "wiki")
        bench.paste(f"networks: [{{slot: net0, mac: null, address: {addresses}}}]", "wiki")
        advice = said(bench, "qlop validate .")
        assert "all 2 guests would be called wiki" in advice
        assert 'write guestName: "{name}"' in advice
        assert "remove vmid from wiki" in advice

        bench.approves = True
        bench.edit("wiki", '{vmid: null, guestName: "{name}"}')
        bench.grant_as_printed()
        bench.wait_until(lambda: bench.running("wiki-1") and bench.running("wiki-2"))

        assert (bench.running("wiki-1").vmid, bench.running("print").vmid) == (121, 122)


def test_maintenance_of_the_only_node_advises_no_qdevice(tmp_path):
    spec = part("files", "dns")
    volumes = [volume for volume in spec.volumes if not volume.nodes]
    with benches.opened(tmp_path, replace(spec, nodes=spec.nodes[:1], volumes=volumes)) as bench:
        advice = said(bench, "qlop maintain pve1 --dry-run")

        assert "pve1 is the only node, so its guests can't move." in advice
        assert "QDevice" not in advice


def test_runner_is_not_among_the_guests_that_need_a_restore_test(tmp_path):
    spec = part("erp-app")
    nodes = [replace(node, bridges=("vmbr0", "vmbr9"), isolated=("vmbr9",)) for node in spec.nodes]
    spec = replace(part("erp-app", "debian-12-cloud"), nodes=nodes)
    runner = (
        "type: vm, vmid: 800, memory: 1GiB, source: {clone: {template: debian-12-cloud}}, agent: true,"
        " networks: [{slot: net0, bridge: vmbr9}]"
    )
    with benches.opened(tmp_path, spec) as bench:
        bench.paste(manual.text_of("restore-tests.md#the-test-network"), "cluster")
        bench.edit("", service("restore-runner", runner))
        bench.grant_as_printed()
        bench.wait_until(lambda: bench.running("restore-runner"))

        bench.run("qlop restore-test erp-app")

        bench.wait_until(lambda: "Restore tested: 1 of 1," in bench.status())
