"""A new VM gets the hardware and the disk format with which its image boots."""

import bz2
import gzip
import hashlib
import io
import tarfile

import pytest

from pvesim.core.mirror import MirrorFile
from qlop.ports import ErrorKind, PortError
from tests import virtual_time
from tests.features.images.site import CLUSTER, DOWNLOADED, FOLDER, Site, download, manifests
from tests.simulated.mirrors import SimMirrors

QCOW2 = b"QFI\xfb\0\0\0\3" + bytes(1000)
RAW = bytes(510) + b"\x55\xaa" + bytes(512)
ZIP = b"PK\3\4" + RAW
HARDWARE = ("cpu", "scsihw", "ostype", "serial0")


def tar():
    written = io.BytesIO()
    with tarfile.open(fileobj=written, mode="w") as archive:
        archive.addfile(tarfile.TarInfo("disk.raw"))
    return written.getvalue()


def site_with(name, content, **more):
    site = Site(download(name, **more))
    site.cluster.mirror.files[f"{FOLDER}/{name}"] = MirrorFile(content=content)
    return site


def config_of(site):
    return site.cluster.world.guests[10000].config


@pytest.mark.parametrize(
    ("more", "hardware"),
    [
        ("", ["x86-64-v2-AES", "virtio-scsi-single", "l26", "socket"]),
        ("cpu: {type: host}\n  serialPorts: none", ["host", "virtio-scsi-single", "l26", None]),
        ("osType: win11", ["x86-64-v2-AES", None, "win11", None]),
    ],
)
def test_new_vm_gets_the_hardware_of_a_template_unless_the_manifest_differs(more, hardware):
    site = Site(DOWNLOADED)
    site.manifests += f"  {more}\n"

    virtual_time.run(site.run(30))

    assert site.is_ready
    assert [config_of(site).get(key) for key in HARDWARE] == hardware


def test_existing_vm_keeps_its_old_hardware():
    async def main():
        site = Site(DOWNLOADED)
        await site.run(30)
        for key in HARDWARE:
            del config_of(site)[key]
        await site.run(10)
        assert site.is_ready
        assert config_of(site).keys().isdisjoint(HARDWARE)

    virtual_time.run(main())


@pytest.mark.parametrize(
    ("name", "content", "stored"),
    [
        ("b.img.bz2", bz2.compress(QCOW2), ("qcow2", QCOW2)),
        ("b.img.gz", gzip.compress(RAW) + b"signature\n", ("raw", RAW)),
        ("b.raw", QCOW2, ("qcow2", QCOW2)),
        ("b.img", RAW, ("raw", RAW)),
    ],
    ids=["packed-qcow2", "signed-gzip", "qcow2-as-raw", "raw-as-img"],
)
def test_image_is_stored_in_the_format_of_its_bytes_until_nothing_names_it(name, content, stored):
    async def main():
        site = site_with(name, content)
        await site.run(30)
        assert [(one.format, one.data) for one in site.files] == [stored]
        assert site.is_ready
        site.manifests = CLUSTER
        await site.run(200)
        assert (site.files, len(site.transfers)) == ([], 1)

    virtual_time.run(main())


@pytest.mark.parametrize(
    ("name", "content", "key", "what"),
    [
        ("b.raw", ZIP, "image", "zip archive"),
        ("b.raw", gzip.compress(RAW), "image", "compressed"),
        ("b.img.gz", gzip.compress(tar()), "image", "tar archive"),
        ("b.img.gz", gzip.compress(b"vhdxfile" + RAW), "image", "VHD"),
        ("b.img.gz", gzip.compress(b""), "image", "empty"),
        ("b.iso", ZIP, "iso", "zip archive"),
    ],
    ids=["zip", "gzip", "tar", "vhdx", "empty", "iso"],
)
def test_other_bytes_become_no_disk(name, content, key, what):
    site = site_with(name, content, key=key)

    virtual_time.run(site.run(10))

    assert site.tasks("qmcreate") == site.transfers == []
    assert what in site.held.message
    assert "url" in site.held.remedy


def test_checksum_file_of_one_image_may_name_its_build():
    sums = f"{FOLDER}/current.qcow2.sha256"
    site = site_with("current.qcow2", QCOW2, checksum=sums)
    line = f"{hashlib.sha256(QCOW2).hexdigest()}  build-7.qcow2\n"
    site.cluster.mirror.files[sums] = MirrorFile(content=line.encode())

    virtual_time.run(site.run(30))

    assert site.is_ready


@pytest.mark.parametrize(
    ("more", "ending"),
    [
        ("disks: [{slot: scsi0, format: qcow2}]", ".qcow2"),
        ('snapshots: {schedule: "03:00"}', ".qcow2"),
        ("", ".raw"),
    ],
)
def test_clone_gets_the_format_that_its_manifest_needs(more, ending):
    site = Site(DOWNLOADED)
    text = manifests("clone: {template: 9001, storage: nas}").replace("[pve2]", "[pve1, pve2]")
    site.manifests = f"{text.partition('disks:')[0]}{more}\n"

    virtual_time.run(site.run(60))

    assert config_of(site)["scsi0"].partition(",")[0].endswith(ending)


@pytest.mark.parametrize(("failures", "content"), [(2, ZIP), (9, RAW)], ids=["short", "lasting"])
def test_first_bytes_are_requested_again_after_a_failure(failures, content, monkeypatch):
    errors, works = [PortError(ErrorKind.NOT_FOUND, "ERROR 503")] * failures, SimMirrors.open

    def busy(self, url, **options):
        if url.endswith(".raw") and errors:
            raise errors.pop()
        return works(self, url, **options)

    monkeypatch.setattr(SimMirrors, "open", busy)
    site = site_with("b.raw", content)

    virtual_time.run(site.run(40))

    assert site.is_ready if content == RAW else "zip archive" in site.held.message
