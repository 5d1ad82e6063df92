"""The call of each action, with its exact path and parameters."""

from dataclasses import replace
from typing import get_args

import pytest

from qlop.adapters.pve.calls import balancer, files, templates
from qlop.adapters.pve.calls.action_calls import call_for
from qlop.adapters.pve.calls.software import upload_command
from qlop.model.action.action import (
    Action,
    AddObject,
    AssignPool,
    BackUpGuest,
    CheckSoftware,
    CleanIdentity,
    CloneGuest,
    ConfigureGuest,
    CreateGuest,
    CreateSnapshot,
    DeleteBackup,
    DeleteCopy,
    DeleteOldDisk,
    DeleteSnapshot,
    DestroyGuest,
    EditObject,
    GrowFileSystems,
    MakeTemplate,
    MarkForReplacement,
    MigrateGuest,
    MoveDisk,
    OlderBackups,
    ProtectBackup,
    ProvisionGuest,
    ReassignDisk,
    RebootGuest,
    RegenerateCloudInit,
    RemoveObject,
    ResetGuest,
    ResizeDisk,
    RestartGuest,
    RestartUnit,
    RestoreGuest,
    ResumeGuest,
    RollbackSnapshot,
    SetServers,
    ShutdownGuest,
    StartGuest,
    StopCopy,
    UpdatePackages,
    WriteFile,
)
from qlop.model.features.backups import BackupMode
from qlop.model.features.files import DesiredFile
from qlop.model.guest.guest import GuestKind, MigrationMode
from qlop.model.guest.guest_run import RunKind
from qlop.model.ids import GuestName, NodeName, PoolId, StorageId, VmId
from qlop.model.subject import Subject, SubjectKind
from qlop.ports import Scalar

GIB = 1024**3
VM = GuestKind.VM
CT = GuestKind.CONTAINER
NAME = GuestName("web-1")
VMID = VmId(110)
ARCHIVE = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
NODE = NodeName("pve1")
SERVERS = SetServers(subject=NAME, vmid=VMID, kind=VM, node=NODE, servers=())
UPLOAD = upload_command(is_first=True, is_last=True)
WRITE = WriteFile(
    subject=NAME, vmid=VMID, kind=VM, node=NODE, file=DesiredFile(path="/a", content=""), digest=""
)


MOVE = MoveDisk(
    subject=NAME,
    vmid=VMID,
    kind=VM,
    node=NODE,
    slot="scsi0",
    volume="local-lvm:vm-110-disk-0",
    storage=StorageId("nas"),
    format="qcow2",
    size_bytes=1 << 30,
    digest="d1",
    layout=("scsi0=nas",),
    last_volume="local-lvm:vm-110-disk-0",
    with_stop=False,
)
OLD_DISK = DeleteOldDisk(
    subject=NAME, vmid=VMID, kind=VM, node=NODE, slot="unused0", volume=MOVE.volume, digest="d1"
)


def create(kind: GuestKind, params: dict[str, str]) -> Action:
    return CreateGuest(
        subject=NAME, vmid=VMID, kind=kind, node=NODE, params=params, storages=frozenset()
    )


def configure(
    kind: GuestKind, change: dict[str, str], delete: tuple[str, ...] = (), digest: str = ""
) -> Action:
    return ConfigureGuest(
        subject=NAME, vmid=VMID, kind=kind, node=NODE, digest=digest, set=change, delete=delete
    )


def clone(kind: GuestKind, *, full: bool, target: str = "pve1") -> Action:
    return CloneGuest(
        subject=NAME,
        vmid=VMID,
        kind=kind,
        node=NODE,
        source=VmId(900),
        target=NodeName(target),
        full=full,
        name="web-1",
        description="mark",
        storage=StorageId("nas") if full else None,
        pool=PoolId("team/web") if full else None,
    )


def restore(kind: GuestKind, *, over_remains: bool) -> Action:
    return RestoreGuest(
        subject=NAME,
        vmid=VMID,
        kind=kind,
        node=NODE,
        volume="nas:backup/a",
        params={"description": "mark"},
        storage=StorageId("nas"),
        over_remains=over_remains,
    )


def migrate(kind: GuestKind, mode: MigrationMode, *, disks: bool = False) -> Action:
    return MigrateGuest(
        subject=NAME,
        vmid=VMID,
        kind=kind,
        node=NODE,
        target=NodeName("pve2"),
        mode=mode,
        with_local_disks=disks,
        grace_s=90,
    )


def snapshot(kind: GuestKind, *, memory: bool) -> Action:
    return CreateSnapshot(
        subject=NAME,
        vmid=VMID,
        kind=kind,
        node=NODE,
        snapshot="before",
        description="mark",
        memory=memory,
    )


def resize(kind: GuestKind, slot: str, size_bytes: int) -> Action:
    return ResizeDisk(
        subject=NAME,
        vmid=VMID,
        kind=kind,
        node=NODE,
        slot=slot,
        size_bytes=size_bytes,
        digest="ab",
    )


POOL = Subject(SubjectKind.POOL, "team/web")
JOB = Subject(SubjectKind.BACKUP_JOB, "web")
JOB_OPTIONS = {
    "schedule": "sat 2:30",
    "storage": "nas",
    "mode": "snapshot",
    "vmid": "110,111",
    "prune-backups": "keep-daily=7",
    "enabled": "1",
    "repeat-missed": "1",
    "compress": "zstd",
    "notes-template": "{{guestname}} [qlop/v1 clinic]",
    "comment": "[qlop/v1 clinic backup-job/web]",
}
ACTIONS: list[tuple[str, Action, str, str, dict[str, Scalar | tuple[str, ...]]]] = [
    ("create-vm", create(VM, {"name": "web-1", "scsi0": "local-lvm:8"}), "POST",
     "/nodes/pve1/qemu", {"vmid": 110, "name": "web-1", "scsi0": "local-lvm:8"}),
    ("create-container", create(CT, {"hostname": "web-1", "ostemplate": ARCHIVE}), "POST", "/nodes/pve1/lxc",
     {"vmid": 110, "hostname": "web-1", "ostemplate": ARCHIVE}),
    ("clone-full", clone(VM, full=True, target="pve2"), "POST", "/nodes/pve1/qemu/900/clone",
     {"newid": 110, "full": 1, "name": "web-1", "description": "mark", "target": "pve2",
      "storage": "nas", "pool": "team/web"}),
    ("clone-linked-container", clone(CT, full=False), "POST", "/nodes/pve1/lxc/900/clone",
     {"newid": 110, "full": 0, "hostname": "web-1", "description": "mark"}),
    ("configure-vm", configure(VM, {"memory": "2048"}, ("balloon", "net1"), "ab"), "PUT",
     "/nodes/pve1/qemu/110/config", {"memory": "2048", "delete": "balloon,net1", "digest": "ab"}),
    ("configure-without-digest", configure(VM, {"memory": "2048"}), "PUT",
     "/nodes/pve1/qemu/110/config", {"memory": "2048"}),
    ("configure-existing-disk",
     configure(VM, {"scsi0": "nas:110/vm-110-disk-0.raw,ssd=1,size=8G"}), "PUT",
     "/nodes/pve1/qemu/110/config", {"scsi0": "nas:110/vm-110-disk-0.raw,ssd=1,size=8G"}),
    ("new-disk-starts-a-task", configure(VM, {"scsi1": "local-lvm:8.5,ssd=1"}), "POST",
     "/nodes/pve1/qemu/110/config", {"scsi1": "local-lvm:8.5,ssd=1"}),
    ("new-cloud-init-drive-starts-a-task", configure(VM, {"ide2": "local-lvm:cloudinit"}), "POST",
     "/nodes/pve1/qemu/110/config", {"ide2": "local-lvm:cloudinit"}),
    ("imported-disk-starts-a-task", configure(VM, {"scsi1": "nas:0,import-from=nas:import/a.qcow2"}),
     "POST", "/nodes/pve1/qemu/110/config", {"scsi1": "nas:0,import-from=nas:import/a.qcow2"}),
    ("notes-that-look-like-a-disk", configure(VM, {"description": "see: nas:8"}), "PUT",
     "/nodes/pve1/qemu/110/config", {"description": "see: nas:8"}),
    ("container-never-starts-a-task", configure(CT, {"mp0": "local-lvm:8,mp=/srv"}), "PUT",
     "/nodes/pve1/lxc/110/config", {"mp0": "local-lvm:8,mp=/srv"}),
    ("resize", resize(VM, "scsi0", 32 * GIB), "PUT", "/nodes/pve1/qemu/110/resize",
     {"disk": "scsi0", "size": "32G", "digest": "ab"}),
    ("resize-to-a-number-of-bytes", resize(CT, "rootfs", GIB + 1), "PUT", "/nodes/pve1/lxc/110/resize",
     {"disk": "rootfs", "size": "1073741825", "digest": "ab"}),
    ("regenerate-cloud-init", RegenerateCloudInit(subject=NAME, vmid=VMID, kind=VM, node=NODE), "PUT",
     "/nodes/pve1/qemu/110/cloudinit", {}),
    ("pool", AssignPool(subject=NAME, vmid=VMID, kind=CT, node=NODE, pool=PoolId("team/web")),
     "PUT", "/pools", {"poolid": "team/web", "vms": "110", "allow-move": 1}),
    ("no-pool", AssignPool(subject=NAME, vmid=VMID, kind=CT, node=NODE, pool=PoolId("web"), leaves=True),
     "PUT", "/pools", {"poolid": "web", "vms": "110", "delete": 1}),
    ("start", StartGuest(subject=NAME, vmid=VMID, kind=CT, node=NODE), "POST",
     "/nodes/pve1/lxc/110/status/start", {}),
    ("resume", ResumeGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE), "POST",
     "/nodes/pve1/qemu/110/status/resume", {}),
    ("shutdown", ShutdownGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE, grace_s=60,
                               force_stop=False), "POST",
     "/nodes/pve1/qemu/110/status/shutdown", {"timeout": 60, "forceStop": 0}),
    ("shutdown-then-stop", ShutdownGuest(subject=NAME, vmid=VMID, kind=CT, node=NODE, grace_s=60,
                                         force_stop=True), "POST",
     "/nodes/pve1/lxc/110/status/shutdown", {"timeout": 60, "forceStop": 1}),
    ("reboot", RebootGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE, grace_s=60), "POST",
     "/nodes/pve1/qemu/110/status/reboot", {"timeout": 60}),
    ("restart", RestartGuest(subject=NAME, vmid=VMID, kind=CT, node=NODE, grace_s=60), "POST",
     "/nodes/pve1/lxc/110/status/shutdown", {"timeout": 60, "forceStop": 0}),
    ("restart by force",
     RestartGuest(subject=NAME, vmid=VMID, kind=CT, node=NODE, grace_s=60, force_stop=True), "POST",
     "/nodes/pve1/lxc/110/status/reboot", {"timeout": 60}),
    ("reset", ResetGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE), "POST",
     "/nodes/pve1/qemu/110/status/reset", {}),
    ("restart-unit", RestartUnit(subject=NAME, vmid=VMID, kind=VM, node=NODE, unit="a.service"),
     "POST", "/nodes/pve1/qemu/110/agent/exec", {"command": ("systemctl", "restart", "a.service")}),
    ("set-servers", SERVERS, "POST", "/nodes/pve1/qemu/110/agent/exec",
     {"command": balancer.write_command(SERVERS)}),
    ("write-file", WRITE, "POST", "/nodes/pve1/qemu/110/agent/exec",
     {"command": files.command_for(WRITE)}),
    ("provision", ProvisionGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE, run=RunKind.PROVISION,
     timeout_s=60), "POST", "/nodes/pve1/qemu/110/agent/exec", {"command": UPLOAD}),
    ("update", UpdatePackages(subject=NAME, vmid=VMID, kind=VM, node=NODE, run=RunKind.UPDATE,
     timeout_s=60), "POST", "/nodes/pve1/qemu/110/agent/exec", {"command": UPLOAD}),
    ("check", CheckSoftware(subject=NAME, vmid=VMID, kind=VM, node=NODE, run=RunKind.UPDATE_CHECK,
     timeout_s=60), "POST", "/nodes/pve1/qemu/110/agent/exec", {"command": UPLOAD}),
    ("grow", GrowFileSystems(subject=NAME, vmid=VMID, kind=VM, node=NODE, run=RunKind.GROW,
     timeout_s=60), "POST", "/nodes/pve1/qemu/110/agent/exec", {"command": UPLOAD}),
    ("migrate-live", migrate(VM, MigrationMode.ONLINE), "POST", "/nodes/pve1/qemu/110/migrate",
     {"target": "pve2", "online": 1}),
    ("migrate-live-with-disks", migrate(VM, MigrationMode.ONLINE, disks=True), "POST",
     "/nodes/pve1/qemu/110/migrate", {"target": "pve2", "online": 1, "with-local-disks": 1}),
    ("migrate-stopped", migrate(VM, MigrationMode.OFFLINE, disks=True), "POST",
     "/nodes/pve1/qemu/110/migrate", {"target": "pve2"}),
    ("migrate-container-by-restart", migrate(CT, MigrationMode.RESTART, disks=True), "POST",
     "/nodes/pve1/lxc/110/migrate", {"target": "pve2", "restart": 1, "timeout": 90}),
    ("snapshot-with-memory", snapshot(VM, memory=True), "POST", "/nodes/pve1/qemu/110/snapshot",
     {"snapname": "before", "description": "mark", "vmstate": 1}),
    ("restore-a-vm", restore(VM, over_remains=True), "POST", "/nodes/pve1/qemu",
     {"vmid": 110, "description": "mark", "archive": "nas:backup/a", "storage": "nas",
      "force": 1}),
    ("restore-a-container", restore(CT, over_remains=False), "POST", "/nodes/pve1/lxc",
     {"vmid": 110, "description": "mark", "ostemplate": "nas:backup/a", "restore": 1,
      "storage": "nas"}),
    ("snapshot-without-memory", snapshot(VM, memory=False), "POST",
     "/nodes/pve1/qemu/110/snapshot", {"snapname": "before", "description": "mark"}),
    ("snapshot-of-a-container-has-no-memory", snapshot(CT, memory=True), "POST",
     "/nodes/pve1/lxc/110/snapshot", {"snapname": "before", "description": "mark"}),
    ("delete-snapshot", DeleteSnapshot(subject=NAME, vmid=VMID, kind=CT, node=NODE,
                                       snapshot="before"), "DELETE",
     "/nodes/pve1/lxc/110/snapshot/before", {}),
    ("delete-incomplete-snapshot", DeleteSnapshot(subject=NAME, vmid=VMID, kind=VM, node=NODE,
                                                  snapshot="before", force=True), "DELETE",
     "/nodes/pve1/qemu/110/snapshot/before", {"force": 1}),
    ("rollback", RollbackSnapshot(subject=NAME, vmid=VMID, kind=VM, node=NODE,
                                  snapshot="before", start=True), "POST",
     "/nodes/pve1/qemu/110/snapshot/before/rollback", {"start": 1}),
    ("replace", MarkForReplacement(subject=NAME, vmid=VMID, kind=VM, node=NODE, digest="d1",
                             build="template:13", moved_disks=("scsi1",),
                             writes={"description": "mark"}), "PUT",
     "/nodes/pve1/qemu/110/config", {"description": "mark", "digest": "d1"}),
    ("reassign-a-disk", ReassignDisk(subject=NAME, vmid=VMID, kind=VM, node=NODE, slot="scsi1",
                                      successor=VmId(111), digest="d1"), "POST",
     "/nodes/pve1/qemu/110/move_disk",
     {"disk": "scsi1", "target-vmid": 111, "target-disk": "scsi1", "digest": "d1"}),
    ("reassign-a-volume", ReassignDisk(subject=NAME, vmid=VMID, kind=CT, node=NODE, slot="mp0",
                                        successor=VmId(111), digest=""), "POST",
     "/nodes/pve1/lxc/110/move_volume",
     {"volume": "mp0", "target-vmid": 111, "target-volume": "mp0"}),
    ("move-a-disk", MOVE, "POST", "/nodes/pve1/qemu/110/move_disk",
     {"disk": "scsi0", "storage": "nas", "format": "qcow2", "digest": "d1"}),
    ("move-a-volume", replace(MOVE, kind=CT, slot="rootfs", format=""), "POST",
     "/nodes/pve1/lxc/110/move_volume", {"volume": "rootfs", "storage": "nas", "digest": "d1"}),
    ("delete-an-old-disk", OLD_DISK, "POST", "/nodes/pve1/qemu/110/config",
     {"delete": "unused0", "digest": "d1"}),
    ("delete-an-old-volume", replace(OLD_DISK, kind=CT), "PUT", "/nodes/pve1/lxc/110/config",
     {"delete": "unused0", "digest": "d1"}),
    ("destroy", DestroyGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE), "DELETE",
     "/nodes/pve1/qemu/110", {"purge": 1, "destroy-unreferenced-disks": 0}),
    ("back-up", BackUpGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE, storage=StorageId("nas"),
                            mode=BackupMode.STOP, notes="{{guestname}}", due="x", older=OlderBackups.BY_STORAGE), "POST",
     "/nodes/pve1/vzdump", {"vmid": "110", "storage": "nas", "mode": "stop", "compress": "zstd",
                            "notes-template": "{{guestname}}"}),
    ("back-up-and-keep-all", BackUpGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE, notes="n", due="x",
                                         storage=StorageId("nas"), mode=BackupMode.STOP, older=OlderBackups.KEEP),
     "POST", "/nodes/pve1/vzdump", {"vmid": "110", "storage": "nas", "mode": "stop", "compress": "zstd",
                                    "notes-template": "n", "prune-backups": "keep-all=1"}),
    ("back-up-or-fail", BackUpGuest(subject=NAME, vmid=VMID, kind=VM, node=NODE, notes="n", due="x",
                                    storage=StorageId("nas"), mode=BackupMode.STOP, older=OlderBackups.KEEP_OR_FAIL),
     "POST", "/nodes/pve1/vzdump", {"vmid": "110", "storage": "nas", "mode": "stop", "compress": "zstd",
                                    "notes-template": "n", "remove": 0}),
    ("delete-a-backup", DeleteBackup(subject=NAME, vmid=VMID, kind=VM, node=NODE,
                                     volume="nas:backup/a.vma", holder=NodeName("pve2")), "DELETE",
     "/nodes/pve2/storage/nas/content/nas%3Abackup%2Fa.vma", {}),
    ("protect-a-backup", ProtectBackup(subject=NAME, vmid=VMID, kind=VM, node=NODE, protected=False,
                                       volume="nas:backup/a.vma", holder=NODE), "PUT",
     "/nodes/pve1/storage/nas/content/nas%3Abackup%2Fa.vma", {"protected": 0}),
    ("add-a-backup-job", AddObject(about=JOB, options=JOB_OPTIONS), "POST", "/cluster/backup",
     {"id": "qlop-web", **JOB_OPTIONS}),
    ("edit-a-backup-job", EditObject(about=JOB, options={"vmid": "110"}), "PUT",
     "/cluster/backup/qlop-web", {"vmid": "110"}),
    ("remove-a-backup-job", RemoveObject(about=JOB), "DELETE", "/cluster/backup/qlop-web", {}),
    ("stop-a-copy", StopCopy(subject=NAME, vmid=VMID, kind=VM, node=NODE), "POST",
     "/nodes/pve1/qemu/110/status/stop", {}),
    ("delete-a-copy", DeleteCopy(subject=NAME, vmid=VMID, kind=CT, node=NODE), "DELETE",
     "/nodes/pve1/lxc/110", {"purge": 1, "destroy-unreferenced-disks": 0}),
    ("clean-identity", CleanIdentity(subject=NAME, vmid=VMID, kind=VM, node=NODE), "POST",
     "/nodes/pve1/qemu/110/agent/exec", {"command": ("sh", "-c", templates.CLEAN)}),
    ("make-a-template", MakeTemplate(subject=NAME, vmid=VMID, kind=VM, node=NODE), "POST",
     "/nodes/pve1/qemu/110/template", {}),
    ("add-a-pool", AddObject(about=POOL, options={"comment": "x"}), "POST", "/pools",
     {"poolid": "team/web", "comment": "x"}),
    ("edit-a-pool", EditObject(about=POOL, options={"comment": "x"}), "PUT", "/pools",
     {"poolid": "team/web", "comment": "x"}),
    ("remove-a-pool", RemoveObject(about=POOL), "DELETE", "/pools", {"poolid": "team/web"}),
]  # fmt: skip


@pytest.mark.parametrize(
    ("action", "method", "path", "params"),
    [pytest.param(*row[1:], id=row[0]) for row in ACTIONS],
)
def test_action_has_one_call(
    action: Action, method: str, path: str, params: dict[str, Scalar | tuple[str, ...]]
) -> None:
    call = call_for(action)

    assert (call.method.value, call.path, {**call.params, **call.arrays}) == (method, path, params)


def test_every_action_has_a_call() -> None:
    covered = {type(row[1]) for row in ACTIONS}

    assert covered == set(get_args(Action))


def test_value_in_the_path_is_percent_encoded() -> None:
    call = call_for(DeleteSnapshot(subject=NAME, vmid=VMID, kind=VM, node=NODE, snapshot="a/b ü"))

    assert call.path == "/nodes/pve1/qemu/110/snapshot/a%2Fb%20%C3%BC"
