"""Which addresses and texts count as the same source."""

import pytest

from qlop.manifest.convert.user_data import meaning_of
from qlop.model.desired.same_source import is_same_file, respelled
from qlop.model.desired.source_name import source_name
from qlop.model.desired.state import CloneSource
from qlop.model.guest.source_file import Content, DesiredImage, public

FILE = "#cloud-config\nwrite_files:\n- path: /a\n  content: |\n    # one\n"
SCRIPT = "#!/bin/sh\n# one\ncat <<END\n# two\nEND\n"


@pytest.mark.parametrize(
    ("old", "new", "is_same"),
    [
        ("a/cloud/bookworm/debian-12.qcow2", "b/images/debian-12.qcow2", True),
        ("a/noble/noble-amd64.img", "b/ubuntu/noble/noble-amd64.img", True),
        ("a/disk.raw.xz?sig=1", "a/disk.raw.xz?sig=2", True),
        ("a/pub/rocky/9.4/os.qcow2", "a/vault/rocky/9.4/os.qcow2", True),
        ("a/os/a.qcow2", "a/vault/os/a.qcow2", True),
        ("a/os-1+1.raw", "b/os-1%2B1.raw", True),
        ("a/pub/rocky/9.4/os.qcow2", "a/vault/rocky/9.3/os.qcow2", False),
        ("a/disk.raw?generation=1", "a/disk.raw?generation=2", False),
        ("a/debian-12.qcow2", "a/debian-13.qcow2", False),
        ("a/bios/os-1.qcow2", "a/uefi/os-1.qcow2", False),
        ("a/20260101/os-1.qcow2", "b/20260202/os-1.qcow2", False),
        ("a/v1.7/metal-amd64.raw.xz", "b/v1.8/metal-amd64.raw.xz", False),
        ("a/bookworm/rootfs.tar.xz", "b/trixie/rootfs.tar.xz", False),
        ("stable.a/os.img", "beta.a/os.img", False),
        ("a/disk.raw?version=1", "a/disk.raw?version=2", False),
        ("a/get.php?os=a", "a/get.php?os=b", False),
    ],
)
def test_address_of_the_same_file(old, new, is_same):
    image = DesiredImage(content=Content.DISK, name="a.raw", url=f"https://{new}")

    assert is_same_file(public(f"https://{old}"), "", image) is is_same


@pytest.mark.parametrize(
    ("old", "new", "is_same"),
    [
        (FILE, FILE.replace("/a", "/a  # why ").replace("\n", "\r\n"), True),
        (FILE, FILE.replace("one", "two"), False),
        ("#cloud-config\na: 1", "#cloud-config\na: '1'", False),
        (SCRIPT, SCRIPT.replace("# one", ""), True),
        (SCRIPT, SCRIPT.replace("# two", ""), False),
        (SCRIPT, SCRIPT.replace("/sh", "/bash"), False),
    ],
)
def test_text_with_the_same_meaning(old, new, is_same):
    assert (meaning_of(old) == meaning_of(new)) is is_same


@pytest.mark.parametrize("text", [FILE.replace("\n", "\r\n"), FILE.rstrip()])
def test_other_line_ends_are_recognised_without_the_journal(text):
    one, other = (CloneSource(template="base", user_data=one) for one in (FILE, text))

    assert respelled(source_name(one), other) == source_name(other)
    assert respelled(source_name(other), one) == source_name(one)
