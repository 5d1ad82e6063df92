"""The disks of a guest that has worked go back only with an approval, and never on a full pool."""

import contextlib
import re

import pytest
import structlog

from pvesim.accidents import commands
from pvesim.storage import volumes
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

WATCHED = """
health: [{http: {port: 8080, path: /}, startPeriod: 30s}]
rollback: {mode: auto, disks: true}
changes: {impact: {reboot: do}}
"""
APP, POOL = "erp-app", "local-lvm@pve2"


@contextlib.contextmanager
def watched(tmp_path, name=APP, manifest=WATCHED):
    with adopted(tmp_path, name) as site:
        site.add(name, manifest)
        site.wait(60)
        yield site


@contextlib.contextmanager
def failing_actions():
    """Let actions fail. Any other error in the log still fails the test."""
    with structlog.testing.capture_logs() as log:
        yield
    assert {line["event"] for line in log if line["log_level"] == "error"} == {"action finished"}


def break_at_once(site, name=APP):
    """Commit a change with which the application never works."""
    guest = site.guest(name)
    site.do(f"guest {guest.vmid} app needs memory={guest.config['memory']}")
    site.add(name, "memory: 3GiB")


def break_after_work(site, name=APP, *accidents):
    """Commit a change with which the guest works for a while."""
    guest = site.guest(name)
    before = guest.config["memory"]
    site.add(name, "memory: 3GiB")
    site.wait(100)
    assert (guest.config["memory"], guest.pending) == ("3072", {})
    for accident in accidents:
        site.do(accident)
    site.do(f"guest {guest.vmid} app needs memory={before}")


def rollbacks(site, name=APP):
    return [task for task in site.tasks(name) if task.type.endswith("rollback")]


def explained(site, name=APP):
    return " ".join(site.type(f"qlop explain {name}").split())


def command(site, beginning, name=APP):
    """Return the first command that qlop advises."""
    advised = re.search(f"`({beginning}[^`]*)`", text := explained(site, name))
    assert advised, text
    return advised[1]


def state(site, name=APP):
    guest = site.guest(name)
    return (
        guest.config["memory"],
        guest.is_running,
        len(guest.snapshots),
        len(rollbacks(site, name)),
    )


def test_guest_that_never_worked_is_rolled_back_and_the_loss_is_sent(tmp_path):
    with watched(tmp_path) as site:
        break_at_once(site)
        site.wait(600)

        assert state(site) == ("4096", True, 0, 1)
        (message,) = site.told("rolled back the disks of erp-app")
        assert re.search(r"written to scsi0 between .*01:0\d.* and .*01:0\d.* is lost", message)


@pytest.mark.parametrize(("answer", "count"), [("", 1), (" --refuse", 0), ("revert", 0)])
def test_guest_that_has_worked_gets_its_settings_and_a_question(tmp_path, answer, count):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.wait(600)

        assert state(site) == ("4096", True, 1, 0)
        assert site.told("All data written since")

        if answer == "revert":
            site.revert()
        else:
            site.type(command(site, "qlop approve") + answer, answer="y\n")
        site.wait(300)

        assert state(site) == ("4096", True, 0, count)
        assert len(site.told("rolled back the disks")) == count
        assert "would be lost" not in explained(site)


def test_guest_that_cannot_start_is_rolled_back_unasked(tmp_path):
    with watched(tmp_path) as site:
        site.do("fault task-fails task=qmstart seconds=0.3")
        with failing_actions():
            site.add(APP, "memory: 3GiB")
            site.wait(300)

        assert state(site) == ("4096", True, 0, 1)


def test_guest_is_started_and_backed_up_during_the_question(tmp_path):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.wait(600)
        site.do("guest 104 crash", wait_s=90)
        site.type("qlop backup erp-app --storage nas")
        site.wait(300)

        assert state(site) == ("4096", True, 1, 0)
        assert [task.exit for task in site.tasks(APP) if task.type == "vzdump"] == ["OK"]
        assert "would be lost" in explained(site)


def test_revert_does_not_end_the_question_of_a_guest_that_is_still_broken(tmp_path):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.do("guest 104 app wrong", wait_s=600)
        site.revert()
        site.wait(60)
        site.type(command(site, "qlop approve"), answer="y\n")
        site.wait(60)

        assert len(rollbacks(site)) == 1


def test_guest_may_have_worked_while_qlop_was_stopped(tmp_path):
    with watched(tmp_path) as site:
        break_at_once(site)
        while site.guest(APP).config["memory"] != "3072" or not site.guest(APP).is_running:
            site.wait(1)
        site.wait(10)
        site.stop_daemon()
        site.sleep_through(30)
        site.start_daemon()
        site.wait(600)

        assert state(site) == ("4096", True, 1, 0)


@pytest.mark.parametrize("part", ["fill", "metadata"])
def test_full_pool_gets_no_rollback_but_the_settings(tmp_path, part):
    with watched(tmp_path) as site:
        break_at_once(site)
        while not site.guest(APP).snapshots or site.guest(APP).lock:
            site.wait(1)
        site.do(f"storage {POOL} {part} 100%", wait_s=600)

        assert state(site) == ("4096", True, 1, 0)
        assert "local-lvm is 100 % full on pve2" in explained(site)

        site.as_root(command(site, "lvextend"), "pve2", wait_s=60)
        assert state(site) == ("4096", True, 1, 0)
        site.type(command(site, "qlop approve"), answer="y\n")
        site.wait(300)

        assert state(site) == ("4096", True, 0, 1)


@pytest.mark.parametrize(
    "accident",
    [f"storage {POOL} fill 95%", "fault 5xx route=*/disks/lvmthin times=all"],
)
def test_approval_does_not_send_a_rollback_to_a_pool_that_may_be_full(tmp_path, accident):
    with watched(tmp_path) as site:
        break_after_work(site)
        site.wait(600)
        approve = command(site, "qlop approve")
        give = site.daemon.control.give

        def give_after_accident(_, orders):
            """A cycle between the two would withdraw the question."""
            commands.do(site.cluster, accident, site.now().timestamp())
            return give(orders)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(type(site.daemon.control), "give", give_after_accident)
            site.type(approve, answer="y\n")
        site.wait(300)

        assert state(site) == ("4096", True, 1, 0)
        assert "The disks are not rolled back" in explained(site)


def test_blocked_rollback_ends_when_the_manifest_turns_it_off(tmp_path):
    with watched(tmp_path) as site:
        break_after_work(site, APP, f"storage {POOL} fill 95%")
        site.wait(600)
        site.add(APP, "{memory: 4GiB, rollback: {disks: false}}")
        site.wait(120)

        assert state(site) == ("4096", True, 0, 0)


def test_newer_zfs_snapshot_is_named(tmp_path):
    with watched(tmp_path, "lis") as site:
        break_after_work(site, "lis")
        site.as_root("qm snapshot 106 vendor", "pve2", wait_s=600)

        assert state(site, "lis") == ("2048", True, 2, 0)

        site.as_root(command(site, "qm delsnapshot 106 vendor", "lis") + " --force", "pve2", 60)
        site.type(command(site, "qlop approve", "lis"), answer="y\n")
        site.wait(120)

        assert [task.exit for task in rollbacks(site, "lis")] == ["OK"]


def test_vm_on_a_full_pool_keeps_the_hold_that_names_the_storage(tmp_path):
    with watched(tmp_path) as site, failing_actions():
        site.add(APP, "memory: 3GiB")
        site.wait(100)
        site.do(f"storage {POOL} fill 100%")
        site.do("volume local-lvm:vm-104-disk-0 write 1G", wait_s=600)

        text = explained(site)
        assert "Storage local-lvm is full on pve2" in text
        assert "Delete snapshots" not in text
        assert rollbacks(site) == []


@pytest.mark.parametrize(("name", "node"), [(APP, "pve2"), ("wiki", "pve3")])
def test_volume_that_a_rollback_has_lost_gets_a_repair_that_works(tmp_path, name, node):
    with watched(tmp_path, name) as site, failing_actions():
        guest, world = site.guest(name), site.cluster.world
        volume = f"local-lvm:vm-{guest.vmid}-disk-0"
        site.add(name, "cpu: {cores: 3}" if name == APP else "dns: {search: [new.test]}")
        site.wait(100)
        site.do(f"guest {guest.vmid} app wrong", wait_s=600)
        site.do("fault storage-full route=*/rollback storage=local-lvm seconds=600")
        site.type(command(site, "qlop approve", name), answer="y\n")
        site.wait(900)

        assert volumes.find(world, volume, node) is None
        assert site.told(f"A failed rollback has deleted a disk of {name}")

        site.as_root(command(site, "lvcreate", name).replace(" && ", "\n"), node, wait_s=600)

        assert volumes.find(world, volume, node) is not None
        assert guest.is_running
        assert len(rollbacks(site, name)) == 1
        assert "would be lost" not in explained(site, name)


@pytest.mark.parametrize(("checks", "warns"), [("[]", True), ("[{tcp: {port: 443}}]", False)])
def test_rollback_without_a_check_of_the_application_gets_a_warning(tmp_path, checks, warns):
    with adopted(tmp_path, APP) as site:
        site.add(APP, f"{{rollback: {{mode: auto}}, health: {checks}}}")

        assert ("no health check asks the application" in site.type("qlop validate .")) == warns
