"""Choose the simulated cluster of the demo."""

import re
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pvesim.cluster_spec import ClusterSpec

_POOL = "local-zfs"
_TEMPLATE = re.compile(r"""(?m)^kind: *["']?Template\b""")


def hospital() -> "ClusterSpec":
    """Return the hospital of pvesim with a ZFS pool on each node, which the example needs."""
    from pvesim import cluster_spec

    spec = cluster_spec.hospital()
    pool = replace(cluster_spec.LOCAL_LVM, name=_POOL, type="zfspool", options={"pool": "tank"})
    return replace(spec, storages=(*spec.storages, pool))


def spec_for(manifests: Path) -> "ClusterSpec":
    """Return a quick hospital. It is empty for manifests that build their own template.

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
    if not _TEMPLATE.search(text) or any(name in text for name in names):
        return spec
    return replace(spec, guests=(), volumes=())
