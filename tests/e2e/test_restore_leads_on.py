"""In each state of a guest, ``qlop restore NAME`` restores it, or names a command that leads there."""

import json
import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from qlop.model.guest.guest import GuestKind
from tests.e2e import served
from tests.e2e.served import Site
from tests.laws.recovery.clinic import Clinic

pytestmark = pytest.mark.slow  # restores guests

APP = served.service(
    "app",
    GuestKind.CONTAINER,
    power="running",
    placement="{preferred: [pve3]}",
    networks="[{bridge: vmbr0, address: 10.0.0.7/24}]",
)
NOT_DONE = (1, 3)


@pytest.fixture
def clinic(tmp_path: Path) -> Clinic:
    """A site in virtual time with the running container ``app``, and a backup from two days ago."""
    found = Clinic(tmp_path, APP)
    found.do("backup 10000 nas age=2")
    return found


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """The same over HTTPS, where commands have a log and two streams of output."""
    with served.serve_site(tmp_path, served.spec(), speed=30) as found:
        found.declare(APP)
        assert found.qlop("apply").returncode == 0
        found.do("backup 10000 nas age=2")
        yield found


def delete(clinic: Clinic) -> None:
    clinic.do("guest 10000 delete")
    assert clinic.guests() == []


def lose_journal(clinic: Clinic) -> None:
    clinic.lose_journal()


def kill_node(clinic: Clinic) -> None:
    clinic.do("node pve3 down")
    assert "`qlop restore --node pve3`" in clinic.qlop("status", None)


def wipe_notes(clinic: Clinic) -> None:
    clinic.world.guests[10000].config["description"] = "hello"


def rename(clinic: Clinic) -> None:
    clinic.qlop("apply", None)
    clinic.edit("name: app", "name: portal")


def allow_recreation(clinic: Clinic) -> None:
    clinic.edit("  power:", "  whenMissing: recreate\n  power:")


def suspend(clinic: Clinic) -> None:
    clinic.qlop("suspend app --for 1h")


@dataclass(frozen=True)
class Case:
    """What has happened, and the commands that qlop names until the backup is in use."""

    accidents: tuple[Callable[[Clinic], None], ...]
    commands: tuple[str, ...] = ()
    name: str = "app"


CASES = {
    "exists": Case((), ("restore app --swap",)),
    "deleted, not noticed yet": Case((delete,)),
    "deleted, new journal": Case((delete, lose_journal)),
    "deleted, would be recreated, new journal": Case((allow_recreation, delete, lose_journal)),
    "deleted and suspended": Case((allow_recreation, suspend, delete), ("revoke",)),
    "deleted and renamed": Case((delete, rename), ("rename app portal",), "portal"),
    "notes wiped": Case((wipe_notes,), ("claim app 10000", "restore app --swap")),
    "dead node": Case((kill_node,), ("restore --node pve3",)),
    "dead node, new journal": Case((kill_node, lose_journal), ("restore --node pve3",)),
}


@pytest.mark.parametrize("case", CASES.values(), ids=list(CASES))
def test_printed_commands_lead_to_the_restored_guest(clinic: Clinic, case: Case) -> None:
    for accident in case.accidents:
        accident(clinic)
    command = f"restore {case.name} --wait"

    for expected in case.commands:
        named = re.findall(r"`qlop ([^`]+)`", refusal := clinic.qlop(command, NOT_DONE))
        assert named[0].startswith(expected), refusal
        if "--swap" in named[0]:
            command = f"{named[0]} --yes --wait"
        else:
            _follow(clinic, named[0])

    assert f"done: {case.name} is guest" in clinic.qlop(command)
    assert [one.type for one in clinic.world.tasks.values()].count("vzrestore") == 1
    assert sum(one.is_running for one in clinic.guests()) == 1


def _follow(clinic: Clinic, command: str) -> None:
    """Run a printed command, and do what it asks of a person."""
    if "--node" in command:
        assert "pvecm delnode pve3" in clinic.qlop(command, NOT_DONE)
        clinic.do("node pve3 forget")
    else:
        clinic.qlop(command)


def test_restore_without_a_quorum_names_the_command_with_the_remedy(clinic: Clinic) -> None:
    clinic.do("node pve2 down", "node pve3 down")

    assert "`qlop status`" in clinic.qlop("restore app", NOT_DONE)
    assert "pvecm status" in clinic.qlop("status", (0, *NOT_DONE))


def test_finished_claim_stays_finished_when_its_guest_is_deleted(clinic: Clinic) -> None:
    wipe_notes(clinic)
    clinic.qlop("claim app 10000")

    delete(clinic)

    output = clinic.qlop("status --json", None)
    status, _ = json.JSONDecoder().raw_decode(output, output.index("{"))
    assert status["orders"] == []


@pytest.mark.real
def test_swap_to_yesterday_uses_the_shown_backup_and_asks_only_for_a_new_one(site: Site) -> None:
    site.do("backup 10000 nas age=-1")  # Never of yesterday, whatever the hour is.
    older = min(one.volid for one in site.cluster.world.volumes.values() if "vzdump" in one.volid)
    refused = site.qlop("restore", "app", "--at", "yesterday")
    [command, for_a_file] = re.findall(r"`qlop ([^`]+)`", refused.stderr)
    assert for_a_file == command.replace("--swap", "--file PATH")

    swapped = site.qlop(*shlex.split(command), "--yes", "--wait")

    assert (swapped.returncode, "done: app is guest" in swapped.stdout) == (0, True), swapped
    assert [one for one in site.cluster.changes if older in one.params]
    shown = " ".join(site.qlop("status", "--all").stdout.split())
    status = json.loads(site.qlop("status", "--json").stdout)
    assert "NEEDS YOU (1)" in shown, shown
    assert "have not followed it to VMID 10001: it has no backup yet" in shown
    assert "kept The guest was replaced by guest 10001" in shown
    assert (status["ready"], status["wanted"], len(status["guests"])) == (1, 1, 2)


@pytest.mark.real
def test_failed_action_is_not_shown_as_a_line_of_the_log(site: Site) -> None:
    site.delete(10000)
    site.do("fault task-spoiled task=vzrestore text='unexpected status'")

    result = site.qlop("restore", "app", "--wait")

    assert result.returncode == 1, result
    assert "The restore of app has failed" in result.stdout
    assert "action finished" not in result.stderr
