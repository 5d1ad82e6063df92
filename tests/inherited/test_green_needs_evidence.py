"""No bad answer is not a good answer: qlop names what it has not checked, and resolves nothing."""

from datetime import timedelta

import pytest

from pvesim.qemu import agent
from qlop.reporting.render import pveum
from tests.guides.test_daily import GRANTS
from tests.inherited.site import adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NO_SIZES = [{"name": "vda2", "mountpoint": "/", "type": "xfs", "disk": []}]
NO_COMMAND = {"error": {"class": "CommandNotFound", "desc": "The command has not been found"}}


def volume(number, mountpoint, used_gib, total_gib):
    sizes = {"used-bytes": used_gib * 2**30, "total-bytes": total_gib * 2**30}
    return {"name": f"dm-{number}", "mountpoint": mountpoint, "type": "ext4", **sizes}


@pytest.fixture
def file_systems(monkeypatch):
    """Return the answers of agents by VMID. The other agents answer as usual."""
    answers = {}
    usual = agent._facts  # noqa: SLF001 - pvesim has only agents that work

    def facts(call, guest, name):
        if name == "get-fsinfo" and guest.vmid in answers:
            return answers[guest.vmid]
        return usual(call, guest, name)

    monkeypatch.setattr(agent, "_facts", facts)
    return answers


@pytest.mark.parametrize("enter", [watched, adopted])
def test_vm_whose_agent_tells_no_sizes_is_named_once(tmp_path, file_systems, enter):
    file_systems[104] = NO_SIZES
    with enter(tmp_path, "erp-app", "pacs", settings="notify: {delay: 6s}") as site:
        site.wait(180)
        (first,) = site.told("free space")
        assert "erp-app" in first
        assert "pacs" not in first

        site.stop_daemon()
        site.start_daemon()
        site.wait(180)
        assert len(site.told("free space")) == 1

        file_systems[site.guest("pacs").vmid] = NO_COMMAND
        site.wait(420)
        assert "pacs" in site.told("free space")[1]
        assert "the free space in erp-app, pacs" in " ".join(site.type("qlop status").split())
        assert not site.told("does not answer")

        file_systems.clear()
        site.wait(360)
        assert "free space" not in site.type("qlop status")


def test_full_root_is_told_beside_many_larger_volumes(tmp_path, file_systems):
    larger = [volume(number, f"/data/{number}", 10, 100) for number in range(1, 21)]
    file_systems[104] = [volume(0, "/", 8, 8), *larger]
    with watched(tmp_path, "erp-app", settings="notify: {delay: 6s}") as site:
        site.wait(780)

        assert site.told("File system / is 100% full"), site.messages


def test_missing_backup_is_resolved_by_the_first_backup_and_not_by_the_commit(tmp_path):
    with adopted(tmp_path, "unifi") as site:
        site.wait(150)
        assert site.told("unifi: No recent backup")
        site.do("guest 125 backup stall")
        soon = f"{site.now() + timedelta(minutes=2):%H:%M}"
        site.add("unifi", f"backup: {{schedule: '{soon}', storage: nas, keep: {{daily: 7}}}}")
        site.wait(180)
        assert not site.told("Resolved"), site.messages

        site.do("guest 125 backup flow", wait_s=180)

        tasks = [task for task in site.cluster.world.tasks.values() if task.id == "125"]
        first = min(task.end_at for task in tasks if task.exit == "OK")
        resolved = [
            at
            for at, text in zip(site.sent_at, site.messages, strict=True)
            if "Resolved: unifi" in text
        ]
        assert resolved, site.messages
        assert min(resolved).timestamp() > first


def test_watcher_sees_the_backups_when_its_token_gets_more_privileges(tmp_path):
    with watched(tmp_path, "erp-app", "wiki") as site:
        site.wait(60)
        assert "Backups: 2 of 2" in site.type("qlop status")

        for line in pveum.setup_commands(GRANTS, pveum.CALLER):
            if line.startswith("pveum acl"):
                site.as_root(line, wait_s=0)
        for _ in range(13):
            site.wait(60)
            assert "No recent backup" not in site.type("qlop status")

        assert "Backups: 2 of 2" in site.type("qlop status")
