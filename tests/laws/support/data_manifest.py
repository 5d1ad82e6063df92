"""The manifests of a service with a persistent disk."""

from dataclasses import dataclass
from functools import cache

from qlop.manifest.load import load
from qlop.model.desired.state import Desired
from qlop.model.ids import GuestName
from tests.laws.support.operated_site import FIRST
from tests.manifest import trees

WEB = GuestName("web")
_TEMPLATE = """
apiVersion: qlop/v1
kind: Template
metadata: {{name: base}}
spec:
  image: debian-13
  storage: nas
  networks: [{{bridge: vmbr0, address: 10.10.30.9/24, gateway: 10.10.30.1}}]
  packages: [{}]
  health: [{{agent: true}}]
"""
_SOURCES = {
    "vm": "{{clone: {{template: {}, storage: nas}}}}",
    "stateless": "{{clone: {{template: {}, storage: nas}}}}",
    "follower": "{{clone: {{template: base, follow: true, storage: nas}}}}",
}
"""``stateless`` and ``follower`` have data only on their persistent disk."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Manifest:
    """The parts of the manifest that differ between sites, or that people edit."""

    kind: str = "vm"
    has_vmid: bool = False
    keep: int = 1
    is_new_source: bool = False
    is_saved: bool = True
    """Whether backups include the persistent disk."""

    @property
    def slots(self) -> tuple[str, ...]:
        """Return the disks with data, the persistent one first."""
        return {"vm": ("scsi1", "scsi0"), "container": ("mp0", "rootfs")}.get(
            self.kind, ("scsi1",)
        )


@cache
def desired_of(manifest: Manifest) -> Desired:
    kind, is_new = manifest.kind, manifest.is_new_source
    data = f"size: 1GiB, persistent: true, backup: {str(manifest.is_saved).lower()}"
    if kind == "container":
        spec = f"""
        type: container
        source: {{archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}}
        container: {{unprivileged: true, arch: {"i386" if is_new else "amd64"}}}
        rootfs: {{storage: local-lvm, size: 1GiB}}
        mountPoints: [{{path: /srv, storage: local-lvm, {data}}}]
        networks: [{{bridge: vmbr0, address: 10.0.20.11/24}}]"""
    else:
        spec = f"""
        type: vm
        source: {_SOURCES[kind].format("debian-13-cloud" if is_new else "debian-12-cloud")}
        whenMissing: {"hold" if kind == "vm" else "recreate"}
        disks: [{{slot: scsi1, storage: nas, {data}}}]
        networks: [{{bridge: vmbr0}}]"""
    spec += f"""
        memory: 1GiB
        {f"vmid: {FIRST}" * (manifest.has_vmid and kind != "follower")}
        backup: {{schedule: hourly, storage: nas, keep: {{last: {manifest.keep}}}}}
    """
    template = [_TEMPLATE.format("vim" if is_new else "curl")] * (kind == "follower")
    cluster = trees.cluster(f"vmidRange: {FIRST}-10999\n")
    found = load(trees.tree(cluster, trees.service(spec, WEB), *template))
    assert found.desired is not None, found.findings
    return found.desired
