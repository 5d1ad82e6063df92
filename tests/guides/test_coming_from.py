"""The commands in ``docs/adopting.md#from-terraform-ansible-or-vmware`` take over a guest of Terraform."""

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
  - {vmid: 105, node: pve1, running: true, config: {name: web, memory: 1024, tags: terraform,
     scsi0: "local-lvm:4", net0: "virtio,bridge=vmbr0", description: Managed by Terraform.}}
"""


@pytest.mark.guide("adopting.md#from-terraform-ansible-or-vmware")
def test_only_the_last_step_changes_notes_and_tags(guide: Guide, tmp_path: Path) -> None:
    manifests = tmp_path / "etc" / "qlop" / "desired-state"
    with serve_site(tmp_path, cluster_spec.load(CLUSTER), speed=30) as site:
        settings = {**site.environment, "QLOP_DESIRED_STATE": str(manifests)}
        shell = Shell(directory=tmp_path, environment=settings)

        guide.run(shell, "qlop import")
        assert site.cluster.changes == []

        guide.run(shell, "qlop adopt")
        assert site.cluster.routes() == ["PUT /nodes/pve1/qemu/105/config"]
        guest = site.cluster.world.guests[105].text()
        assert "Managed by Terraform." in guest
        assert "tags: qlop;terraform" in guest
