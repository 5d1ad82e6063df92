"""A dead node harms no other guest, and what it leaves is not mistaken for good data."""

import asyncio
import re

import pytest

from pvesim.accidents import commands
from tests.laws.recovery.clinic import BACKUP, Clinic, vm

pytestmark = [pytest.mark.slow, pytest.mark.timeout(300)]  # each case runs a site for hours

HEALED = (
    "replicas: 3, placement: {spread: true}, health: [{http: {port: 8080}, interval: 10s,"
    " failures: 2, startPeriod: 30s, heal: {restart: true, mode: act}}],"
)


def do(site, *lines):
    for line in lines:
        commands.do(site.cluster, line, site.machine.now().timestamp())


async def running_task(site, kind):
    for _ in range(3000):
        for task in site.world.tasks.values():
            if task.type == kind and task.end_at is None:
                return task
        await asyncio.sleep(0.2)
    raise AssertionError(f"no {kind}")


def serve(site, seconds):
    site.machine.serve(lambda _: asyncio.sleep(seconds))


def test_other_replica_is_healed_while_a_migration_waits_for_its_node(tmp_path):
    site = Clinic(tmp_path, vm("web", HEALED))
    site.qlop("drain pve2", 1)  # No daemon runs yet.

    async def course(_):
        await running_task(site, "qmigrate")
        do(site, "node pve2 down")
        await asyncio.sleep(120)
        do(site, f"guest {next(one.vmid for one in site.guests() if one.is_running)} hang-app")
        starts = site.starts()
        await asyncio.sleep(300)
        assert site.starts() > starts

    site.machine.serve(course)


@pytest.mark.parametrize("has_daemon", [True, False])
def test_volumes_of_a_cut_restore_are_not_advised(tmp_path, has_daemon):
    site = Clinic(tmp_path, vm(more=BACKUP + "placement: {preferred: [pve2]},", storage="nas"))
    site.days("saved"), site.do("guest 10000 destroy"), site.qlop("restore db --no-wait")

    async def course(_):
        await running_task(site, "qmrestore")
        await asyncio.sleep(2)
        do(site, "node pve2 down")

    site.machine.serve(course)
    site.lose_node("pve2")
    site.wait(90000)  # The order ends.
    if has_daemon:
        serve(site, 60)

    said = site.qlop("restore --node pve2 --dry-run", None) + site.qlop("plan", None)

    assert "may have only a part of the backup" in said
    assert not re.search("lost nothing|has newer data|you can use", said)


def _miss_the_job(site):
    """Let the guests be locked while their jobs run."""
    site.wait((2.5 * 3600 - site.machine.now().timestamp() - 60) % 86400)
    site.do(*(f"lock {one.vmid} migrate" for one in site.guests()))
    site.wait(900)
    site.do(*(f"unlock {one.vmid}" for one in site.guests()))


def test_missed_backups_on_two_nodes_leave_room_for_the_next_job(tmp_path):
    more = BACKUP.replace("pbs", "nas") + "replicas: 2, placement: {spread: true},"
    site = Clinic(tmp_path, vm(more=more))
    site.days("first", "second"), _miss_the_job(site)
    storage, size = site.world.storages["nas"], site.backups()[-1].used_bytes
    used = sum(one.used_bytes for one in site.world.volumes.values() if one.storage == "nas")
    storage.total_bytes = used + int(2.5 * size)

    serve(site, 400)
    assert len(site.backups()) == 4

    storage.total_bytes += size
    serve(site, 400)
    assert len(site.backups()) == 6


def test_own_disk_is_offered_again_long_after_a_failed_restore(tmp_path):
    site = Clinic(tmp_path, vm(storage="nas"))
    site.days("saved"), site.damage_newest()
    guest = site.guests()[0]
    site.do("guest 10000 stop", "guest 10000 forget")
    site.qlop("restore db --no-wait"), serve(site, 30), site.qlop("revoke db")
    site.world.guests[10000] = guest  # The saved configuration is copied back.
    site.world.wrote(guest), site.wait(30), site.qlop("apply")

    site.do("guest 10000 stop", "guest 10000 forget")

    assert "Disks of it still exist" in site.qlop("apply", 3)


def test_restored_guest_waits_for_the_next_job(tmp_path):
    site = Clinic(tmp_path)
    site.days("first", "second"), site.do("guest 10000 destroy"), site.wait(86400)

    site.qlop("restore db --wait"), serve(site, 600)

    assert site.saved() == ["first", "second"]


def test_drain_of_a_removed_node_names_its_end(tmp_path):
    site = Clinic(tmp_path, vm(more="placement: {nodes: [pve3]},"))
    site.qlop("drain pve2", 1), site.lose_node("pve2")

    assert "`qlop revoke pve2`" in site.qlop("status", None)
    site.qlop("revoke pve2 --no-wait")

    assert "Do not reboot it" not in site.qlop("status", None)
