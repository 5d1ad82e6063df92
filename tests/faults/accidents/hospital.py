"""Describe the hospital for a simulated month: its cluster, and manifests with all protection.

The manifests are those of ``bases/hospital``. Each service also has a check of its application,
``heal`` with the mode ``act``, and a backup every night.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

import yaml

from pvesim import cluster_spec
from pvesim.cluster_spec import ClusterSpec, GuestSpec, StorageSpec
from tests.scenarios.story import HOSPITAL

PORT = 8080
"""The port of the application in each guest."""

BACKUP_STORAGE = "backups"
BACKUP_AT_S = 2.5 * 3600
"""When backups begin, in seconds after midnight."""

DATA_LOSS_MAX_H = 26

SURVIVORS = ("bpjs", "simrs-db")
"""These services have their disks on ZFS, and can have ``survive``."""

_POOL = replace(cluster_spec.LOCAL_LVM, name="local-zfs", type="zfspool", options={"pool": "tank"})

_CHECKED_INSIDE = ("apm-registration", "bpjs", "simrs-db")
"""These VMs are in PVE HA, or alone in their networks. Healing needs checks through their agents."""

_NO_REBOOT = "simrs-db"
"""Its manifest says: never reboot it without asking.

It has `reset` all the same, which needs two minutes without traffic on its disks and its network.
"""

_STORAGE = StorageSpec(
    name=BACKUP_STORAGE,
    type="nfs",
    content=("backup",),
    total_gib=4000,
    shared=True,
    options={
        "server": "192.0.2.10",
        "export": "/export/backups",
        "path": f"/mnt/pve/{BACKUP_STORAGE}",
    },
)
_RUNNER = GuestSpec(
    vmid=800,
    node="pve2",
    running=True,
    config={
        "name": "test-runner",
        "memory": "512",
        "agent": "1",
        "onboot": "1",
        "scsi0": "local-lvm:2",
        "net0": "virtio,bridge=vmbr9",
    },
)


def cluster() -> ClusterSpec:
    """Return the hospital's three nodes, with a test network and a storage for backups."""
    spec = cluster_spec.hospital()
    # Only pve2 has enough memory for a copy of the database.
    nodes = (
        replace(node, bridges=("vmbr0", "vmbr9"), isolated=("vmbr9",))
        if node.name == "pve2"
        else node
        for node in spec.nodes
    )
    return replace(
        spec,
        nodes=tuple(nodes),
        storages=(*spec.storages, _STORAGE, _POOL),
        guests=(*spec.guests, _RUNNER),
    )


def manifests(*, restore_tests: str, survive: bool = False) -> Mapping[str, str]:
    """Return the manifests. ``restore_tests`` is the schedule of the restore tests."""
    texts = {
        str(path.relative_to(HOSPITAL)): _text(_documents(path, restore_tests, survive=survive))
        for path in sorted(HOSPITAL.rglob("*.yaml"))
    }
    return {path: text for path, text in texts.items() if text}


def _text(documents: Iterator[dict[str, Any]]) -> str:
    """Return the documents as JSON, which is also YAML. All its texts have quotes."""
    return "\n---\n".join(json.dumps(document, indent=1) for document in documents)


def _documents(path: Path, restore_tests: str, *, survive: bool) -> Iterator[dict[str, Any]]:
    for document in yaml.safe_load_all(path.read_text()):
        spec = document["spec"]
        match document["kind"]:
            case "Service":
                name, is_vm = document["metadata"]["name"], "debian-vm" in spec["profiles"]
                if name in SURVIVORS:
                    spec = _on_zfs(spec) | ({"survive": {"maxDataLoss": "5m"}} if survive else {})
                yield {**document, "spec": {**spec, **_protection(name, is_vm=is_vm)}}
            case "Cluster":
                # The nodes use UTC.
                policy = {**spec["policy"], "timezone": "UTC"}
                storages = [*spec["storages"], BACKUP_STORAGE, _POOL.name]
                changed = {"interval": "2m", "policy": policy, "storages": storages}
                yield {**document, "spec": {**spec, **changed}}
            case "RestoreTest":
                yield {**document, "spec": {**spec, "schedule": restore_tests}}
            case "Profile":
                yield document
            case _:
                pass  # Dumps of databases need a real server.


def _on_zfs(spec: dict[str, Any]) -> dict[str, Any]:
    moved = json.loads(json.dumps(spec).replace("local-lvm", _POOL.name))
    return {**moved, "source": {"clone": {"storage": _POOL.name}}}


def _protection(service: str, *, is_vm: bool) -> dict[str, Any]:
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
            "schedule": "02:30",
            "storage": BACKUP_STORAGE,
            "keep": {"daily": 7, "weekly": 4},
            "maxDataLoss": f"{DATA_LOSS_MAX_H}h",
        },
    }
