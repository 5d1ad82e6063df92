"""Values that PVE accepts, but that harm a guest or its node, are not simply written."""

import json

import pytest

from tests.laws.recovery.clinic import Clinic, vm
from tests.manifest import trees
from tests.rules.config.building import ARCHIVE

pytestmark = pytest.mark.slow  # runs commands

DISK = {"storage": "local-lvm", "size": "4GiB"}
SPEC = {"type": "container", "source": {"archive": ARCHIVE}, "rootfs": DISK, "memory": "4096MiB"}
CONTAINER = f"---\n{trees.service(json.dumps(SPEC))}\n"


def test_vm_does_not_grow_beyond_the_free_memory(tmp_path):
    more = "placement: {nodes: [pve2]}, changes: {impact: {reboot: do}},"
    site = Clinic(tmp_path, vm("db", more) + vm("web", more).replace("y: 1GiB", "y: 18GiB"))
    site.edit("memory: 1GiB", "memory: 10GiB")

    assert "would lack" in site.qlop("apply", 3)
    assert not any(one.pending for one in site.guests())
    site.edit("interval: 30s", "interval: 30s\n  policy: {memoryOvercommit: 150%}")
    site.qlop("apply")


def test_mount_point_over_system_files_asks(tmp_path):
    site = Clinic(tmp_path, "  policy: {mountPoints: warn}\n" + CONTAINER)
    mounts = json.dumps([DISK | {"path": "/srv/new"}, DISK | {"path": "/var"}])
    site.edit('"memory"', f'"mountPoints": {mounts}, "memory"')

    asked = site.qlop("apply", 3)
    assert "hides all files that the guest has in /var" in asked
    assert site.guests()[0].config.keys() & {"mp0", "mp1"} == {"mp0"}
    site.follow(asked, "approve", ""), site.qlop("apply")
    assert "mp=/var" in site.guests()[0].config["mp1"]


def test_crashed_guest_starts_without_the_cut(tmp_path):
    site = Clinic(tmp_path, CONTAINER)
    site.do("guest 10000 crash"), site.edit("4096MiB", "1GiB")

    site.qlop("apply", None)

    assert [(one.is_running, one.config["memory"]) for one in site.guests()] == [(True, "4096")]


@pytest.mark.parametrize(
    ("options", "new", "text"),
    [
        ("numa=1 numa0=cpus=0,memory=1024", "memory: 2GiB", "NUMA nodes"),
        ("bios=ovmf", "memory: 1GiB, cpu: {type: kvm32}", "32-bit"),
        ("usb5=spice", "memory: 1GiB, osType: other", "usb5 requires"),
        ("numa=1", "memory: 1GiB, cpu: {sockets: 3, cores: 1}", "3 sockets"),
    ],
)
def test_value_that_prevents_the_start_is_not_written(tmp_path, options, new, text):
    site = Clinic(tmp_path)
    site.do(f"guest 10000 set {options}"), site.edit("memory: 1GiB", new)

    assert text in site.qlop("apply", None)
    assert not site.guests()[0].pending.keys() - {"cores"}
