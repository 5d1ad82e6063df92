"""A disk moves to another storage with its files, unless a container's target is too small."""

from dataclasses import replace

import pytest

from pvesim import cluster_spec
from pvesim.core.state import Volume
from pvesim.guests import drives
from pvesim.lab import Lab
from pvesim.storage import volumes

VM, CT = "/nodes/pve2/qemu/104", "/nodes/pve3/lxc/121"
WITH_SNAPSHOT, REPLICATED = "/nodes/pve1/lxc/124", "/nodes/pve2/qemu/106"
WRITTEN = {"/a": b"one\n"}


@pytest.fixture
def lab() -> Lab:
    """Return a VM and a stopped container with a file each, and a NAS that takes both."""
    spec = cluster_spec.only(cluster_spec.site("inherited"), "erp-app", "wiki", "helpdesk", "lis")
    lab = Lab(replace(spec, backup_jobs={}))
    lab.cluster.world.storages["nas"].content.append("rootdir")
    for vmid in (104, 121):
        lab.by_hand(f"guest {vmid} remove /var")
        lab.by_hand(f"guest {vmid} write /a one")
    assert lab.do("POST", f"{CT}/status/stop") == "OK"
    assert lab.do("POST", f"{WITH_SNAPSHOT}/status/stop") == "OK"
    return lab


def volume(lab: Lab, vmid: int, key: str) -> Volume:
    guest = lab.cluster.world.guests[vmid]
    return volumes.need(lab.cluster.world, drives.parse(guest.config[key])["file"], guest.node)


def on(lab: Lab, storage: str, vmid: int) -> list[Volume]:
    return [one for one in volumes.of_guest(lab.cluster.world, vmid) if one.storage == storage]


def test_source_is_stale_after_a_move(lab: Lab) -> None:
    upid = lab.must("POST", f"{VM}/move_disk", disk="scsi0", storage="nas")
    lab.by_hand("guest 104 write /b during")
    assert lab.exit_of(upid) == "OK"
    lab.by_hand("guest 104 write /c after")

    assert set(volume(lab, 104, "scsi0").software.files) == {"/a", "/b", "/c"}
    assert set(volume(lab, 104, "unused0").software.files) == {"/a", "/b"}


def test_file_on_a_second_disk_moves_with_that_disk(lab: Lab) -> None:
    lab.by_hand("guest 124 write mp0:/a one")

    assert lab.do("POST", f"{WITH_SNAPSHOT}/move_volume", volume="mp0", storage="nas") == "OK"

    assert on(lab, "nas", 124)[0].software.files == WRITTEN
    assert volume(lab, 124, "rootfs").software.files == {}


@pytest.mark.parametrize("delete", [0, 1])
def test_small_target_destroys_the_data_of_a_container(lab: Lab, delete: int) -> None:
    lab.by_hand("storage nas fill 99.99%")

    moved = lab.do("POST", f"{CT}/move_volume", volume="rootfs", storage="nas", delete=delete)

    assert moved == "OK"
    assert volume(lab, 121, "rootfs").software.files == {}
    assert lab.do("POST", f"{CT}/status/start") == "startup for container '121' failed"
    assert [one.software.files for one in on(lab, "local-lvm", 121)] == [WRITTEN][delete:]


def test_target_that_was_full_for_a_moment_destroys_it_too(lab: Lab) -> None:
    upid = lab.must("POST", f"{CT}/move_volume", volume="rootfs", storage="nas", bwlimit=1024)
    lab.later(300)
    assert on(lab, "nas", 121)[0].used_bytes == 1024**3 // 4
    lab.by_hand("storage nas fill 100%")
    lab.later(300)
    lab.by_hand("storage nas fill 0%")
    lab.later(500)

    assert lab.exit_of(upid) == "OK"
    assert volume(lab, 121, "rootfs").software.files == {}


def test_small_zfs_pool_fails_the_move_of_a_container(lab: Lab) -> None:
    lab.by_hand("storage tank fill 99.99%")

    assert "rsync" in lab.do(
        "POST", f"{CT}/move_volume", volume="rootfs", storage="tank", delete=1
    )
    assert volume(lab, 121, "rootfs").software.files == WRITTEN
    assert on(lab, "tank", 121) == []


def test_small_target_fails_the_move_of_a_vm(lab: Lab) -> None:
    lab.by_hand("storage nas fill 99.99%")

    failure = lab.do("POST", f"{VM}/move_disk", disk="scsi0", storage="nas", delete=1)

    assert failure.startswith(
        "storage migration failed: block job (mirror) error: mirror-scsi0: No space left"
    )
    assert volume(lab, 104, "scsi0").software.files == WRITTEN
    assert on(lab, "nas", 104) == []


def test_moving_vm_shows_no_lock_but_takes_no_edit(lab: Lab) -> None:
    lab.cluster.world.options["bwlimit"] = "move=1024"
    lab.must("POST", f"{VM}/move_disk", disk="scsi0", storage="nas")
    lab.later(60)

    assert "lock" not in lab.get(f"{VM}/config")
    assert lab.call("PUT", f"{VM}/config", memory=1024).reason.endswith("got timeout")


def test_format_follows_the_source_if_the_target_has_it(lab: Lab) -> None:
    formats = []
    for form in ({"storage": "nas", "format": "qcow2"}, {"storage": "tank"}, {"storage": "nas"}):
        assert lab.do("POST", f"{VM}/move_disk", disk="scsi0", **form) == "OK"
        formats.append(volume(lab, 104, "scsi0").format)

    assert formats == ["qcow2", "raw", "raw"]


def test_container_gets_a_raw_file_and_is_copied_again(lab: Lab) -> None:
    for storage in ("tank", "nas", "nas"):
        assert lab.do("POST", f"{CT}/move_volume", volume="rootfs", storage=storage) == "OK"

    assert [one.format for one in on(lab, "nas", 121)] == ["raw", "raw"]


def test_only_the_task_refuses_a_wrong_storage_or_a_bind_mount(lab: Lab) -> None:
    lab.cluster.world.guests[121].config["mp0"] = "/srv,mp=/srv"

    assert "'rootdir'" in lab.do("POST", f"{CT}/move_volume", volume="rootfs", storage="local")
    assert "'/srv'" in lab.do("POST", f"{CT}/move_volume", volume="mp0", storage="nas")


def test_removed_source_returns_after_its_snapshot(lab: Lab) -> None:
    source = volume(lab, 124, "mp0")
    assert lab.do("POST", f"{WITH_SNAPSHOT}/move_volume", volume="mp0", storage="nas") == "OK"
    lab.must("PUT", f"{WITH_SNAPSHOT}/config", delete="unused0")
    assert "unused0" not in lab.get(f"{WITH_SNAPSHOT}/config")

    assert lab.do("DELETE", f"{WITH_SNAPSHOT}/snapshot/v2") == "OK"

    assert volume(lab, 124, "unused0") is source


def test_source_is_replicated_until_it_is_removed(lab: Lab) -> None:
    world = lab.cluster.world
    assert lab.do("POST", f"{REPLICATED}/move_disk", disk="scsi0", storage="nas") == "OK"
    lab.later(1000)
    assert {one.node for one in on(lab, "tank", 106)} == {"pve1", "pve2"}

    lab.must("PUT", f"{REPLICATED}/config", delete="unused0")
    lab.later(1000)

    assert on(lab, "tank", 106) == []
    assert [job.error for job in world.replications.values()] == [""]


@pytest.mark.parametrize(("version", "status"), [("9.2.11", 200), ("9.3.1", 500)])
def test_volume_of_a_protected_container_moves_only_on_an_older_node(lab, version, status):
    lab.by_hand(f"node pve3 upgrade {version}")
    lab.must("PUT", f"{CT}/config", protection=1)

    assert lab.call("POST", f"{CT}/move_volume", volume="rootfs", storage="nas").status == status
