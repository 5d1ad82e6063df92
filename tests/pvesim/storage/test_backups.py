"""Backup jobs run on their schedule, and retention keeps the same backups as PVE."""

import datetime as dt

import pytest

from pvesim.backup import archives
from pvesim.core.state import Volume
from pvesim.lab import Lab


def _job(lab: Lab, **options: str | int) -> None:
    form = {"id": "job", "schedule": "*:0/10", "storage": "nas", **options}
    lab.must("POST", "/cluster/backup", **form)


def _backups(lab: Lab, vmid: int) -> int:
    return len(lab.get("/nodes/pve1/storage/nas/content", content="backup", vmid=vmid))


def test_backup_job_runs_on_the_nodes_of_its_guests(lab: Lab) -> None:
    lab.clone(101, node="pve1")
    lab.clone(102, node="pve2")
    _job(lab, vmid="101,102")

    lab.later(11 * 60)

    tasks = [task for task in lab.cluster.world.tasks.values() if task.type == "vzdump"]
    assert [(task.node, task.id, task.user, task.exit) for task in tasks] == [
        ("pve1", "101", "root@pam", "OK"),
        ("pve2", "102", "root@pam", "OK"),
    ]
    assert (_backups(lab, 101), _backups(lab, 102)) == (1, 1)


def test_missing_guest_fails_a_backup_job_on_every_node(lab: Lab) -> None:
    lab.clone(101)
    _job(lab, vmid="101,999")

    lab.later(11 * 60)

    tasks = [task for task in lab.cluster.world.tasks.values() if task.type == "vzdump"]
    assert {task.node: task.exit for task in tasks} == dict.fromkeys(
        ("pve1", "pve2", "pve3"), "job errors"
    )
    assert _backups(lab, 101) == 1


def test_disabled_job_does_not_run(lab: Lab) -> None:
    lab.clone(101)
    _job(lab, vmid="101", enabled=0)

    lab.later(3600)

    assert _backups(lab, 101) == 0


@pytest.mark.parametrize(("repeat", "backups"), [(0, 0), (1, 1)])
def test_node_runs_missed_jobs_after_its_start_only_if_requested(
    lab: Lab, repeat: int, backups: int
) -> None:
    lab.clone(101)
    _job(lab, vmid="101", schedule="9:00", **{"repeat-missed": repeat})
    lab.later(60)
    lab.by_hand("node pve1 down")
    lab.later(3600)
    lab.by_hand("node pve1 up")

    lab.later(600)

    assert _backups(lab, 101) == backups


def test_long_job_does_not_run_twice_at_once(lab: Lab) -> None:
    lab.clone(101)
    _job(lab, vmid="101", schedule="*", bwlimit=1024)

    lab.later(600)

    tasks = [task for task in lab.cluster.world.tasks.values() if task.type == "vzdump"]
    assert [task.end_at for task in tasks] == [None]


def test_job_with_deleted_pool_does_not_run(lab: Lab) -> None:
    lab.must("POST", "/pools", poolid="ward")
    _job(lab, pool="ward")
    lab.must("DELETE", "/pools", poolid="ward")

    lab.later(1200)

    assert not [task for task in lab.cluster.world.tasks.values() if task.type == "vzdump"]


def test_retention_removes_backups_of_deleted_guest_with_same_vmid(lab: Lab) -> None:
    lab.clone(101)
    for age in (1, 2, 3):
        lab.by_hand(f"backup 101 nas age={age} notes='patient records'")
    lab.by_hand("guest 101 reuse newcomer")
    lab.later(10)
    _job(lab, vmid="101", **{"prune-backups": "keep-last=2"})

    lab.later(25 * 60)

    found = lab.get("/nodes/pve1/storage/nas/content", content="backup", vmid=101)
    assert [row.get("notes") for row in found] == [None, None]


def _archive(at: dt.datetime, *, name: str = "", is_protected: bool = False) -> Volume:
    return Volume(
        volid=f"nas:backup/vzdump-qemu-101-{name or f'{at:%Y_%m_%d-%H_%M_%S}'}.vma.zst",
        node="",
        size_bytes=1,
        used_bytes=1,
        format="vma.zst",
        content="backup",
        ctime=int(at.timestamp()),
        vmid=101,
        protected=is_protected,
    )


@pytest.mark.parametrize(
    ("policy", "kept"),
    [
        pytest.param({"keep-last": "2"}, ["12-16", "12-15"], id="last"),
        pytest.param(
            {"keep-daily": "1", "keep-weekly": "2"}, ["12-16", "12-13", "12-06"], id="weeks"
        ),
        pytest.param({"keep-monthly": "2"}, ["12-16", "11-30"], id="months"),
    ],
)
def test_retention_keeps_the_newest_of_each_period(
    policy: dict[str, str], kept: list[str]
) -> None:
    newest = dt.datetime(2026, 12, 16, 1, tzinfo=dt.UTC)
    found = [_archive(newest - dt.timedelta(days=days)) for days in range(40)]

    marks = archives.marks(found, policy)

    assert [
        volid[-22:-17].replace("_", "-") for volid, mark in marks.items() if mark == "keep"
    ] == kept


def test_protected_backups_do_not_count_in_retention() -> None:
    newest = dt.datetime(2026, 12, 16, 1, tzinfo=dt.UTC)
    found = [_archive(newest, is_protected=True), _archive(newest - dt.timedelta(days=1))]

    assert list(archives.marks(found, {"keep-last": "1"}).values()) == ["protected", "keep"]


def test_renamed_backup_is_kept() -> None:
    newest = dt.datetime(2026, 12, 16, 1, tzinfo=dt.UTC)
    found = [_archive(newest), _archive(newest - dt.timedelta(days=1), name="before_upgrade")]

    assert list(archives.marks(found, {"keep-last": "1"}).values()) == ["keep", "renamed"]


def _archive_of(lab: Lab, path: str) -> str:
    kind, vmid = path.split("/")[-2:]
    lab.by_hand(f"backup {vmid} nas")
    rows = lab.get("/nodes/pve1/storage/nas/content", content="backup", vmid=vmid)
    return next(str(row["volid"]) for row in rows if f"-{kind}-" in row["volid"])


def _volids(lab: Lab, vmid: int) -> set[str]:
    return {volume.volid for volume in lab.cluster.world.volumes.values() if volume.vmid == vmid}


def test_stopped_restore_leaves_vm_without_name(lab: Lab) -> None:
    archive = _archive_of(lab, lab.clone(name="db", full=1, storage="nas"))
    upid = lab.must("POST", "/nodes/pve1/qemu", vmid=102, archive=archive, name="copy")
    lab.later(2)
    assert lab.get("/nodes/pve1/qemu/102/config").keys() == {"memory", "digest"}

    lab.must("DELETE", f"/nodes/pve1/tasks/{upid}")

    assert lab.get("/nodes/pve1/qemu/102/config")["memory"] == "128"
    assert _volids(lab, 102) == set()
    again = lab.call("POST", "/nodes/pve1/qemu", vmid=102, archive=archive)
    assert again.reason == "unable to restore VM 102 - VM 102 already exists on node 'pve1'"


def test_stopped_restore_over_vm_deletes_old_disks(lab: Lab) -> None:
    guest = lab.clone(name="db", full=1, storage="nas")
    archive = _archive_of(lab, guest)
    lab.must("PUT", f"{guest}/config", scsi5="nas:1")
    upid = lab.must("POST", "/nodes/pve1/qemu", vmid=101, archive=archive, force=1)
    lab.later(2)

    lab.must("DELETE", f"/nodes/pve1/tasks/{upid}")

    left = {volid for volid in _volids(lab, 101) if ":101/" in volid}
    assert left == {"nas:101/vm-101-disk-1.raw"}


def test_disk_missing_from_backup_is_unused_after_restore(lab: Lab) -> None:
    guest = lab.clone(name="db", full=1, storage="nas")
    archive = _archive_of(lab, guest)
    lab.must("PUT", f"{guest}/config", scsi5="nas:1")

    assert lab.do("POST", "/nodes/pve1/qemu", vmid=101, archive=archive, force=1) == "OK"

    assert lab.get(f"{guest}/config")["unused0"] == "nas:101/vm-101-disk-1.raw"


def test_failed_restore_deletes_container(lab: Lab) -> None:
    template = "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"
    form = {"vmid": 101, "ostemplate": template, "rootfs": "local-lvm:4", "hostname": "web"}
    assert lab.do("POST", "/nodes/pve1/lxc", **form) == "OK"
    archive = _archive_of(lab, "/nodes/pve1/lxc/101")
    form = {"vmid": 102, "ostemplate": archive, "restore": 1, "storage": "local-lvm"}
    upid = lab.must("POST", "/nodes/pve1/lxc", **form)
    lab.later(0.2)

    lab.must("DELETE", f"/nodes/pve1/tasks/{upid}")

    assert lab.call("GET", "/nodes/pve1/lxc/102/config").status == 500
    assert _volids(lab, 102) == set()


def _start_backup(lab: Lab) -> str:
    """Start the backup of a stopped VM with much data, and return its path."""
    guest = lab.clone(name="db", full=1, storage="nas")
    volid = next(volid for volid in _volids(lab, 101) if "disk" in volid)
    lab.by_hand(f"volume {volid} write 4G")
    lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="nas")
    lab.later(3)
    return guest


def test_stopped_vm_has_process_during_backup(lab: Lab) -> None:
    guest = _start_backup(lab)
    during = lab.get(f"{guest}/status/current")
    lab.later(60)

    assert [during[key] for key in ("status", "qmpstatus", "lock")] == [
        "running",
        "prelaunch",
        "backup",
    ]
    assert lab.get(f"{guest}/status/current")["status"] == "stopped"


def test_vm_started_during_backup_continues_to_run(lab: Lab) -> None:
    guest = _start_backup(lab)
    assert lab.do("POST", f"{guest}/status/start") == "OK"
    lab.later(60)

    assert lab.get(f"{guest}/status/current")["qmpstatus"] == "running"


def test_killed_backup_leaves_its_lock(lab: Lab) -> None:
    guest = _start_backup(lab)
    lab.by_hand("task vzdump 101 kill")
    lab.later(60)

    assert lab.get(f"{guest}/config")["lock"] == "backup"
    assert _backups(lab, 101) == 0


def test_backup_privilege_allows_restore_over_vm_but_not_as_new_vm(lab: Lab) -> None:
    archive = _archive_of(lab, lab.clone(name="db", full=1, storage="nas"))
    lab.must("POST", "/access/users", userid="anna@pve")
    secret = lab.must("POST", "/access/users/anna@pve/token/drill", privsep=0)["value"]
    for path, role in (
        ("/vms/101", "PVEVMUser"),
        ("/storage/nas", "PVEDatastoreUser"),
        ("/sdn/zones/localnetwork", "PVESDNUser"),
    ):
        lab.must("PUT", "/access/acl", path=path, roles=role, users="anna@pve")
    anna = f"PVEAPIToken=anna@pve!drill={secret}"
    form = {"archive": archive, "storage": "nas"}

    beside = lab.call("POST", "/nodes/pve1/qemu", as_=anna, vmid=102, **form)
    over = lab.call("POST", "/nodes/pve1/qemu", as_=anna, vmid=101, force=1, **form)

    assert beside.status == 403
    assert lab.exit_of(str(over.value())) == "OK"


def test_defaults_of_backups_include_retention_of_the_storage(lab: Lab) -> None:
    lab.must("PUT", "/storage/nas", **{"prune-backups": "keep-daily=7"})

    defaults = lab.get("/nodes/pve1/vzdump/defaults", storage="nas")

    assert (defaults["prune-backups"], defaults["dumpdir"]) == (
        "keep-daily=7",
        "/mnt/pve/nas/dump",
    )


@pytest.mark.parametrize(
    ("command", "line"),
    [
        ("guest 101 agent answer", "issuing guest-agent 'fs-freeze' command"),
        (
            "guest 101 agent hang",
            "skipping guest filesystem freeze - agent configured but not running?",
        ),
        ("guest 101 set agent=0", "skipping guest filesystem freeze - disabled in VM options"),
    ],
)
def test_backup_log_shows_whether_file_systems_were_frozen(
    lab: Lab, command: str, line: str
) -> None:
    guest = lab.clone(101)
    assert lab.do("POST", f"{guest}/status/start") == "OK"
    lab.later(60)
    lab.by_hand(command)

    upid = str(lab.must("POST", "/nodes/pve1/vzdump", vmid="101", storage="nas"))

    assert lab.exit_of(upid) == "OK"
    assert f"INFO: {line}" in lab.log_of(upid)


def test_backup_of_linked_clone_contains_the_data_of_its_template(lab: Lab) -> None:
    lab.clone(101)
    lab.by_hand("backup 101 nas")

    row = lab.get("/nodes/pve1/storage/nas/content", content="backup", vmid=101)[0]

    assert row["size"] > 500 * 1024**2


def test_backups_by_hand_in_one_second_are_both_kept(lab: Lab) -> None:
    lab.clone(101)
    lab.by_hand("backup 101 nas notes=first")
    lab.by_hand("backup 101 nas notes=second")

    rows = lab.get("/nodes/pve1/storage/nas/content", content="backup", vmid=101)

    assert [row["notes"] for row in rows] == ["first", "second"]
