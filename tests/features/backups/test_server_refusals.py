"""qlop explains the refusals of a Proxmox Backup Server, although PVE passes on few reasons."""

import pytest

from tests.laws.recovery.clinic import BACKUP, DAY_S, SWAP, Clinic

pytestmark = pytest.mark.slow(reason="each case runs commands against the simulated cluster")

CONTAINER = (
    f"---\napiVersion: qlop/v1\nkind: Service\nmetadata: {{name: db}}\nspec: {{{BACKUP}"
    " type: container, source: {archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'},"
    " rootfs: {storage: local-lvm, size: 2GiB}, memory: 512MiB}\n"
)
BACK_UP = "backup db --wait"
INCOMPLETE = "The result may be incomplete"


@pytest.mark.parametrize(
    ("accident", "reason", "remedy", "repair"),
    [
        ("owner 10000 old@pbs", "owner check failed", "Change Owner", "owner 10000 root@pam"),
        ("access read", "missing permissions", "role DatastoreBackup", "access write"),
        ("maintenance read-only", "read-only maintenance", "End the maint", "maintenance off"),
        ("maintenance offline", "offline maintenance", "End the maint", "maintenance off"),
    ],
)
def test_refused_backup_of_a_container_is_explained(tmp_path, accident, reason, remedy, repair):
    site = Clinic(tmp_path, CONTAINER)
    site.do(f"pbs pbs {accident}")

    said = site.qlop(BACK_UP, 1)

    assert reason in said
    assert remedy in said
    assert "finished with errors" not in said
    site.do(f"pbs pbs {repair}"), site.qlop(BACK_UP)


def test_full_datastore_is_named(tmp_path):
    site = Clinic(tmp_path, CONTAINER)
    site.world.storages["pbs"].total_bytes = 1

    said = site.qlop(BACK_UP, 1)

    assert "No space left on device" in said
    assert "garbage collection" in said


def test_maintenance_is_not_mistaken_for_a_missing_privilege(tmp_path):
    site = Clinic(tmp_path)
    site.days("first"), site.do("pbs pbs maintenance read-only"), site.qlop("apply", None)

    said = site.qlop("plan", None)

    assert "Backups continue" not in said
    assert "maintenance mode" in said
    assert "Datastore.Prune" in said

    site.do("pbs pbs maintenance off"), site.qlop("apply")

    assert "refuses" not in site.qlop("plan")


@pytest.mark.parametrize("accident", ["prune deny", "key new"])
def test_expected_refusal_is_no_failed_read(tmp_path, accident):
    site = Clinic(tmp_path)
    site.do("pbs pbs key new"), site.days("first"), site.do(f"pbs pbs {accident}")

    for command in (BACK_UP, "backups db", f"{SWAP} --dry-run"):
        assert INCOMPLETE not in site.qlop(command, None)

    site.do("pbs pbs maintenance offline")

    assert INCOMPLETE in site.qlop("backups db", (0, 1, 2, 3))


@pytest.mark.parametrize("with_jobs", [True, False])
def test_storage_without_a_size_is_not_full(tmp_path, with_jobs):
    site = Clinic(tmp_path, with_jobs=with_jobs)
    site.do("pbs pbs rights namespace"), site.write("first"), site.wait(DAY_S), site.qlop("apply")

    assert site.saved()[-1] == "first"
    for command in ("status", "backups", BACK_UP, SWAP):
        assert " full" not in site.qlop(command)
