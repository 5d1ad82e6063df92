"""qlop is right on a Proxmox Backup Server with keys, a synced copy, owners, locks and limits."""

import asyncio
import re

import pytest

from qlop.features.backups.show import in_daemon
from qlop.model.status.problem import Delay
from tests.laws.recovery.clinic import ALL, BACKUP, DAY_S, RESTORE, SWAP, Clinic, vm

pytestmark = pytest.mark.slow(reason="each case runs commands against the simulated cluster")

TEST = "restore-test db --wait"
NETWORK = "  testNetwork: {bridge: vmbr9, storage: local-lvm, vmids: 9900-9949, runner: 800}\n"


def _site(tmp_path, *, more=BACKUP, synced=False, with_jobs=True):
    """Return a site with restore tests. Its synced copy comes after ``pbs`` in the alphabet."""
    site = Clinic(tmp_path, NETWORK + vm(more=more), offsite=synced, with_jobs=with_jobs)
    site.world.access.custom_roles["QlopGuests"] |= {"VM.GuestAgent.Audit"}
    if synced:
        remote = site.world.storages.pop("offsite")
        remote.name, remote.server.syncs_from, remote.server.read_only = "remote", "pbs", True
        site.world.storages["remote"] = remote
    return site


def _state(site):
    return re.search(r'"state": ?"([\w-]+)"', site.qlop("backups --json", None))[1]


def _protected(site):
    return [one.volid for one in site.backups() if one.protected]


def _served(site, minutes, accident):
    """Return the cycles of a daemon that sees an accident after its first minute."""
    seen = []

    async def course(cycles):
        await asyncio.sleep(60)
        site.cluster.world.storages["pbs"].options["encryption-key"] = accident
        await asyncio.sleep(minutes * 60)
        seen.extend(cycles)

    site.machine.serve(course)
    return seen


def test_backups_are_good_only_with_the_file_of_their_key_whatever_the_settings_say(tmp_path):
    site = _site(tmp_path)
    site.do("pbs pbs key new"), site.days("first"), site.do("pbs pbs key lose")

    assert _state(site) == "damaged"
    assert "does not count: storage pbs does not have its encryption key" in site.qlop(
        "backups db"
    )
    assert "Backups: 0 of 2. No recent one: test-runner, db." in site.qlop("status", None)
    assert "encryption key" in site.qlop(SWAP, 1)

    site.do("pbs pbs key back")

    assert _state(site) == "good"
    assert "encryption key" not in site.qlop("status", None)

    site.do("pbs pbs keyfile lose")
    assert _state(site) == "damaged"

    site.do("pbs pbs key lose", "pbs pbs keyfile back")

    assert _state(site) == "good"
    site.qlop(SWAP)
    assert site.in_use() == ["first"]


@pytest.mark.parametrize("with_jobs", [True, False])
def test_new_key_is_reported_at_once_and_a_new_backup_is_made(tmp_path, with_jobs):
    site = _site(tmp_path, with_jobs=with_jobs)
    site.do("pbs pbs key new"), site.days("first"), site.qlop("apply")
    site.write("second")
    before = [one.volid for one in site.backups()]

    status = _served(site, 20, "ab:" * 31 + "cd")[-1].status
    [problem] = (one for one in in_daemon.problems(status) if not one.part_of)

    assert [one.volid for one in site.backups()][:-1] == before
    assert site.saved()[-1] == "second"
    assert (problem.title, problem.delay) == (
        "Backups on storage pbs can't be decrypted.",
        Delay.NONE,
    )
    assert site.backups()[0].key[:23] in problem.message
    assert _state(site) == "at-risk"
    assert "encryption key" in site.qlop("status", None)


@pytest.mark.parametrize("with_jobs", [True, False])
def test_backups_that_all_seem_to_lack_their_key_are_not_repeated_for_ever(tmp_path, with_jobs):
    site = _site(tmp_path, with_jobs=with_jobs)
    site.do("pbs pbs key new"), site.days("first"), site.qlop("apply")
    site.do("pbs pbs keyfile back", "fault 5xx route=*/extractconfig times=all")
    before = len(site.backups())

    _served(site, 13, "ab:" * 31 + "cd")

    assert len(site.backups()) <= before + 1


def test_second_storage_with_the_old_key_ends_the_problem_and_restores(tmp_path):
    site = _site(tmp_path, synced=True)
    site.do("pbs pbs key new"), site.days("first"), site.do("pbs pbs key new")
    assert "under another name" in site.qlop("backups", None)

    site.do("pbs remote key back")

    assert _state(site) == "good"
    assert "remote:backup" in site.qlop(SWAP)
    assert site.in_use() == ["first"]


def test_passed_test_proves_nothing_after_its_key_is_lost(tmp_path):
    site = _site(tmp_path)
    site.edit("  interval: 30s", "  interval: 30s\n  policy: {restoreTest: {mode: require}}")
    site.do("pbs pbs key new"), site.days("first"), site.qlop(TEST)
    site.call(
        "POST", "/nodes/pve1/qemu/9000/clone", newid="9100", name="other", full="1", storage="nas"
    )
    site.wait(300), site.call("POST", "/nodes/pve1/qemu/9100/template")
    site.edit("debian-12-cloud", "other"), site.edit(", persistent: true", "")
    site.qlop("approve db")
    assert "could lose data, and" not in site.qlop("plan", None)

    site.do("pbs pbs key lose")

    assert "no longer has the encryption key of its tested backup" in site.qlop("plan", None)


def test_scheduled_restore_test_fails_without_the_key(tmp_path):
    site = _site(tmp_path)
    site.do("pbs pbs key new"), site.days("first"), site.do("pbs pbs key lose")
    test = "{apiVersion: qlop/v1, kind: RestoreTest, metadata: {name: t}, spec: {services: [db], schedule: '04:00'}}"
    site.edit("\n---\n", f"\n---\n{test}\n---\n")

    site.qlop("apply", None)

    report = site.qlop("restore-test report", None)
    assert "failed" in report
    assert "encryption key" in report


def test_storage_of_the_manifest_is_tested_protected_and_restored_before_its_copy(tmp_path):
    site = _site(tmp_path, synced=True)
    site.days("first")
    local, copy = (one.volid for one in site.backups())

    assert local in site.qlop(TEST)
    site.qlop("apply")

    assert _protected(site) == [local]
    assert local in site.qlop(f"{SWAP} --dry-run", 2)
    assert copy in site.qlop(f"{SWAP} --from remote")
    assert site.in_use() == ["first"]


@pytest.mark.parametrize("command", [SWAP, RESTORE, ALL])
def test_copy_is_restored_while_the_first_server_is_down(tmp_path, command):
    site = _site(tmp_path, synced=True)
    site.days("first"), site.write("lost")
    site.do(*["guest 10000 destroy"] * (command != SWAP), "pbs pbs down"), site.qlop("apply", None)

    assert "`--ignore-unreadable`" in site.qlop(command, (1, 3))
    site.qlop(f"{command} --ignore-unreadable")

    assert site.in_use() == ["first"]


@pytest.mark.parametrize("command", [RESTORE, ALL])
def test_chosen_storage_gives_its_own_newest_backup_and_names_a_newer_one(tmp_path, command):
    site = _site(tmp_path, synced=True)
    site.days("first"), site.write("second"), site.do("backup 10000 pbs")
    site.do("guest 10000 destroy"), site.qlop("apply", 3), site.wait(1000)

    assert "Storage pbs has a backup" in site.qlop(f"{command} --from nas", (1, 3))
    assert "Storage pbs has a newer backup" in site.qlop(f"{command} --from remote")
    assert site.in_use() == ["first"]


def test_damaged_backup_gives_way_to_its_copy(tmp_path):
    site = _site(tmp_path, synced=True)
    site.days("first", "second")
    local = [one for one in site.backups() if one.storage == "pbs"][-1]
    site.do(f"archive {local.volid} damage", "guest 10000 destroy"), site.qlop("apply", 3)

    failed = site.qlop(RESTORE, (1, 3))
    site.follow(failed, "restore db --at")

    assert site.in_use() == ["second"]

    site.do("pbs pbs verify")
    assert "remote:backup" in site.qlop(f"{SWAP} --dry-run", 2)


def test_refused_protection_of_a_copy_keeps_the_earlier_one_and_holds_nothing(tmp_path):
    site = _site(tmp_path, synced=True)
    site.days("first"), site.qlop(TEST), site.qlop("apply")
    earlier = _protected(site)
    site.days("second")
    local = [one for one in site.backups() if one.storage == "pbs"][-1]
    site.do(f"archive {local.volid} damage", "pbs pbs verify"), site.qlop(TEST)

    site.qlop("apply", None)

    assert "may not change this backup" in site.qlop("plan", (0, 2))
    assert _protected(site) == earlier


@pytest.mark.parametrize("remedy", ["end", "raise"])
def test_limit_of_protected_backups_has_remedies_that_delete_nothing(tmp_path, remedy):
    site = _site(tmp_path, with_jobs=False)
    site.do(*(f"backup 10000 pbs age={age} protected=1" for age in range(1, 6)))
    site.do("backup 10000 pbs"), site.qlop(TEST)
    site.qlop("apply", None)

    said = site.qlop("plan", (0, 2))
    storage, limit = re.search(r"`pvesm set (\S+) --max-protected-backups (\d+)`", said).groups()
    assert "delete that backup" not in said
    if remedy == "end":
        site.backups()[0].protected = False
    else:
        site.call("PUT", f"/storage/{storage}", **{"max-protected-backups": limit})
    site.wait(3600), site.qlop("apply")

    assert site.backups()[-1].protected


def test_group_of_another_owner_is_explained(tmp_path):
    site = _site(tmp_path, with_jobs=False)
    site.do("pbs pbs owner 10000 old@pbs"), site.wait(DAY_S)
    for _ in range(3):
        site.qlop("apply", (1, 3)), site.wait(900)

    assert "Change Owner" in site.qlop("plan", None)
    assert "belong to its user" in site.qlop(SWAP, 1)

    site.do("pbs pbs owner 10000 root@pam")
    site.qlop("backup db --wait")

    assert _state(site) == "good"


def test_verification_delays_protection_and_deletion_and_holds_nothing(tmp_path):
    site = _site(tmp_path, with_jobs=False)
    site.wait(DAY_S), site.qlop("apply")
    site.days("first"), site.qlop("apply"), site.wait(DAY_S), site.do("pbs pbs verify 3600")

    site.qlop("apply", (0, 1)), site.qlop("restore-test db --wait --at yesterday")
    site.qlop("apply", (0, 1))

    assert "verifies or reads" in site.qlop("plan", (0, 2))
    assert (len(site.backups()), _protected(site)) == (3, [])

    site.wait(7200), site.qlop("apply")

    assert len(_protected(site)) == 1
    assert "verifies or reads" not in site.qlop("plan")


@pytest.mark.parametrize(
    ("accident", "cause"),
    [("read 10000 3600", "verifies or reads"), ("maintenance read-only", "maintenance mode")],
)
def test_refused_protection_names_its_possible_causes_and_is_repeated(tmp_path, accident, cause):
    site = _site(tmp_path, more=BACKUP.replace(", keep: {last: 2}", ""))
    site.days("first"), site.do(f"pbs pbs {accident}"), site.qlop(TEST), site.qlop("apply", (0, 1))

    assert cause in site.qlop("plan", (0, 2))

    site.do("pbs pbs maintenance off"), site.wait(7200), site.qlop("apply")

    assert len(_protected(site)) == 1


def test_prune_job_of_the_server_keeps_the_proven_backup(tmp_path):
    site = _site(tmp_path, more=BACKUP.replace(", keep: {last: 2}", ""))
    site.do("pbs pbs prune deny", "pbs pbs prune job keep-last=1")
    site.days("proven"), site.qlop(TEST), site.qlop("apply"), site.days("pruned", "last")

    site.do("pbs pbs prune job keep-last=1")

    assert (site.saved(), _state(site)) == (["proven", "last"], "good")


def test_backup_follows_when_a_dead_server_returns(tmp_path):
    site = _site(tmp_path, with_jobs=False)
    site.do("pbs pbs down"), site.days("late"), site.qlop("apply", None)

    assert "storage pbs does not answer" in site.qlop("backups", None)

    site.do("pbs pbs up"), site.qlop("apply")

    assert (site.saved()[-1], _state(site)) == ("late", "good")


def test_one_failed_preview_is_no_missing_privilege(tmp_path):
    site = _site(tmp_path)
    site.days("first")
    site.do("fault 5xx route=*/prunebackups times=1 'text=error pruning backups - check log'")

    assert "Datastore.Prune" not in site.qlop("plan")
