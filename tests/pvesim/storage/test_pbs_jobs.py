"""A Proxmox Backup Server has users, owners, locks and jobs that PVE does not show."""

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab

CLUSTER = """
base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], options: {datastore: main, username: pve@pbs}}
  - {name: remote, type: pbs, content: [backup], read_only: true, syncs_from: pbs}
guests:
  - {vmid: 101, node: pve1, running: true, config: {name: db, scsi0: "local-lvm:8"}}
"""
PBS, REMOTE = "/nodes/pve1/storage/pbs", "/nodes/pve1/storage/remote"
KEEP_ONE = {"prune-backups": "keep-last=1"}
HOUR_S, DAY_S = 3600, 86400


@pytest.fixture
def lab() -> Lab:
    lab = Lab(cluster_spec.load(CLUSTER))
    lab.by_hand("backup 101 pbs age=2 notes=old")
    lab.by_hand("backup 101 pbs age=1 notes=new")
    return lab


def _notes(lab: Lab, path: str) -> list[str]:
    return [row["notes"] for row in lab.get(f"{path}/content")]


def _oldest(lab: Lab, path: str) -> str:
    return f"{path}/content/{lab.get(f'{path}/content')[0]['volid']}"


def _backup_log(lab: Lab, storage: str) -> str:
    upid = lab.must("POST", "/nodes/pve1/vzdump", vmid=101, storage=storage)
    assert lab.exit_of(upid) != "OK"
    return "\n".join(row["t"] for row in lab.get(f"/nodes/pve1/tasks/{upid}/log"))


def test_sync_copies_key_and_notes_but_no_protection_and_nothing_older(lab: Lab) -> None:
    lab.later(HOUR_S)
    for words in ("pbs pbs key new", "backup 101 pbs notes=secret protected=1"):
        lab.by_hand(words)
    lab.by_hand("backup 101 pbs age=3 notes=late")
    lab.later(HOUR_S)

    copy = lab.get(f"{REMOTE}/content")[-1]
    read = lab.call("GET", "/nodes/pve1/vzdump/extractconfig", volume=copy["volid"])

    assert _notes(lab, REMOTE) == ["old", "new", "secret"]
    assert copy["encrypted"] == lab.get("/storage/pbs")["encryption-key"]
    assert "protected" not in copy
    assert "missing key" in read.reason


def test_reader_restores_and_changes_nothing(lab: Lab) -> None:
    lab.by_hand("pbs remote sync")
    backup, volid = _oldest(lab, REMOTE), lab.get(f"{REMOTE}/content")[0]["volid"]

    assert lab.do("POST", "/nodes/pve2/qemu", vmid=102, archive=volid) == "OK"
    assert "403 Forbidden" in lab.call("PUT", backup, protected=1).reason
    assert "permission check failed" in lab.call("PUT", backup, notes="x").reason
    assert "Datastore.Prune" in lab.do("DELETE", backup)
    assert "missing permissions 'Datastore.Backup'" in _backup_log(lab, "remote")
    assert _notes(lab, REMOTE) == ["old", "new"]


def test_group_of_another_owner_is_hidden_and_takes_no_backup(lab: Lab) -> None:
    lab.by_hand("pbs pbs owner 101 old@pbs")

    assert _notes(lab, PBS) == []
    assert "backup owner check failed (pve@pbs != old@pbs)" in _backup_log(lab, "pbs")
    assert lab.call("GET", f"{PBS}/prunebackups", vmid=101, type="qemu", **KEEP_ONE).status == 500

    lab.by_hand("pbs pbs owner 101 pve@pbs")

    assert _notes(lab, PBS) == ["old", "new"]


def test_verification_locks_its_backups_until_it_ends(lab: Lab) -> None:
    backup = _oldest(lab, PBS)
    lab.by_hand("pbs pbs verify 600")

    assert lab.call("PUT", backup, protected=1).reason == "400 Bad Request"
    assert lab.do("DELETE", backup) == "proxmox-backup-client failed: }"
    assert lab.do("DELETE", f"{PBS}/prunebackups", **KEEP_ONE) == "OK"
    assert ["verification" in row for row in lab.get(f"{PBS}/content")] == [False, False]

    lab.later(600)

    assert lab.do("DELETE", backup) == "OK"
    assert [row["verification"]["state"] for row in lab.get(f"{PBS}/content")] == ["ok"]


def test_prune_job_keeps_protected_backups_and_the_space_is_free_a_day_later(lab: Lab) -> None:
    lab.must("PUT", _oldest(lab, PBS), protected=1)
    lab.by_hand("pbs pbs prune job keep-last=1")
    lab.by_hand("backup 101 pbs notes=newest")
    used = lab.get(f"{PBS}/status")["used"]
    lab.by_hand("pbs pbs gc")

    lab.later(DAY_S)

    assert _notes(lab, PBS) == ["old", "newest"]
    assert lab.get(f"{PBS}/status")["used"] == used

    lab.later(DAY_S)

    assert lab.get(f"{PBS}/status")["used"] == used * 2 // 3


def test_storage_of_a_dead_server_is_enabled_and_inactive(lab: Lab) -> None:
    lab.by_hand("pbs pbs down")
    lab.later(301)

    status, listed = lab.get(f"{PBS}/status"), lab.get("/cluster/resources", type="storage")

    assert (status["enabled"], status["active"]) == (1, 0)
    assert {row["status"] for row in listed if row["storage"] == "pbs"} == {"unknown"}
    assert "error fetching datastores" in lab.call("GET", f"{PBS}/content").reason
    assert "could not activate storage 'pbs'" in _backup_log(lab, "pbs")

    lab.by_hand("pbs pbs up")

    assert _notes(lab, PBS) == ["old", "new"]


def test_storage_limits_the_protected_backups_of_a_guest(lab: Lab) -> None:
    lab.must("PUT", "/storage/pbs", **{"max-protected-backups": 1})
    first, second = (f"{PBS}/content/{row['volid']}" for row in lab.get(f"{PBS}/content"))
    lab.must("PUT", first, protected=1)

    assert "limited to 1 on storage 'pbs'" in lab.call("PUT", second, protected=1).reason
    assert lab.call("PUT", first, protected=1).status == 200
