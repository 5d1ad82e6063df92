"""Describe the hospital for a simulated month: its cluster, and manifests with all protection.

The manifests are those of ``bases/hospital``. Each service also has a check of its application,
``heal`` with the mode ``act``, and a backup every night. On another site of pvesim, they
name its nodes and storages instead.

On ``zfs``, the guest in PVE HA has replication jobs that an administrator has made. On
``two-nodes``, no guest can survive the death of its node, and the server deletes old backups
itself.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from pvesim import cluster_spec
from pvesim.cluster_spec import ClusterSpec, GuestSpec, StorageSpec
from tests.scenarios.story import HOSPITAL

PORT = 8080
"""The port of the application in each guest."""

BACKUP_AT_S = 2.5 * 3600
"""When backups begin, in seconds after midnight."""

DATA_LOSS_MAX_H = 26

_POOL = replace(cluster_spec.LOCAL_LVM, name="local-zfs", type="zfspool", options={"pool": "tank"})

_CHECKED_INSIDE = ("apm-registration", "bpjs", "simrs-db")
"""These VMs are in PVE HA, or alone in their networks. Healing needs checks through their agents."""

_NO_REBOOT = "simrs-db"
"""Its manifest says: never reboot it without asking.

It has `reset` all the same, which needs two minutes without traffic on its disks and its network.
"""

_STORAGE = StorageSpec(
    name="backups",
    type="nfs",
    content=("backup",),
    total_gib=4000,
    shared=True,
    options={
        "server": "192.0.2.10",
        "export": "/export/backups",
        "path": "/mnt/pve/backups",
    },
)
RUNNER = GuestSpec(
    vmid=800,
    node="pve2",
    running=True,
    config={
        "name": "test-runner",
        "memory": "512",
        "agent": "1",
        "onboot": "1",
        "net0": "virtio,bridge=vmbr9",
    },
)


@dataclass(frozen=True)
class Site:
    """A site of pvesim, and what the hospital uses there."""

    name: str = cluster_spec.DEFAULT_SITE
    local: str = "local-lvm"
    shared: str | None = "nas"
    zfs: str | None = _POOL.name
    backups: str = _STORAGE.name

    @property
    def nodes(self) -> list[str]:
        return [one.name for one in cluster_spec.site(self.name).nodes]

    @property
    def may_prune(self) -> bool:
        return all(one.may_prune for one in cluster_spec.site(self.name).storages)

    @property
    def can_fail_over(self) -> bool:
        return bool(self.shared or self.zfs)

    @property
    def survivors(self) -> tuple[str, ...]:
        """Return the services that have their disks on ZFS, and can have ``survive``."""
        return ("bpjs", "simrs-db") if self.zfs else ()


DEFAULT = Site()
SITES = {
    one.name: one
    for one in (
        DEFAULT,
        Site("zfs", local="tank", shared=None, zfs="tank", backups="pbs"),
        Site("two-nodes", shared=None, zfs=None, backups="pbs"),
    )
}


def cluster(site: Site = DEFAULT) -> ClusterSpec:
    """Return the nodes of a site, with a test network and a storage for backups."""
    spec = cluster_spec.site(site.name)
    # Only pve2 has enough memory for a copy of the database.
    nodes = (
        replace(node, bridges=("vmbr0", "vmbr9"), isolated=("vmbr9",))
        if node.name == "pve2"
        else node
        for node in spec.nodes
    )
    used = {site.zfs, site.backups}
    runner = replace(RUNNER, config={**RUNNER.config, "scsi0": f"{site.local}:2"})
    return replace(
        spec,
        nodes=tuple(nodes),
        storages=(*spec.storages, *(one for one in (_STORAGE, _POOL) if one.name in used)),
        guests=(*spec.guests, runner),
    )


class Schedules(NamedTuple):
    """When the backups and the restore tests begin."""

    backups: str
    restore_tests: str


def manifests(site: Site, schedules: Schedules, *, survive: bool = False) -> Mapping[str, str]:
    """Return the manifests."""
    texts = {
        str(path.relative_to(HOSPITAL)): _text(_documents(path, site, schedules, survive=survive))
        for path in sorted(HOSPITAL.rglob("*.yaml"))
    }
    return {path: text for path, text in texts.items() if text}


def _text(documents: Iterator[dict[str, Any]]) -> str:
    """Return the documents as JSON, which is also YAML. All its texts have quotes."""
    return "\n---\n".join(json.dumps(document, indent=1) for document in documents)


def _documents(
    path: Path, site: Site, schedules: Schedules, *, survive: bool
) -> Iterator[dict[str, Any]]:
    storages = {"local-lvm": site.local, "nas": site.shared or site.local}
    text = re.sub(
        r"(?<=storage: )(local-lvm|nas)\b", lambda one: storages[one[0]], path.read_text()
    )
    text = text.replace("preferred: [pve3]", f"preferred: [{site.nodes[-1]}]")
    for document in yaml.safe_load_all(text):
        spec = document["spec"]
        match document["kind"]:
            case "Service":
                name, is_vm = document["metadata"]["name"], "debian-vm" in spec["profiles"]
                if name in site.survivors:
                    spec = _on_zfs(spec, site) | (
                        {"survive": {"maxDataLoss": "5m"}} if survive else {}
                    )
                yield {
                    **document,
                    "spec": {**spec, **_protection(name, site, schedules, is_vm=is_vm)},
                }
            case "Cluster":
                # The nodes use UTC.
                policy = {**spec.get("policy", {}), "timezone": "UTC"}
                changed = {
                    "interval": "2m",
                    "policy": policy,
                    "nodes": site.nodes,
                    "inventory": [one for one in spec["inventory"] if one["node"] in site.nodes],
                    "storages": [one.name for one in cluster(site).storages],
                }
                yield {**document, "spec": {**spec, **changed}}
            case "RestoreTest":
                yield {**document, "spec": {**spec, "schedule": schedules.restore_tests}}
            case "Profile":
                if not site.may_prune:  # The server has its own job for that.
                    spec.get("backup", {}).pop("keep", None)
                yield document
            case _:
                pass  # Dumps of databases need a real server.


def _on_zfs(spec: dict[str, Any], site: Site) -> dict[str, Any]:
    moved = json.loads(json.dumps(spec).replace(site.local, site.zfs))
    return {**moved, "source": {"clone": {"storage": site.zfs}}}


def _protection(service: str, site: Site, schedules: Schedules, *, is_vm: bool) -> dict[str, Any]:
    # Without an SSH login, qlop can restart units only in VMs.
    heal: dict[str, Any] = {"mode": "act"} | (
        {"restartUnit": "app", "reset": True} if is_vm else {}
    )
    if service != _NO_REBOOT:
        heal |= {"restart": True}
    # Few requests make the simulation quick. qlop detects a failure after about four minutes.
    pace = {"interval": "2m", "failures": 2}
    application = {"http": {"port": PORT, "path": "/health"}, **pace, "heal": heal}
    curl = ["curl", "--fail", "--max-time", "3", f"http://localhost:{PORT}/health"]
    inside = {"command": curl, **pace}
    system = {"agent": True, **pace}
    return {
        "health": [application, inside, system] if service in _CHECKED_INSIDE else [application],
        "rollback": {"mode": "none"},
        "backup": {
            "schedule": schedules.backups,
            "storage": site.backups,
            **({"keep": {"daily": 7, "weekly": 4}} if site.may_prune else {}),
            "maxDataLoss": f"{DATA_LOSS_MAX_H}h",
        },
    }
