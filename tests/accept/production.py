"""Fill a cluster with things of other people, and notice each change of them."""

import contextlib
import copy
import re
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from pvesim.cluster_spec import GuestSpec, VolumeSpec
from pvesim.messages import SimRequest
from tests.accept.bench import PVE_8, PVE_9, Bench, serving, three_nodes

BELOW, ABOVE = 899_999, 900_012
"""The neighbours of the run's VMIDs."""
USED_ADDRESS = "192.0.2.53"
_OTHER_RUN = "accept-0f0f0f"
_FOREIGN = re.compile(rf"(?<![\w.])(777001|777002|{BELOW}|{ABOVE}|clinic|{_OTHER_RUN})\b")


def _guests() -> Iterator[GuestSpec]:
    notes = {
        777001: "made by hand",
        BELOW: f"qlop/v1 cluster=clinic service=db index=1 vmid={BELOW} witness=mac:02:00:00:00:00:01",
        ABOVE: f"Test guest of scripts/accept, run={_OTHER_RUN} vmid={ABOVE}",
    }
    for vmid, text in notes.items():
        config = {"name": f"clinic-{vmid}", "scsi0": "tank:1", "description": text}
        yield GuestSpec(vmid=vmid, node="pve1", running=vmid != ABOVE, config=config, used_gib=0.1)
    card = f"name=eth0,bridge=vmbr0,ip={USED_ADDRESS}/24"
    config = {"hostname": "clinic-dns", "rootfs": "nas:4", "net0": card}
    yield GuestSpec(
        vmid=777002, node="pve2", kind="lxc", running=True, pool="clinic", config=config
    )


@contextlib.contextmanager
def in_production(directory: Path, version: str = PVE_9) -> Iterator[Bench]:
    """Yield a bench with guests, jobs, HA, a firewall, files, and backups on ``nas``."""
    files = [VolumeSpec(volid="local:iso/clinic.iso")]
    spec = replace(three_nodes(version), guests=[*_guests()], pools=["clinic"], volumes=files)
    kind, members = ("rule", {"type": "node-affinity", "resources": "ct:777002"})
    if version == PVE_8:
        kind, members = "group", {}
    objects = {
        "backup": {"id": "qlop-clinic", "vmid": BELOW, "storage": "nas", "schedule": "sun 03:00"},
        "replication": {"id": f"{BELOW}-0", "type": "local", "target": "pve2"},
        "ha/resources": {"sid": "ct:777002"},
        f"ha/{kind}s": {kind: "clinic", "nodes": "pve2", **members},
        "firewall/groups": {"group": "clinic"},
        "firewall/groups/clinic": {"type": "in", "action": "ACCEPT"},
        "firewall/ipset": {"name": "clinic"},
    }
    with serving(directory, spec) as bench:
        for path, form in objects.items():
            bench.as_root("POST", f"/cluster/{path}", comment="[qlop/v1 clinic db]", **form)
        for vmid in (777001, BELOW, ABOVE):
            bench.server.do(f"backup {vmid} nas age=40")
        bench.wait(90)  # for the first replication
        yield bench


def add_files_of_another_run(bench: Bench) -> None:
    """Put files on the storage that all runs share."""
    for name in (f"{_OTHER_RUN}-1.iso", "qlop-0f0f0f-clinic.iso"):
        path = "/nodes/pve1/storage/qlop-accept/upload"
        bench.as_root("POST", path, content="iso", filename=name)
    bench.wait(2)


def everything(bench: Bench) -> dict[str, object]:
    """Return all that the cluster has, without what changes by itself."""
    world = bench.world
    placement = "groups" if world.spec.nodes[0].version == PVE_8 else "rules"
    found = {
        **{
            f"guest {vmid}": (one.node, one.text(), one.run and (one.run.pid, one.run.booted_at))
            for vmid, one in world.guests.items()
        },
        **{
            f"volume {key}": (
                one.size_bytes,
                one.notes,
                one.protected,
                one.software,
                one.snapshots,
            )
            for key, one in world.volumes.items()
        },
        **{f"firewall {key}": one for key, one in world.firewall.items() if one},
        **{f"rules {key}": one for key, one in world.rules.items() if one},
        **{path: bench.as_root("GET", f"/cluster/ha/{path}") for path in ("resources", placement)},
        "mappings": {kind: found for kind, found in world.mappings.items() if found},
        "replication": {name: job.options for name, job in world.replications.items()},
        "nodes": {name: (node.up, node.config) for name, node in world.nodes.items()},
        "storages": bench.as_root("GET", "/storage"),
        "access": bench.as_root("GET", "/access/acl"),
        "tasks": [upid for upid, task in world.tasks.items() if task.end_at is None],
        "processes": [*world.left_running, *bench.processes()],
        **{name: getattr(world, name) for name in ("jobs", "pools", "options")},
    }
    return copy.deepcopy(found)


def foreign_writes(bench: Bench) -> list[SimRequest]:
    """Return the writes that have named a thing of other people, even if PVE refused them."""
    return [one for one in bench.cluster.writes if _FOREIGN.search(f"{one.path} {one.params}")]
