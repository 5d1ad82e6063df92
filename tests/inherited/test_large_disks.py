"""Large thin disks get restore tests, and a storage that they fill is reported at once."""

from dataclasses import replace

import pytest
from structlog.testing import capture_logs

from pvesim.cluster_spec import ClusterSpec, GuestSpec
from tests.inherited.site import InheritedSite, adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NETWORK = "testNetwork: {bridge: vmbr9, storage: local-lvm, vmids: 9900-9949, runner: 800}"
WEEKLY = """
apiVersion: qlop/v1
kind: RestoreTest
metadata: {name: weekly}
spec: {services: [erp-app], schedule: "mon 01:00"}
"""


def with_large_disk() -> ClusterSpec:
    """Return erp-app with a nearly empty disk that is larger than its pool, and a runner."""
    spec = part("erp-app")
    (app,) = spec.guests
    large = replace(app, config={**app.config, "scsi1": "local-lvm:2000"})
    options = {
        "name": "runner",
        "agent": "1",
        "scsi0": "local-lvm:4",
        "net0": "virtio,bridge=vmbr9",
    }
    runner = GuestSpec(vmid=800, node="pve1", running=True, config=options)
    first, *others = spec.nodes
    first = replace(first, bridges=("vmbr0", "vmbr9"), isolated=("vmbr9",))
    return replace(spec, nodes=(first, *others), guests=(large, runner))


def restores(site: InheritedSite) -> list[str | None]:
    return [task.exit for task in site.cluster.world.tasks.values() if task.type == "qmrestore"]


def test_stated_size_of_the_data_allows_the_restore_test(tmp_path):
    with adopted(tmp_path, spec=with_large_disk(), privileges=["AGENT_COMMANDS"]) as site:
        site.add("cluster", NETWORK)
        site.manifest("weekly").write_text(WEEKLY)
        site.push("Test erp-app")
        site.sleep_through(720)
        assert restores(site) == []
        assert site.told("dataSizes: {erp-app: SIZE}"), site.messages

        site.add("cluster", "testNetwork: {dataSizes: {erp-app: 100GiB}}")
        site.sleep_through(600)

        assert restores(site) == ["OK"]
        assert site.cluster.world.guests.keys() == {104, 800}
        assert "passed" in site.type("qlop restore-test report")


def test_full_pool_is_sent_as_soon_as_the_vm_that_it_pauses(tmp_path):
    with adopted(tmp_path, spec=with_large_disk()) as site:
        site.do("storage local-lvm@pve2 fill 85%")
        with capture_logs() as log:
            site.do("volume local-lvm:vm-104-disk-1 write 200G", wait_s=150)

        (message,) = site.told("Storage local-lvm on pve2 is full.")
        assert "Do not stop a paused VM" in " ".join(message.split())
        assert site.guest("erp-app").run.paused
        assert all("resume" in str(line) for line in log if line["log_level"] == "error")
