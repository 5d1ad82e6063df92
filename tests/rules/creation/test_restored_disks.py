"""Each disk of a restore goes to its own storage, and its space is checked there."""

import pytest

from qlop.model.desired.state import Identity
from qlop.model.ids import StorageId
from tests import builders as b
from tests.rules.creation.restoring import CT, VM, action, cluster, content, restore, text

FILES = CT + "mp0: nas:m,mp=/data,backup=1,size=600G\n"
WINDOWS = VM + "efidisk0: nas:e,size=4M\ntpmstate0: nas:t,size=4M\nscsi1: nas:x,size=600G\n"


@pytest.mark.parametrize("identity", list(Identity))
def test_each_mount_point_returns_to_its_storage(identity: Identity) -> None:
    found = action(restore(content(FILES), cluster(local_free_gib=166), identity=identity))

    assert found.storage is None
    assert found.params["rootfs"] == "local-lvm:8"
    assert found.params["mp0"] == "nas:600,backup=1,mp=/data"


@pytest.mark.parametrize(
    ("size", "asked"), [(",size=1026M", "1.001953125"), (",size=0", "0"), ("", "0")]
)
def test_mount_point_keeps_its_exact_size(size: str, asked: str) -> None:
    found = action(restore(content(f"{CT}mp0: nas:m,mp=/data{size}\n")))

    assert found.params["mp0"] == f"nas:{asked},mp=/data"


@pytest.mark.parametrize(
    ("config", "declared", "storage"),
    [
        pytest.param(FILES, {"rootfs": b.NAS}, b.NAS, id="container-that-has-moved"),
        pytest.param(WINDOWS, {}, None, id="vm-on-two-storages"),
        pytest.param(WINDOWS, {"scsi0": b.NAS}, b.NAS, id="vm-that-has-moved"),
        pytest.param(WINDOWS, {"scsi1": b.LOCAL}, None, id="pve-cannot-move-one-disk"),
        pytest.param(VM + "scsi1: /dev/sdb,size=9G\n", {}, b.LOCAL, id="device-with-a-backup"),
    ],
)
def test_storage_of_the_manifest_comes_before_that_of_the_backup(
    config: str, declared: dict[str, StorageId], storage: StorageId | None
) -> None:
    assert action(restore(content(config), declared=declared)).storage == storage


@pytest.mark.parametrize("config", [FILES, WINDOWS])
def test_disk_needs_its_size_on_another_storage(config: str) -> None:
    held = text(restore(content(config), cluster(local_free_gib=266), storage=b.LOCAL))

    assert "left on local-lvm, 600.0GiB are needed" in held
    assert "--storage STORAGE" in held


def test_local_storage_of_another_node_is_another_storage() -> None:
    large, have = content(VM.replace("8G", "600G")), cluster(local_free_gib=266)

    assert action(restore(large, have)).node == b.PVE2
    assert "600.0GiB are needed" in text(restore(large, have, allowed=(b.PVE1,)))


@pytest.mark.parametrize(("free_gib", "fits"), [(400, True), (292, True), (291, False)])
def test_own_storage_must_have_room_for_the_data_in_the_backup(
    free_gib: int, *, fits: bool
) -> None:
    proposal = restore(content(FILES, data_gib=300), cluster(nas_free_gib=free_gib))

    assert (proposal.held is None) == fits


def test_mount_point_without_backup_needs_no_space_on_a_thin_storage() -> None:
    empty, have = content(FILES.replace("backup=1,", "")), cluster(nas_free_gib=50)

    assert "mp0" in action(restore(empty, have, identity=Identity.SUCCESSOR)).params
    assert "source.backup.storage" in text(restore(content(FILES), have, identity=Identity.NEW))


@pytest.mark.parametrize(
    "line", ["tpmstate0: gone:t,size=4M", "ide2: gone:vm-1-cloudinit,media=cdrom"]
)
def test_storage_of_each_small_volume_must_be_active(line: str) -> None:
    assert "has no active storage gone" in text(restore(content(f"{VM}{line}\n")))
