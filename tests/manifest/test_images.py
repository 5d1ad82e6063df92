"""Files by URL in manifests."""

import pytest

from tests.manifest.trees import loaded, only, service

SUM = "ab" * 32
VM = "type: vm, memory: 1GiB, disks: [{slot: scsi0, size: 4GiB, storage: local-lvm}]"
CONTAINER = "type: container, memory: 1GiB, rootfs: {size: 1GiB, storage: local-lvm}"
TEMPLATE = """
---
apiVersion: qlop/v1
kind: Template
metadata: {name: base}
spec: {image: debian-13, storage: local-lvm, networks: [{bridge: vmbr0}]}
"""


def load(source):
    shape = CONTAINER if source.startswith("archive") else VM
    return loaded(service(f"{{{shape}, source: {{{source}}}}}"))


def source_of(key, url, checksum=SUM):
    (guest,) = load(f'{key}: {{url: "{url}", checksum: "{checksum}"}}').desired.guests.values()
    return guest.source


@pytest.mark.parametrize(
    ("source", "text"),
    [
        ('image: "https://a.example/a.qcow2"', "write {url: URL"),
        ("image: debian13", "debian-13"),
        ('image: {url: "https://a.example/a.qcow2"}', "requires a checksum"),
        ('image: {url: "https://a.example/a.qcow2", checksum: abc}', "64 digits"),
        (f'image: {{url: "https://a.example/a.qcow2", checksum: "sha512:{SUM}"}}', "64 digits"),
        (
            f'image: {{url: "https://me:sesame@a.example/a.qcow2", checksum: {SUM}}}',
            "without a user",
        ),
        (f'image: {{url: "https://a.example/a.bin?sesame", checksum: {SUM}}}', "add format"),
        (f'image: {{url: "https://a/a.img.zip?sesame", checksum: {SUM}, format: raw}}', "archive"),
        (f'image: {{url: "https://a/a.tar.xz", checksum: {SUM}}}', "is an archive"),
        (f'image: {{url: "https://a/a.OVA", checksum: {SUM}}}', "is an archive"),
        (f'iso: {{url: "https://a/a.iso.zip", checksum: {SUM}}}', "is an archive"),
        (
            f'iso: {{url: "https://a.example/a.iso", checksum: {SUM}, format: raw}}',
            "remove format",
        ),
        ('image: {url: "docker://app:1"}', "for containers"),
        (f'archive: {{url: "docker://app:1", checksum: {SUM}}}', "remove checksum"),
        (f'archive: {{url: "https://a.example/a.zip", checksum: {SUM}}}', ".tar.zst"),
    ],
)
def test_error_says_what_to_write(source, text):
    finding = only(load(source))

    assert text in f"{finding.text}: {finding.hint}"
    assert finding.origin is not None
    assert "sesame" not in repr(finding)


@pytest.mark.parametrize(
    ("key", "file", "name", "compression"),
    [
        ("image", "ubuntu-24.04.img", "ubuntu-24_04.qcow2", ""),
        ("image", "a%20b.img.gz?x=1", "a_b.raw", "gz"),
        ("image", "haos.qcow2.xz", "haos.qcow2", "xz"),
        ("iso", "a.iso.bz2", "a.iso", "bz2"),
        ("archive", "a.tgz", "a.tar.gz", ""),
    ],
)
def test_file_gets_a_name_that_pve_accepts(key, file, name, compression):
    image = source_of(key, f"https://a.example/{file}").image

    assert (image.name, image.compression) == (name, compression)


def test_pinned_file_is_the_same_on_another_mirror():
    one, other = (source_of("image", f"https://{host}/a.raw?{host}") for host in "ab")

    assert one.volume == other.volume


def test_files_with_other_queries_differ():
    one, other = (source_of("image", f"https://a/a.raw?id={n}", "https://a/sums") for n in "12")

    assert one.volume != other.volume


@pytest.mark.parametrize(
    "more", ["bootOrder: [scsi0, ide2, net0]", "cloudInit: {slot: ide2, storage: local-lvm}"]
)
def test_drive_that_a_built_template_lacks_gets_a_warning(more):
    keys = f"type: vm, memory: 1GiB, source: {{clone: {{template: base}}}}, {more}"
    found = loaded(service(f"{{{keys}}}") + TEMPLATE)

    assert found.desired is not None
    assert ["scsi30" in one.text for one in found.findings] == [True]
