"""Commands of ``pvesim do`` change a cluster as people and failures do."""

import shlex

import pytest

from pvesim.accidents import commands
from pvesim.lab import Lab
from pvesim.messages import ScriptError
from tests.guides.guide import Guide


def test_guest_can_be_edited_by_hand(lab: Lab, guest: str) -> None:
    lab.by_hand("guest 101 set cores=6 description=mine")
    lab.by_hand("guest 101 rename other")
    config = lab.get(f"{guest}/config")
    assert (config["cores"], config["name"], config["description"]) == (6, "other", "mine")
    lab.by_hand("guest 101 unset description")
    assert "description" not in lab.get(f"{guest}/config")


def test_guest_can_be_started_crashed_and_destroyed_by_hand(lab: Lab, guest: str) -> None:
    lab.by_hand("guest 101 start")
    assert lab.get(f"{guest}/status/current")["status"] == "running"
    lab.by_hand("guest 101 crash")
    assert lab.get(f"{guest}/status/current")["status"] == "stopped"
    lab.by_hand("guest 101 destroy")
    assert lab.listed(101) == {}


def test_copy_by_hand_has_notes_of_original(lab: Lab, guest: str) -> None:
    lab.call("PUT", f"{guest}/config", description="marked")
    lab.by_hand("guest 101 clone 999")
    assert lab.get("/nodes/pve1/qemu/999/config")["description"] == "marked"


def test_rescan_updates_disk_sizes_and_unused_volumes(lab: Lab, guest: str) -> None:
    config = lab.cluster.world.guests[101].config
    there = config["scsi0"]
    lab.by_hand(f"guest 101 set scsi0={there.replace('size=3G', 'size=2G')}")
    assert "size=2G" in lab.get(f"{guest}/config")["scsi0"]
    assert lab.by_hand("guest 101 rescan") == "guest 101: scsi0 is 3G"
    assert lab.get(f"{guest}/config")["scsi0"] == there
    lab.by_hand("guest 101 unset scsi0")
    volume = there.partition(",")[0]
    assert lab.by_hand("guest 101 rescan") == f"guest 101: {volume} is unused"
    assert lab.get(f"{guest}/config")["unused0"] == volume
    assert lab.by_hand("guest 101 rescan") == "guest 101: nothing has changed"


def test_locked_guest_is_not_rescanned(lab: Lab) -> None:
    lab.clone()
    lab.by_hand("lock 101 backup")
    with pytest.raises(ScriptError, match=r"VM is locked \(backup\)"):
        lab.by_hand("guest 101 rescan")


def _tasks(lab: Lab, vmid: int) -> list[tuple[str, str, str]]:
    rows = lab.get("/nodes/pve1/tasks", vmid=vmid)
    return [(row["type"], row["user"], row["status"]) for row in reversed(rows)]


def test_running_guest_is_deleted_in_web_interface_by_user(lab: Lab, guest: str) -> None:
    lab.do("POST", f"{guest}/status/start")

    lab.by_hand("guest 101 delete by anna@pve")
    lab.later(10)

    assert lab.listed(101) == {}
    assert _tasks(lab, 101)[-2:] == [
        ("qmstop", "anna@pve", "OK"),
        ("qmdestroy", "anna@pve", "OK"),
    ]


def test_guest_under_ha_is_deleted_in_web_interface(lab: Lab) -> None:
    lab.clone(full=1, storage="nas")
    lab.must("POST", "/cluster/ha/resources", sid="vm:101")
    lab.later(60)

    lab.by_hand("guest 101 delete purge by anna@pve")
    lab.later(60)

    assert lab.listed(101) == {}


def test_deleted_guest_is_restored_from_newest_backup(lab: Lab) -> None:
    guest = lab.clone(name="old")
    lab.by_hand("backup 101 age=8")
    lab.by_hand("guest 101 rename new")
    lab.by_hand("backup 101 nas age=1 notes='before the update'")
    found = lab.get("/nodes/pve1/storage/nas/content", content="backup", vmid=101)
    assert [row.get("notes") for row in found] == [None, "before the update"]

    lab.by_hand("guest 101 delete")
    lab.later(10)
    lab.by_hand("restore 101 by anna@pve")
    lab.by_hand("restore 101 as 102")
    lab.later(120)

    assert lab.get(f"{guest}/config")["name"] == "new"
    assert lab.get("/nodes/pve1/qemu/102/config")["name"] == "new"


def test_restore_replaces_running_guest(lab: Lab) -> None:
    guest = lab.clone(name="old")
    lab.by_hand("backup 101")
    lab.by_hand("guest 101 rename new")
    lab.do("POST", f"{guest}/status/start")

    lab.by_hand("restore 101")
    lab.later(120)

    assert lab.get(f"{guest}/config")["name"] == "old"


def test_vmid_of_deleted_guest_is_reused(lab: Lab) -> None:
    lab.clone(name="gone")

    lab.by_hand("guest 101 reuse newcomer pve2 by anna@pve")
    lab.later(10)

    assert lab.get("/nodes/pve2/qemu/101/config")["name"] == "newcomer"


def test_guest_becomes_template(lab: Lab, guest: str) -> None:
    lab.do("POST", f"{guest}/status/start")

    lab.by_hand("guest 101 template")
    lab.later(10)

    assert lab.get(f"{guest}/config")["template"] == 1


def test_notes_and_tags_can_be_replaced_and_removed(lab: Lab, guest: str) -> None:
    lab.by_hand("guest 101 notes do not touch")
    lab.by_hand("guest 101 tag web prod")
    config = lab.get(f"{guest}/config")
    assert (config["description"], config["tags"]) == ("do not touch", "prod;web")

    lab.by_hand("guest 101 notes")
    lab.by_hand("guest 101 tag")

    assert not {"description", "tags"} & set(lab.get(f"{guest}/config"))


def test_refusal_of_pve_is_reported(lab: Lab, guest: str) -> None:
    lab.must("PUT", f"{guest}/config", protection=1)
    with pytest.raises(ScriptError, match="protection mode enabled"):
        lab.by_hand("guest 101 delete")
    with pytest.raises(ScriptError, match="no storage has a backup of guest 101"):
        lab.by_hand("restore 101")


def test_storage_is_filled_by_hand(lab: Lab) -> None:
    lab.by_hand("storage local-lvm@pve1 fill 95%")
    status = lab.get("/nodes/pve1/storage/local-lvm/status")
    assert 0.94 < status["used"] / status["total"] < 0.96
    other = lab.get("/nodes/pve2/storage/local-lvm/status")
    assert other["used"] / other["total"] < 0.1


def test_revoked_token_is_refused(lab: Lab) -> None:
    lab.by_hand("token root@pam!qlop revoke")
    assert lab.call("GET", "/version").status == 401


@pytest.mark.parametrize(
    "command",
    ["", "dance", "guest", "guest 999 stop", "guest x stop", "node pve9 down", "quorum maybe",
     "storage nosuch fill 5%", "fault nosuch", "lock 101", "clock jump far",
     "restore", "backup 999", "guest 9001 move pve9"],
)  # fmt: skip
def test_invalid_command_is_refused_with_explanation(command: str) -> None:
    with pytest.raises(ScriptError) as caught:
        Lab().by_hand(command)
    assert len(str(caught.value)) > len(command) / 2


def test_fault_can_be_added_and_removed_by_command(lab: Lab) -> None:
    lab.by_hand('fault 5xx route="GET /version" status=503 text="too busy" times=all')
    response = lab.call("GET", "/version")
    assert (response.status, response.reason) == (503, "too busy")
    lab.by_hand("faults clear")
    assert lab.call("GET", "/version").status == 200


@pytest.mark.slow  # a new cluster for each example
@pytest.mark.guide("testing.md#simulated-accidents")
def test_documented_examples_work_when_copied(guide: Guide) -> None:
    while guide.remaining:
        for line in guide.take().splitlines():
            *program, command = shlex.split(line, comments=True)
            lab = Lab()
            lab.do("POST", f"{lab.clone(110)}/status/start")
            lab.by_hand("backup 110")

            assert program == ["qlop", "sim", "do"]
            assert lab.by_hand(command)


def test_every_command_is_in_the_help() -> None:
    words = {line.split()[0] for line in commands.help_text().splitlines() if line[:1].isalpha()}
    assert {"guest", "node", "quorum", "storage", "lock", "fault", "clock", "token"} <= words
