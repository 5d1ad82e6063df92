"""No swap gives a guest an empty disk in place of its data unasked, and no advice loses a disk."""

import contextlib
from dataclasses import replace

import pytest
import yaml

from tests.inherited.site import adopted, part
from tests.laws.incidents.swaps import DataDisk, offered

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.


@contextlib.contextmanager
def file_server(root):
    with adopted(root, "files") as site:
        yield DataDisk(site, "files", "scsi1")


@contextlib.contextmanager
def persistent_disk(root):
    with file_server(root) as disk:
        disks = yaml.safe_load(disk.site.manifest("files").read_text())["spec"]["disks"]
        disks[1]["persistent"] = True
        disk.site.add("files", yaml.safe_dump({"disks": disks}))
        yield disk


@contextlib.contextmanager
def mount_point(root):
    spec = part("wiki")
    (wiki,) = spec.guests
    wiki = replace(wiki, config={**wiki.config, "mp0": "local-lvm:20,mp=/srv"})
    with adopted(root, spec=replace(spec, guests=(wiki,))) as site:
        yield DataDisk(site, "wiki", "mp0")


@contextlib.contextmanager
def disk_added_after_the_backup(root):
    with adopted(root, "erp-app") as site:
        site.in_gui("erp-app", "PUT", "/config", scsi1="local-lvm:10")
        yield DataDisk(site, "erp-app", "scsi1")


@pytest.mark.parametrize(
    "staged", [file_server, persistent_disk, mount_point, disk_added_after_the_backup]
)
def test_disk_outside_the_backup_is_always_in_the_running_guest(tmp_path, staged):
    with staged(tmp_path) as disk:
        move, _ = offered(disk.question())

        assert "done: " in disk.swap(move)
        restored = disk.running()
        assert restored is not disk.original
        assert restored.node == disk.original.node
        assert disk.is_in(restored)
        assert "unused0" not in restored.config
        assert "ONLY COPY" not in disk.site.type("qlop status --all")

        assert "done: " in disk.undo()
        assert disk.running() is disk.original
        assert disk.is_in(disk.original)
        assert disk.original.config["onboot"] == "1"

        assert "done: " in disk.undo()
        assert disk.running() is restored
        assert disk.is_in(restored)


@pytest.mark.parametrize("staged", [file_server, mount_point])
def test_advice_after_a_swap_with_an_empty_disk_names_the_only_copy(tmp_path, staged):
    with staged(tmp_path) as disk:
        _, empty = offered(disk.question())

        assert "done: " in disk.swap(empty)

        assert disk.slot in disk.running().config
        assert disk.running().node == disk.original.node
        assert disk.is_in(disk.original)
        disk.site.wait(300)
        status = " ".join(disk.site.type("qlop status --all").split())
        assert f"ONLY COPY of {disk.slot}" in status
