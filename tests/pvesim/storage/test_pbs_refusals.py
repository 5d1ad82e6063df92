"""PVE passes on the refusals and the damage of a backup server as it does with version 4.1."""

import base64

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab

CLUSTER = """
base: hospital
more_storages:
  - {name: pbs, type: pbs, content: [backup], options: {datastore: main, namespace: a/b}}
guests:
  - {vmid: 201, node: pve1, kind: lxc, config: {rootfs: "local-lvm:4", unprivileged: 1}}
"""
NODE, PBS = "/nodes/pve1", "/nodes/pve1/storage/pbs"
BAD, CLIENT = "400 Bad Request", "proxmox-backup-client failed: Error: "
OFFLINE = "datastore 'main' is unavailable: offline maintenance mode:"
RESTORE = {"vmid": 202, "restore": 1, "storage": "local-lvm"}


@pytest.fixture
def lab() -> Lab:
    lab = Lab(cluster_spec.load(CLUSTER))
    for words in ("guest 201 write /a first", "guest 201 write /b second", "backup 201 pbs age=1"):
        lab.by_hand(words)
    return lab


def _newest(lab):
    return lab.get(f"{PBS}/content")[-1]["volid"]


def _files(lab, volume, verb="list", path="/"):
    encoded = base64.b64encode(path.encode()).decode()
    return lab.call("GET", f"{PBS}/file-restore/{verb}", volume=volume, filepath=encoded)


def _protect(lab, volume):
    return lab.call("PUT", f"{PBS}/content/{volume}", protected=1).reason


def _resource(lab):
    rows = lab.get("/cluster/resources", type="storage")
    return next(row for row in rows if row["storage"] == "pbs")


def _verified(lab):
    lab.by_hand("pbs pbs verify")
    return [row["verification"]["state"] for row in lab.get(f"{PBS}/content")]


@pytest.mark.parametrize(
    ("accident", "reason", "protection"),
    [
        ("maintenance read-only", "read-only maintenance mode", BAD),
        ("maintenance offline", OFFLINE, BAD),
        ("owner 201 old@pbs", "backup owner check failed", BAD),
        ("access read", "missing permissions 'Datastore.Backup'", "403 Forbidden"),
    ],
)
def test_only_an_info_line_has_the_reason_for_a_refusal(lab, accident, reason, protection):
    volume = _newest(lab)
    lab.by_hand(f"pbs pbs {accident}")

    upid = lab.must("POST", f"{NODE}/vzdump", vmid=201, storage="pbs")

    assert lab.exit_of(upid) == "job errors"
    [line] = [one for one in lab.log_of(upid) if reason in one]
    assert line.startswith("INFO: Error: ")
    assert lab.log_of(upid)[-4].endswith("failed: exit code 255")
    assert _protect(lab, volume) == protection


@pytest.mark.parametrize(
    ("accident", "status", "reason", "of_list"),
    [
        ("down", 500, "client error (Connect)", "(Connection refused)"),
        ("maintenance offline", 400, OFFLINE, f"error listing snapshots - {BAD}"),
    ],
)
def test_inactive_server_seems_available_at_first(lab, accident, status, reason, of_list):
    volume = _newest(lab)
    lab.by_hand(f"pbs pbs {accident}")
    lab.later(60)

    assert (lab.get(f"{PBS}/status")["active"], _resource(lab)["status"]) == (0, "available")
    assert lab.call("GET", f"{PBS}/content").reason.endswith(of_list)
    assert lab.call("GET", f"{PBS}/content/{volume}").reason == CLIENT + reason
    assert lab.call("GET", f"{NODE}/vzdump/extractconfig", volume=volume).reason == CLIENT + reason
    assert (_files(lab, volume).status, _files(lab, volume).reason) == (status, reason)

    lab.later(300)

    assert _resource(lab)["status"] == "unknown"


def test_absent_and_unfinished_backups_have_their_own_answers(lab):
    absent = "pbs:backup/ct/201/2020-01-01T00:00:00Z"
    lab.by_hand("backup 201 pbs unfinished=1")

    assert [_files(lab, one).status for one in (absent, _newest(lab))] == [400, 404]
    assert _protect(lab, absent) == BAD
    assert "ENOENT" in lab.call("GET", f"{PBS}/content/{absent}").reason
    assert "unable to load blob" in lab.call("GET", f"{PBS}/content/{_newest(lab)}").reason


@pytest.mark.parametrize("reader", ["person", "restore", "next backup"])
def test_reader_locks_a_backup_until_it_ends(lab, reader):
    volume = _newest(lab)
    if reader == "person":
        lab.by_hand("pbs pbs read 201 600")
    elif reader == "restore":
        lab.must("POST", f"{NODE}/lxc", ostemplate=volume, bwlimit=1000, **RESTORE)
    else:
        lab.must("POST", f"{NODE}/vzdump", vmid=201, storage="pbs", bwlimit=1000)
    lab.later(10)

    upid = lab.must("DELETE", f"{PBS}/content/{volume}")

    assert lab.exit_of(upid) == "proxmox-backup-client failed: }"
    assert "unable to acquire snapshot lock" in "".join(lab.log_of(upid))
    assert _protect(lab, volume) == BAD

    lab.later(7200)

    assert _protect(lab, volume) == "OK"
    assert "cannot remove protected snapshot" in lab.do("DELETE", f"{PBS}/content/{volume}")


def test_damaged_chunk_hits_one_file_of_each_backup_until_it_is_written_again(lab):
    lab.by_hand("pbs pbs damage 201 /a")
    lab.by_hand("backup 201 pbs")

    sent = [_files(lab, _newest(lab), "download", f"/root.pxar.didx/{one}") for one in "ab"]

    assert [one.content for one in sent] == [b"", b"second\n"]
    assert "exit code 255" in lab.do("POST", f"{NODE}/lxc", ostemplate=_newest(lab), **RESTORE)
    assert _verified(lab) == ["failed"] * 2

    lab.by_hand("backup 201 pbs")

    assert _verified(lab) == ["ok"] * 3


def test_rights_on_a_namespace_hide_the_size(lab):
    lab.by_hand("pbs pbs rights namespace")

    status = lab.get(f"{PBS}/status")

    assert [status[key] for key in ("active", "total", "used", "avail")] == [1, 0, 0, 0]
    assert [_resource(lab)[key] for key in ("status", "disk", "maxdisk")] == ["available", 0, 0]


def test_change_detection_splits_the_archive(lab):
    mode = {"pbs-change-detection-mode": "metadata"}
    lab.do("POST", f"{NODE}/vzdump", vmid=201, storage="pbs", **mode)

    [archive] = _files(lab, _newest(lab)).value()

    assert (archive["text"], archive["size"] > 0) == ("root.mpxar.didx", True)


def test_files_of_an_unencrypted_backup_need_no_key_file(lab):
    lab.by_hand("pbs pbs key new")
    lab.by_hand("pbs pbs keyfile lose")

    config = lab.call("GET", f"{NODE}/vzdump/extractconfig", volume=_newest(lab))

    assert config.reason.startswith("encryption configured")
    assert _files(lab, _newest(lab)).status == 200


def test_fields_differ_from_those_of_a_directory(lab):
    row = lab.get(f"{PBS}/content/{_newest(lab)}")
    [preview] = lab.get(f"{PBS}/prunebackups", **{"prune-backups": "keep-last=1"})

    assert row["protected"] is False
    assert (row["used"], preview["vmid"]) == (row["size"], "201")
    assert row["path"] == "pbs://root@pam@pbs:main/ct/201/2027-01-14T08:00:00Z?ns=a%2fb"


def test_compression_halves_a_backup_in_a_directory(lab):
    for options in ({}, {"compress": "zstd"}):
        lab.do("POST", f"{NODE}/vzdump", vmid=201, storage="nas", **options)

    plain, packed = lab.get(f"{NODE}/storage/nas/content", content="backup")

    assert packed["size"] == plain["size"] // 2
