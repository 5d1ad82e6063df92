"""Nobody waits for a fetch, and work in the GUI needs no command around it."""

import re
from datetime import timedelta

import pytest

from qlop.features.drain.show import in_daemon
from tests.guides import test_daily
from tests.guides.desk import Desk
from tests.guides.test_daily import in_gui

desk = test_daily.desk
pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(400)]  # They run a daemon.


def push(desk: Desk, name: str, memory: str, clone: str = ".") -> None:
    edit = f"sed -i 's/memory: .*/memory: {memory}/' {name}.yaml"
    commit = f"git -c user.name=Budi -c user.email=b@example.org commit -qam 'Resize {name}'"
    desk.type(f"cd {clone} && git pull -q && {edit} && {commit} && git push -q")


def assert_calm(desk: Desk) -> None:
    status = desk.type("qlop status")
    assert status.startswith("Nothing is down.\nNEEDS YOU (0)"), status


def test_approval_covers_the_newest_commit_only_if_the_person_has_seen_it(desk: Desk) -> None:
    desk.has_webhook, guests = False, desk.cluster.world.guests
    desk.type("git clone -q ../cluster.git ../budi")
    push(desk, "files", "3GiB")
    assert "memory  2GiB -> 3GiB  reboot" in desk.type("qlop approve files")
    assert "Complete" in desk.type("qlop report HEAD --wait 10m")

    for memory in ("5GiB", "6GiB"):  # First nothing has waited, and then another value.
        push(desk, "dc01", memory, "../budi")
        shown = desk.type("qlop approve dc01", "n", fails=True)
        assert f"2GiB -> {memory}" in shown
        assert "has just changed" in shown
    assert guests[101].config["memory"] == "2048"

    desk.type("sed -i 's/memory: .*/memory: 3GiB/' print.yaml")
    shown = desk.type("qlop plan .")
    assert "by Budi, which is in force: Resize dc01" in shown
    desk.type(re.findall("`(git .+?)`", shown)[0])
    assert "1GiB -> 3GiB" in desk.type("qlop plan .")

    desk.type("git commit -qam 'Resize print' && git push -q")
    in_gui(desk, "PUT", "103/config", memory="8192")
    desk.type("qlop approve --all", "n", fails=True)
    shown = desk.type("qlop approve --all", "y")
    desk.wait(120)
    assert [guests[one].config["memory"] for one in (101, 105)] == ["6144", "3072"]
    (alone,) = re.findall("`(qlop undo .+?)`", shown)
    assert "This undoes a person's change: erp-app" in desk.type(alone)
    desk.wait(60)
    assert_calm(desk)


def test_approval_says_why_the_newest_commit_is_not_in_force(desk: Desk) -> None:
    desk.has_webhook = False
    push(desk, "files", "3GiB")
    assert "Resize files" in desk.type("qlop report HEAD")
    push(desk, "files", "lots")
    assert re.search(r"files.yaml:\d+", desk.type("qlop approve files", "n", fails=True))

    desk.type("mv ../cluster.git ../away.git")
    assert "can't be fetched" in desk.type("qlop approve files", "y")
    desk.wait(60)
    assert desk.cluster.world.guests[102].config["memory"] == "3072"


@pytest.mark.parametrize("vmid", [103, 106])
def test_reboot_and_rollback_need_no_command(desk: Desk, vmid: int) -> None:
    guests = desk.cluster.world.guests
    in_gui(desk, "POST", f"{vmid}/snapshot", snapname="before")
    in_gui(desk, "POST", f"{vmid}/status/reboot")
    in_gui(desk, "POST", f"{vmid}/snapshot/before/rollback", start="1")
    assert_calm(desk)

    in_gui(desk, "POST", f"{vmid}/snapshot/before/rollback")
    desk.wait(60)
    assert not guests[vmid].is_running
    in_gui(desk, "POST", f"{vmid}/status/start")
    assert_calm(desk)


@pytest.mark.parametrize(("vmid", "name"), [(103, "erp-app"), (106, "wiki")])
def test_backup_from_before_the_adoption_needs_one_claim(desk: Desk, vmid: int, name: str) -> None:
    in_gui(desk, "POST", f"{vmid}/status/stop")
    restore(desk, vmid, name)
    in_gui(desk, "POST", f"{vmid}/status/start")
    assert "description" not in desk.cluster.world.guests[vmid].config

    desk.type(re.findall("`(qlop claim .+?)`", desk.type("qlop status"))[0], name)
    desk.wait(60)

    assert_calm(desk)


def restore(desk: Desk, vmid: int, name: str) -> None:
    volume = re.findall(r"pbs:backup/\S+", desk.type(f"qlop backups {name}"))[-1]
    kind, source = "qemu", {"archive": volume}
    if "/ct/" in volume:
        kind, source = "lxc", {"ostemplate": volume, "restore": "1", "storage": "local-lvm"}
    node = desk.cluster.world.guests[vmid].node
    in_gui(desk, "POST", f"/nodes/{node}/{kind}", vmid=str(vmid), force="1", **source)
    desk.wait(120)


def test_forgotten_drain_is_reported(desk: Desk, monkeypatch: pytest.MonkeyPatch) -> None:
    desk.type("qlop drain pve3", "yes")
    assert_calm(desk)
    monkeypatch.setattr(in_daemon, "REMINDER_AFTER", timedelta(seconds=1))
    needs = desk.type("qlop status").partition("WAITS")[0]
    desk.type(re.findall("`(qlop .+?)`", needs)[0])
    assert_calm(desk)
    assert desk.cluster.world.guests[104].node == "pve3"
