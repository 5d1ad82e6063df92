"""Choose the simulated cluster of the demo."""

import re
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pvesim.cluster import Cluster
    from pvesim.cluster_spec import ClusterSpec

_POOL = "local-zfs"
_TEST_BRIDGE = "vmbr9"
_RUNNER_VMID = 800
_RUNNER_NODE = "pve2"
_RUNNER = re.compile(rf"\brunner: *{_RUNNER_VMID}\b")
_TEMPLATE = re.compile(r"""(?m)^kind: *["']?Template\b""")


def hospital() -> ClusterSpec:
    """Return the hospital of pvesim with a ZFS pool on each node, which the example needs."""
    from pvesim import cluster_spec

    spec = cluster_spec.hospital()
    pool = replace(cluster_spec.LOCAL_LVM, name=_POOL, type="zfspool", options={"pool": "tank"})
    return replace(spec, storages=(*spec.storages, pool))


def spec_for(manifests: Path) -> ClusterSpec:
    """Return a quick hospital. It has no templates for manifests that build their own.

    Other manifests may need the templates and files of the hospital, so they find them there.
    """
    from pvesim import cluster_spec

    quick = cluster_spec.Timing(
        boot_s=0.5,
        start_s=0.2,
        stop_s=0.2,
        guest_shutdown_s=0.5,
        lxc_start_s=0.5,
        create_s=0.1,
        destroy_s=0.2,
        config_s=0.1,
        allocate_s=0.1,
        snapshot_s=0.5,
        linked_clone_s=0.2,
        unpack_s=1,
        install_s=0.1,
        unit_start_s=0.2,
        agent_answer_s=0.02,
        copy_s_per_gib=0.3,
        backup_s_per_gib=0.1,
        migrate_s_per_gib_disk=1,
        replication_round_s=3,
    )
    spec = replace(hospital(), timing=quick)
    files = (path for path in manifests.rglob("*.y*ml") if path.is_file())
    text = "\n".join(path.read_text(encoding="utf-8", errors="replace") for path in files)
    names = (
        *(volume.volid for volume in spec.volumes),
        *(name for one in spec.guests for name in (str(one.vmid), one.config["name"])),
    )
    if _TEMPLATE.search(text) and not any(name in text for name in names):
        spec = replace(spec, guests=(), volumes=())
    if _RUNNER.search(text):
        spec = _with_test_network(spec)
    return spec


def _with_test_network(spec: ClusterSpec) -> ClusterSpec:
    """Add the isolated bridge and the runner that the restore test of the example needs."""
    from pvesim.cluster_spec import GuestSpec

    nodes = tuple(
        replace(node, bridges=(*node.bridges, _TEST_BRIDGE), isolated=(_TEST_BRIDGE,))
        for node in spec.nodes
    )
    config = {
        "name": "test-runner",
        "memory": "512",
        "agent": "1",
        "onboot": "1",
        "scsi0": "local-lvm:8",
        "net0": f"virtio,bridge={_TEST_BRIDGE}",
    }
    runner = GuestSpec(vmid=_RUNNER_VMID, node=_RUNNER_NODE, running=True, config=config)
    job = {"schedule": "02:30", "storage": "nas", "vmid": str(_RUNNER_VMID)}
    return replace(
        spec, nodes=nodes, guests=(*spec.guests, runner), backup_jobs={"test-runner": job}
    )


def back_up_runner(cluster: Cluster) -> None:
    """Back up the VM that checks restored copies, so that the status asks for none."""
    from pvesim.accidents import commands

    if _RUNNER_VMID in cluster.world.guests:
        commands.do(cluster, f"backup {_RUNNER_VMID} nas", cluster.now)
