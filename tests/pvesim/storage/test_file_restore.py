"""File restore answers as the sources of PVE and Proxmox Backup Server describe."""

import base64
import io
import subprocess
import tarfile
import zipfile

import pytest

from pvesim import cluster_spec
from pvesim.lab import Lab
from pvesim.messages import SimResponse

CLUSTER = """
base: hospital
timing: {helper_vm_s: 40}
more_storages:
  - {name: pbs, type: pbs, content: [backup]}
guests:
  - {vmid: 101, node: pve1, config: {name: db, scsi0: "local-lvm:8", scsi1: "local-lvm:1"}}
  - {vmid: 201, node: pve1, kind: lxc, config: {rootfs: "local-lvm:4", unprivileged: 1}}
"""
VM, CT = "vm/101/2027-01-15T08:00:00Z", "ct/201/2027-01-15T08:00:00Z"


@pytest.fixture
def lab() -> Lab:
    lab = Lab(cluster_spec.load(CLUSTER))
    lab.by_hand("guest 101 mount /srv scsi1 lvm/data/srv")
    for vmid in (101, 201):
        for command in ("write /srv/a/b hello", "link /srv/a/near b", "link /srv/a/far /srv/a/b"):
            lab.by_hand(f"guest {vmid} {command}")
        lab.by_hand(f"backup {vmid} pbs")
    return lab


def call(lab: Lab, verb: str, volume: str, path: str, **more: object) -> SimResponse:
    route = f"/nodes/localhost/storage/pbs/file-restore/{verb}"
    return lab.call(
        "GET", route, volume=volume, filepath=base64.b64encode(path.encode()).decode(), **more
    )


def types(lab: Lab, volume: str, path: str) -> dict[str, str]:
    return {row["text"]: row["type"] for row in call(lab, "list", volume, path).value()}


def test_container_is_one_archive_with_files_and_links(lab: Lab) -> None:
    assert types(lab, CT, "/") == {"root.pxar.didx": "d"}
    assert types(lab, CT, "/root.pxar.didx/srv/a") == {"b": "f", "far": "l", "near": "l"}
    assert call(lab, "list", CT, "/root.pxar.didx/srv/a").value()[0] == {
        "filepath": base64.b64encode(b"root.pxar.didx/srv/a/b").decode(),
        "text": "b",
        "type": "f",
        "leaf": 1,
        "size": 6,
        "mtime": 1_800_000_000,
    }


def test_vm_has_drives_and_volumes_after_its_helper_has_started(lab: Lab) -> None:
    assert types(lab, VM, "/") == {"drive-scsi0.img.fidx": "v", "drive-scsi1.img.fidx": "v"}
    early = call(lab, "list", VM, "/drive-scsi1.img.fidx")
    assert (early.status, early.delay_s) == (503, 25)

    lab.later(25)

    assert types(lab, VM, "/drive-scsi1.img.fidx") == {"lvm": "v"}
    assert types(lab, VM, "/drive-scsi1.img.fidx/lvm/data/srv/a") == {"b": "f", "near": "f"}
    assert types(lab, VM, "/drive-scsi0.img.fidx/part/1/srv") == {}
    assert "all mounts failed" in call(lab, "list", VM, "/drive-scsi0.img.fidx/part/14").reason


@pytest.mark.real
def test_folder_comes_as_zip_or_as_tar_that_zstd_reads(lab: Lab) -> None:
    zipped = call(lab, "download", CT, "/root.pxar.didx/srv/a").body()
    packed = call(lab, "download", CT, "/root.pxar.didx/srv/a", tar=1).body()

    plain = subprocess.check_output(["zstd", "-dc"], input=packed)
    with tarfile.open(fileobj=io.BytesIO(plain)) as archive:
        assert archive.getnames() == ["a", "a/b", "a/far", "a/near"]
    assert zipfile.ZipFile(io.BytesIO(zipped)).namelist() == ["a/", "a/b"]


def test_only_the_task_shows_that_a_download_has_failed(lab: Lab) -> None:
    answer = call(lab, "download", CT, "/root.pxar.didx/missing")

    assert (answer.status, answer.body()) == (200, b"")
    assert "file restore task failed" in lab.exit_of([*lab.cluster.world.tasks][-1])


@pytest.mark.parametrize("verb", ["list", "download"])
def test_token_needs_both_privileges(lab: Lab, verb: str) -> None:
    lab.must("POST", "/access/users", userid="ani@pve")
    secret = lab.must("POST", "/access/users/ani@pve/token/files", privsep=0)["value"]
    token = f"PVEAPIToken=ani@pve!files={secret}"

    for path, privilege in (
        ("/storage/pbs", "Datastore.AllocateSpace"),
        ("/vms/201", "VM.Backup"),
    ):
        assert privilege in call(lab, verb, CT, "/root.pxar.didx", as_=token).reason
        lab.must("POST", "/access/roles", roleid=privilege, privs=privilege)
        lab.must("PUT", "/access/acl", path=path, roles=privilege, users="ani@pve")

    assert call(lab, verb, CT, "/root.pxar.didx", as_=token).status == 200


def test_other_storage_is_refused(lab: Lab) -> None:
    volume = lab.by_hand("backup 201 nas").split()[-1]

    answer = lab.call(
        "GET", "/nodes/pve1/storage/nas/file-restore/list", volume=volume, filepath="/"
    )

    assert answer.errors == {"storage": "Only PBS storages supported for file-restore."}
