"""Every task survives a guest that vanishes at any of its steps."""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from itertools import islice, product
from pathlib import Path
from typing import Any

import pytest

import pvesim
from pvesim import cluster_spec
from pvesim.cluster_spec import StorageSpec
from pvesim.core.engine import World
from pvesim.lab import Lab

VM, CT, OTHER = "/nodes/pve1/qemu/101", "/nodes/pve1/lxc/101", "POST /nodes/pve1/qemu vmid=102"
TEMPLATE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
NEW_VM = "POST /nodes/pve1/qemu vmid=101 scsi0=tank:0,import-from=SYSTEM scsi1=tank:1"
NEW_CT = f"POST /nodes/pve1/lxc vmid=101 ostemplate={TEMPLATE} rootfs=tank:1 mp0=tank:1,mp=/a"
BACKUP = "POST /nodes/pve1/vzdump vmid=101 storage=nas"
BULK = "POST /cluster/bulk-action/guest"


def _of_both(new: str, at: str, sid: str) -> dict[str, list[str]]:
    start, snapshot = f"POST {at}/status/start", f"POST {at}/snapshot snapname=one"
    ha = f"POST /cluster/ha/resources sid={sid}"
    moving = "online=1 with-local-disks=1" if at == VM else "restart=1"
    disk, move = ("scsi1", "move_disk disk") if at == VM else ("mp0", "move_volume volume")
    restore = "qemu archive=ARCHIVE" if at == VM else "lxc ostemplate=ARCHIVE restore=1"
    restore = f"POST /nodes/pve1/{restore} vmid=101 storage=tank"
    stories = {
        "start": [start],
        **{
            verb: [start, f"POST {at}/status/{verb}"]
            for verb in ("stop", "shutdown", "reboot", "suspend")
        },
        "resume": [*([start, f"POST {at}/status/suspend"] if at == VM else []), f"POST {at}/status/resume"],
        "destroy": [f"DELETE {at} purge=1"],
        "template": [f"POST {at}/template"],
        "clone": [f"POST {at}/clone newid=102 full=1"],
        "linked clone": [f"POST {at}/template", f"POST {at}/clone newid=102"],
        "migrate": [f"POST {at}/migrate target=pve2"],
        "migrate running": [start, f"POST {at}/migrate target=pve2 {moving}"],
        "snapshot": [start, snapshot + (" vmstate=1" if at == VM else "")],
        "rollback": [snapshot, start, f"POST {at}/snapshot/one/rollback start=1"],
        "delete snapshot": [snapshot, f"DELETE {at}/snapshot/one"],
        "resize": [f"PUT {at}/resize disk={disk} size=+1G"],
        "move disk": [f"POST {at}/{move}={disk} storage=local-lvm delete=1"],
        "give disk": [new.replace("101", "102"), f"POST {at}/{move}={disk} target-vmid=102 target-{move.split()[1]}={disk[:-1]}2"],
        "backup": [BACKUP],
        "backup of two": [OTHER, start, "POST /nodes/pve1/vzdump vmid=101,102 storage=nas"],
        "backup with stop": [start, f"{BACKUP} mode=stop"],
        "restore": [BACKUP, f"DELETE {at}", f"{restore} start=1"],
        "restore over": [BACKUP, f"{restore} force=1"],
        "replication": ["POST /cluster/replication id=101-0 type=local target=pve2"],
        "ha start": [f"{ha} state=stopped", start],
        "ha stop": [start, ha, f"POST {at}/status/stop"],
        "ha shutdown": [start, ha, f"POST {at}/status/shutdown"],
        "ha migrate": [start, ha, f"POST {at}/migrate target=pve2 {moving}"],
        "start all": [OTHER, "POST /nodes/pve1/startall force=1"],
        "stop all": [start, "POST /nodes/pve1/stopall"],
        "suspend all": [start, "POST /nodes/pve1/suspendall"],
        "migrate all": [OTHER, "POST /nodes/pve1/migrateall target=pve2 maxworkers=1"],
        "bulk start": [OTHER, f"{BULK}/start max-workers=1"],
        "bulk shutdown": [start, f"{BULK}/shutdown"],
        "bulk suspend": [start, f"{BULK}/suspend"],
        "bulk migrate": [OTHER, f"{BULK}/migrate target=pve2"],
    }  # fmt: skip
    if at == VM:
        hibernate = f"POST {at}/status/suspend todisk=1"
        stories |= {
            "configure": [start, f"POST {at}/config scsi2=tank:1 delete=scsi1"],
            "reset": [start, f"POST {at}/status/reset"],
            "hibernate": [start, hibernate],
            "wake": [start, hibernate, start],
            "console": [start, f"POST {at}/vncproxy"],
        }
    return {
        f"{sid[:2]} create": [f"{new} start=1"],
        **{f"{sid[:2]} {name}": [new, *calls] for name, calls in stories.items()},
    }


STORIES = _of_both(NEW_VM, VM, "vm:101") | _of_both(NEW_CT, CT, "ct:101")
"""Calls that prepare a guest, and then the call whose tasks lose it."""
WITHOUT_GUEST = {
    "imgcopy",
    "download",
    "ociregistrypull",
    "pbs-download",
    "imgdel",
    "srvreload",
    "prunebackups",
    "reloadnetworkall",
}
MAY_SUCCEED = {"hastart", "hastop", "hamigrate", "vncproxy"}
"""These tasks do not read the configuration."""
QUIET_S = 62
"""HA and replication begin their work within this time."""

_HOSPITAL = cluster_spec.hospital()
_ZFS = StorageSpec(name="tank", type="zfspool", content=("images", "rootdir"))
_SPEC = replace(_HOSPITAL, storages=(*_HOSPITAL.storages, _ZFS), guests=_HOSPITAL.guests[:1])


def send(lab: Lab, call: str) -> None:
    archives = [one.volid for one in lab.cluster.world.volumes.values() if one.content == "backup"]
    call = call.replace("ARCHIVE", "".join(archives)).replace(
        "SYSTEM", "nas:9000/base-9000-disk-0.qcow2"
    )
    method, path, *pairs = call.split()
    lab.must(method, path, **dict(pair.split("=", 1) for pair in pairs))


def position(world: World) -> list[object]:
    """Return where each running worker is in its code, and how much it has logged."""
    found: list[object] = [len(job.log) for job in world.replications.values() if job.pid]
    for task in world.tasks.values():
        worker: Any = task.worker
        while worker is not None:
            found.append((task.upid, len(task.log), worker.gi_frame.f_lasti))
            worker = worker.gi_yieldfrom
    return found


def steps(lab: Lab) -> Iterator[None]:
    """Let the cluster work until it is quiet. Yield before each step of a task, but not for polls."""
    world, last, seen = lab.cluster.world, lab.now, None
    limit = last + 1000
    while (at := world.next_event_at()) is not None and (at < last + QUIET_S or position(world)):
        assert at < limit, "a task does not end"
        if now := position(world):
            last = at
            if now != seen:
                yield
        seen = now
        lab.later(max(at - lab.now, 1e-6))


def finish(lab: Lab) -> int:
    return sum(1 for _ in steps(lab))


def begin(calls: list[str]) -> Lab:
    lab = Lab(_SPEC)
    for call in calls[:-1]:
        send(lab, call)
        finish(lab)
    send(lab, calls[-1])
    return lab


def remains(world: World) -> list[str]:
    """Return what no task may leave behind."""
    used: Counter[tuple[str, str]] = Counter()
    for volume in world.volumes.values():
        used[volume.storage, volume.node] += volume.used_bytes
    return [
        *(f"running task {one.type}" for one in world.tasks.values() if one.end_at is None),
        *(f"lock file {key}" for key in world.locks),
        *(f"loaded guests of {upid}" for upid in world.loaded),
        *(
            f"lock {one.lock}"
            for one in world.guests.values()
            if one.lock not in {None, "suspended"}
            and one.node != "pve3"  # It moved with its lock.
        ),
        *(f"busy {one.sid}" for one in world.ha.services.values() if one.busy),
        *(f"process of job {one.id}" for one in world.replications.values() if one.pid),
        *(
            f"used space of {name}"
            for name, storage in world.storages.items()
            if any(used[name, node] != size for node, size in storage.own_bytes.items())
        ),
    ]


def strays(world: World) -> list[str]:
    """Return the disks and processes of guests that do not exist.

    PVE does not free the copies of a container after a failed migration. It names them in the log.
    """
    logs = "\n".join(line for task in world.tasks.values() for line in task.log)
    return [
        *(f"process {key}" for key in world.left_running),
        *(
            one.volid
            for one in world.volumes.values()
            if one.content in {"images", "rootdir"} and one.vmid not in world.guests
            if not (world.replications and one.node == "pve2")
            if f"stale volume copy '{one.volid}' on node '{one.node}'" not in logs
        ),
    ]


@pytest.mark.slow
@pytest.mark.parametrize("name", STORIES)
def test_task_ends_and_leaves_nothing_if_its_guest_vanishes(name: str) -> None:
    calls = STORIES[name]
    count = finish(begin(calls))
    vmids = (101, 102) if "=102" in "".join(calls) else (101,)
    assert count > 0
    for step, vmid, way in product(range(count), vmids, ("destroy", "forget", "move pve3")):
        lab = begin(calls)
        world = lab.cluster.world
        next(islice(steps(lab), step, None))
        if vmid not in world.guests:
            continue
        own = [one for one in world.tasks.values() if one.end_at is None and one.id == str(vmid)]
        lab.by_hand(f"guest {vmid} {way}")
        finish(lab)

        where = f"guest {vmid} {way} before step {step}"
        assert remains(world) == [], where
        assert way != "destroy" or strays(world) == [], where
        assert {one.type for one in own if one.exit == "OK"} <= MAY_SUCCEED, where


def test_stories_have_every_kind_of_task() -> None:
    source = "".join(file.read_text() for file in Path(pvesim.__file__).parent.rglob("*.py"))
    kinds = {
        *re.findall(r'fork\(\s*"([\w-]+)"', source),
        *re.findall(r'"((?:qm|vz)(?!pstatus|tmpl|eventd)[a-z]+)"', source),
    }
    for calls in STORIES.values():
        lab = begin(calls)
        finish(lab)
        kinds -= {task.type for task in lab.cluster.world.tasks.values()}

    assert kinds == WITHOUT_GUEST


def test_task_fails_with_the_error_of_a_missing_configuration() -> None:
    lab = begin(STORIES["vm snapshot"])
    lab.later(0.1)

    lab.by_hand("guest 101 destroy")

    assert lab.exit_of([*lab.cluster.world.tasks][-1]) == (
        "Configuration file 'nodes/pve1/qemu-server/101.conf' does not exist"
    )
