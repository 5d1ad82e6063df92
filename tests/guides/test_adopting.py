"""The commands in ``docs/adopting.md#adopt-guests`` adopt guests and release them."""

from pathlib import Path

import pytest

from pvesim import cluster_spec
from tests.e2e.served import serve_site
from tests.guides.guide import Guide
from tests.guides.shell import Shell

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # starts processes

CLUSTER = """
base: hospital
guests:
  - {vmid: 105, node: pve1, running: true, config: {name: Web01.example, memory: 3072,
     scsi0: "local-lvm:4", net0: "virtio,bridge=vmbr0", tags: linux}}
"""
PROFILE = "{apiVersion: qlop/v1, kind: Profile, metadata: {name: debian-vm}, spec: {memory: 3GiB}}"


@pytest.mark.guide("adopting.md#adopt-guests")
def test_guest_is_imported_adopted_and_released(guide: Guide, tmp_path: Path) -> None:
    manifests = tmp_path / "desired-state"
    manifest = manifests / "imported" / "web01-example.yaml"
    with serve_site(tmp_path, cluster_spec.load(CLUSTER), speed=30) as site:
        settings = {**site.environment, "QLOP_DESIRED_STATE": str(manifests)}
        shell = Shell(directory=tmp_path, environment=settings)

        guide.run(shell, "import --all")
        manifest.unlink()
        (manifests / "profile.yaml").write_text(PROFILE)
        guide.run(shell, "--profile")
        assert "memory" not in manifest.read_text()

        guide.run(shell, "qlop plan")
        assert site.cluster.changes == []

        guide.run(shell, "qlop adopt")
        assert "web01-example" in site.cluster.world.guests[105].text()

        guide.run(shell, "qlop release")
        assert "web01-example" not in site.cluster.world.guests[105].text()
