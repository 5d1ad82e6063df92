"""A Proxmox Backup Server lists, verifies and refuses as its source describes."""

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab
from pvesim.messages import ScriptError

CLUSTER = """
base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], options: {datastore: main}}
guests:
  - {vmid: 101, node: pve1, running: true, config: {name: db, scsi0: "local-lvm:8"}}
  - {vmid: 201, node: pve1, kind: lxc, config: {rootfs: "local-lvm:4", unprivileged: 1}}
"""
PBS = "/nodes/pve1/storage/pbs"
KEEP_ONE = {"prune-backups": "keep-last=1"}


@pytest.fixture
def lab() -> Lab:
    return Lab(cluster_spec.load(CLUSTER))


def _sizes(lab: Lab) -> list[int]:
    return [row["size"] for row in lab.get(f"{PBS}/content")]


def test_running_backup_is_listed_with_size_1_and_cannot_be_read(lab: Lab) -> None:
    upid = lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="pbs")
    lab.later(5)

    [row] = lab.get("/nodes/pve2/storage/pbs/content")
    read = lab.call("GET", "/nodes/pve1/vzdump/extractconfig", volume=row["volid"])

    assert row["volid"] == "pbs:backup/vm/101/2027-01-15T08:00:00Z"
    assert (row["size"], row["format"], row["subtype"]) == (1, "pbs-vm", "qemu")
    assert read.status == 500
    assert lab.exit_of(upid) == "OK"
    assert _sizes(lab) == [8 * 1024**3 + 1024]
    assert "name: db" in lab.get("/nodes/pve1/vzdump/extractconfig", volume=row["volid"])


def test_stopped_backup_is_removed(lab: Lab) -> None:
    upid = lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="pbs")
    lab.later(5)

    lab.must("DELETE", f"/nodes/pve1/tasks/{upid}")

    assert lab.exit_of(upid) != "OK"
    assert _sizes(lab) == []


def test_guests_are_restored_from_the_server(lab: Lab) -> None:
    lab.by_hand("backup 101 pbs")
    lab.by_hand("backup 201 pbs")
    container, vm = (row["volid"] for row in lab.get(f"{PBS}/content"))

    form = {"vmid": 202, "ostemplate": container, "restore": 1, "storage": "local-lvm"}

    assert lab.do("POST", "/nodes/pve2/qemu", vmid=102, archive=vm) == "OK"
    assert lab.do("POST", "/nodes/pve2/lxc", **form) == "OK"


def test_only_the_newest_unfinished_backup_is_kept_and_it_replaces_none(lab: Lab) -> None:
    for words in ("age=3", "age=2", "age=1 unfinished=1", "unfinished=1"):
        lab.by_hand(f"backup 101 pbs {words}")

    marks = [row["mark"] for row in lab.get(f"{PBS}/prunebackups", **KEEP_ONE)]

    assert marks == ["remove", "keep", "remove", "keep"]


def test_user_without_the_right_to_prune_deletes_nothing(lab: Lab) -> None:
    lab.by_hand("backup 101 pbs age=1")
    lab.by_hand("pbs pbs prune deny")
    [old] = lab.get(f"{PBS}/content")

    preview = lab.call("GET", f"{PBS}/prunebackups", **KEEP_ONE)
    upid = lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage="pbs", **KEEP_ONE)

    assert (preview.status, preview.reason) == (500, "error pruning backups - check log")
    assert lab.exit_of(upid) == "job errors"
    assert "Datastore.Modify|Datastore.Prune on /datastore/main" in "".join(lab.log_of(upid))
    assert "Datastore.Prune" in lab.do("DELETE", f"{PBS}/content/{old['volid']}")
    assert lab.do("DELETE", f"{PBS}/prunebackups", **KEEP_ONE) == preview.reason
    assert len(_sizes(lab)) == 2
    assert lab.do("POST", "/nodes/pve1/vzdump", vmid=101, storage="pbs") == "OK"

    lab.by_hand("pbs pbs prune allow")

    assert lab.do("POST", "/nodes/pve1/vzdump", vmid=101, storage="pbs", **KEEP_ONE) == "OK"
    assert len(_sizes(lab)) == 1


def test_list_is_slow_for_each_backup_that_it_has(lab: Lab) -> None:
    for words in ("101 pbs age=1", "101 pbs", "201 pbs"):
        lab.by_hand(f"backup {words}")
    lab.by_hand("pbs pbs list 20")

    assert lab.call("GET", f"{PBS}/content").delay_s == 60
    assert lab.call("GET", f"{PBS}/content", vmid=201).delay_s == 20

    lab.by_hand("pbs pbs list 50")

    assert "error listing snapshots" in lab.call("GET", f"{PBS}/content").reason


def test_backups_are_verified_on_request(lab: Lab) -> None:
    for words in ("backup 101 pbs age=1", "backup 101 pbs", "archive 101 damage"):
        lab.by_hand(words)
    assert not any("verification" in row for row in lab.get(f"{PBS}/content"))

    lab.by_hand("pbs pbs verify")

    assert [row["verification"]["state"] for row in lab.get(f"{PBS}/content")] == ["ok", "failed"]


@pytest.mark.parametrize("command", ["pbs nas verify", "pbs pbs x", "backup 101 nas unfinished=1"])
def test_invalid_command_is_refused(lab: Lab, command: str) -> None:
    with pytest.raises(ScriptError, match="pbs"):
        lab.by_hand(command)


@pytest.mark.parametrize(
    ("accident", "error"),
    [
        ("lose", "missing key - manifest was created with key {}"),
        ("new", "wrong key - unable to verify signature since manifest's key {}"),
    ],
)
def test_backups_without_their_key_are_listed_but_not_read(
    lab: Lab, accident: str, error: str
) -> None:
    for words in ("pbs pbs key new", "backup 101 pbs", "backup 201 pbs"):
        lab.by_hand(words)
    key = lab.get("/storage/pbs")["encryption-key"]
    lab.by_hand(f"pbs pbs key {accident}")

    rows = lab.get(f"{PBS}/content")
    container, vm = (row["volid"] for row in rows)
    read = lab.call("GET", "/nodes/pve1/vzdump/extractconfig", volume=vm)
    form = {"vmid": 202, "ostemplate": container, "restore": 1, "storage": "local-lvm"}

    assert [row["encrypted"] for row in rows] == [key, key]
    assert read.status == 500
    assert f"proxmox-backup-client failed: Error: {error.format(key[:23])}" in read.reason
    assert "exit code 255" in lab.do("POST", "/nodes/pve2/qemu", vmid=102, archive=vm)
    assert "exit code 255" in lab.do("POST", "/nodes/pve2/lxc", **form)

    lab.by_hand("pbs pbs key back")

    assert "name: db" in lab.get("/nodes/pve1/vzdump/extractconfig", volume=vm)
    assert lab.do("POST", "/nodes/pve2/qemu", vmid=103, archive=vm) == "OK"


def test_backup_from_before_the_encryption_needs_no_key(lab: Lab) -> None:
    lab.by_hand("backup 101 pbs")
    lab.by_hand("pbs pbs key new")

    [row] = lab.get(f"{PBS}/content")

    assert "encrypted" not in row
    assert "name: db" in lab.get("/nodes/pve1/vzdump/extractconfig", volume=row["volid"])
