"""Changes that people make in PVE, seen through the real commands. qlop is stopped between them."""

import json
import re

import pytest

from qlop.adapters.journal import record_json
from qlop.model.history.records import GuestsSeen
from qlop.reporting.audit_trail.writer import Trail
from tests.laws.recovery.clinic import Clinic, vm

pytestmark = pytest.mark.slow  # runs commands on a simulated cluster

ASK = "changes: {byHand: ask},"
KEYS = "tags: [a], description: hello, cpu: {cores: 1},"
PERSON = "root@pam!qlop"
CONTAINER = """
---
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: local-lvm, size: 1GiB}
  memory: 512MiB
  changes: {byHand: ask}
"""


@pytest.fixture
def site(tmp_path) -> Clinic:
    return Clinic(tmp_path, vm(more=ASK + KEYS))


@pytest.fixture
def undoing(tmp_path) -> Clinic:
    return Clinic(tmp_path, vm(more=KEYS))


def guest(site: Clinic):
    return site.world.guests[10000]


def press(site: Clinic, button: str) -> None:
    site.call("POST", f"/nodes/{guest(site).node}/qemu/10000/status/{button}")


def events(site: Clinic) -> list[dict]:
    found = json.loads(
        re.sub(r"\x1b\[[\d;]*m", "", site.machine.run(["history", "--json"]).output)
    )
    return [one for one in found if "by-hand" in one.get("notice", "")]


def test_memory_and_disk_are_named_and_the_memory_stays_until_one_approval_undoes_it(site):
    site.configure(10000, memory="2048", scsi2="local-lvm:50")
    press(site, "reboot")

    status = site.qlop("status")

    assert f"by {PERSON}: memory 1GiB -> 2GiB; new disk scsi2, 50GiB" in status
    assert "Keep it: `qlop keep db`. Undo it: `qlop undo db` (needs a reboot)." in status
    site.qlop("apply", 3)
    assert (guest(site).config["memory"], guest(site).pending) == ("2048", {})
    site.follow(status, "undo db", "")
    site.qlop("apply")
    assert (guest(site).config["memory"], guest(site).pending) == ("1024", {})
    assert "scsi2" in guest(site).config
    assert f"changed in PVE by {PERSON}, and undone" in site.qlop("status")


def test_pending_value_stays_and_causes_no_reboot(site):
    site.edit(ASK, "changes: {byHand: ask, impact: {reboot: do}},")
    site.configure(10000, memory="2048")
    starts = site.starts()

    assert "Undo it: `qlop undo db`." in site.qlop("apply", 3)
    assert guest(site).pending == {"memory": "2048"}
    site.qlop("approve db")
    site.qlop("apply")
    assert (guest(site).pending, site.starts()) == ({}, starts)


def test_question_ends_when_the_manifest_has_the_value(site):
    site.configure(10000, tags="qlop;a;b")
    site.qlop("apply", 3)

    site.edit("tags: [a]", "tags: [a, b]")

    site.qlop("apply")
    assert [one["notice"] for one in events(site)] == ["changed-by-hand", "changed-by-hand-kept"]


def test_question_ends_when_the_person_takes_the_change_back(site):
    site.configure(10000, tags="qlop;a;b")
    site.qlop("apply", 3)

    site.configure(10000, tags="qlop;a")

    site.qlop("apply")
    assert events(site)[-1]["notice"] == "changed-by-hand-withdrawn"


def test_commit_to_another_key_goes_on(site):
    site.configure(10000, tags="qlop;a;b")
    site.edit("description: hello", "description: other")

    site.qlop("apply", 3)

    assert guest(site).config["description"].startswith("other")
    assert "b" in guest(site).config["tags"].split(";")


def test_commit_to_the_same_key_waits_and_all_three_values_are_shown(site):
    site.configure(10000, tags="qlop;b")
    site.edit("tags: [a]", "tags: [c]")

    assert "tags [a] -> [b] (the manifest says [c])" in site.qlop("apply", 3)
    site.qlop("approve db")
    site.qlop("apply")
    assert sorted(guest(site).config["tags"].split(";")) == ["c", "qlop"]


def test_approval_does_not_cover_a_later_change(site):
    site.configure(10000, tags="qlop;b")
    site.qlop("apply", 3)
    site.qlop("approve db")
    site.configure(10000, tags="qlop;c")

    assert "tags [a] -> [c]" in site.qlop("apply", 3)


def test_emergency_undoes_nothing(site):
    site.configure(10000, tags="qlop;b")
    site.qlop("approve db --emergency --for 1h -r fire")

    assert "tags [a] -> [b]" in site.qlop("apply", 3)


def test_refusal_keeps_the_change_and_can_be_revoked(site):
    site.configure(10000, tags="qlop;b")
    site.qlop("approve db --refuse")

    refused = site.qlop("apply", 3)

    assert "has refused to undo a change" in refused
    site.follow(refused, "revoke", "")
    assert "Undo it: `qlop undo db`" in site.qlop("apply", 3)


def test_difference_asks_after_the_journal_was_lost(site):
    site.configure(10000, tags="qlop;b")
    site.lose_journal()

    assert "the journal does not say why (manifest -> PVE): tags [a] -> [b]" in site.qlop(
        "apply", 3
    )
    site.qlop("approve db")
    site.qlop("apply")
    assert "b" not in guest(site).config["tags"].split(";")


def test_replacement_waits_for_the_choice(site):
    site.configure(10000, tags="qlop;b")
    site.edit("type: vm,", "type: vm, machine: q35,")

    assert "The replacement waits" in site.qlop("apply", 3)
    site.qlop("approve db")
    assert "The replacement waits" not in site.qlop("apply", 3)
    assert "b" not in guest(site).config["tags"].split(";")


def test_shutdown_stays_is_no_outage_and_has_a_way_on(site):
    press(site, "shutdown")

    site.qlop("apply", 3)

    status = site.qlop("status")
    assert not guest(site).is_running
    assert f"by {PERSON}: power running -> stopped" in status
    assert "DOWN" not in status
    site.follow(status, "undo db", "")
    site.qlop("apply")
    assert guest(site).is_running


def test_shutdown_is_found_when_the_list_of_the_cluster_has_lost_it(site):
    press(site, "shutdown")
    for vmid in range(900, 930):
        site.call("POST", f"/nodes/{guest(site).node}/qemu", vmid=str(vmid))

    assert "power running -> stopped" in site.qlop("apply", 3)


def test_crashed_guest_starts_also_after_an_earlier_shutdown_by_hand(site):
    press(site, "shutdown")
    press(site, "start")
    site.do("guest 10000 crash")

    site.qlop("apply")

    assert guest(site).is_running
    assert events(site) == []


def test_commit_starts_a_guest_whose_shutdown_was_kept(site):
    press(site, "shutdown")
    site.edit("type: vm,", "type: vm, power: stopped,")
    site.qlop("apply")

    site.edit("power: stopped,", "")

    site.qlop("apply")
    assert guest(site).is_running


def test_guest_starts_after_a_reboot_of_its_node(site):
    site.call("POST", f"/nodes/{guest(site).node}/status", command="reboot")
    site.wait(600)

    site.qlop("apply")

    assert guest(site).is_running


def test_change_of_a_container_names_no_user(tmp_path):
    site = Clinic(tmp_path, CONTAINER)
    site.call("PUT", f"/nodes/{guest(site).node}/lxc/10000/config", memory="1024")

    held = site.qlop("apply", 3)

    assert re.search(r"db was changed in PVE before [^,]*: memory 512MiB -> 1GiB", held)


def test_without_the_key_the_change_is_undone_and_the_history_has_both_values(undoing):
    notes = "call Budi first\n" + guest(undoing).config["description"]
    undoing.configure(10000, memory="2048", description=notes)

    undoing.qlop("apply")

    made, undone = events(undoing)
    assert undone["notice"] == "changed-by-hand-undone"
    assert [(one["key"], one["before"], one["after"], one["by"]) for one in made["changes"]] == [
        ("description", "hello", "call Budi first\nhello", PERSON),
        ("memory", "1024", "2048", PERSON),
    ]
    assert "+call Budi first" in undoing.qlop("history db")
    status = undoing.qlop("status --all")
    assert (
        "(description changed; memory 1GiB -> 2GiB) `qlop history db` To bring it back" in status
    )
    undoing.wait(4 * 86400)
    assert "undone" not in undoing.qlop("status")


def test_audit_trail_has_the_values_and_the_user_but_not_the_notes(undoing, monkeypatch):
    written = []
    monkeypatch.setattr(Trail, "write", lambda _, event, facts: written.append((event, facts)))
    notes = "call Budi first\n" + guest(undoing).config["description"]
    undoing.configure(10000, memory="2048", description=notes)

    undoing.qlop("apply")

    made, undone = (one for one in written if "by-hand" in one[0])
    assert (made[0], undone[0]) == ("changed-by-hand", "changed-by-hand-undone")
    assert [(one["before"], one["after"], one["by"]) for one in made[1]["changes"]] == [
        (None, None, PERSON),
        ("1024", "2048", PERSON),
    ]


def test_question_and_history_follow_a_rename(site):
    site.configure(10000, tags="qlop;b")
    site.qlop("apply", 3)
    site.edit("{name: db}", "{name: lis}")
    site.qlop("apply", 3)
    site.qlop("rename db lis", None)

    assert "tags [a] -> [b]. remedy: Keep it: `qlop keep lis`" in site.qlop("apply", 3)
    assert "lis was changed in PVE" in site.qlop("history lis")


def test_question_outlasts_a_manifest_that_was_missing(site):
    site.configure(10000, tags="qlop;b")
    site.edit("{name: db}", "{name: lis}")
    site.qlop("apply", 3)

    site.edit("{name: lis}", "{name: db}")

    assert "tags [a] -> [b]" in site.qlop("apply", 3)


def test_two_users_of_one_option_are_not_named(site):
    site.configure(10000, tags="qlop;b")
    site.do(f"root {guest(site).node} qm set 10000 --tags 'qlop;c'")

    assert "db was changed in PVE before" in site.qlop("apply", 3)


def test_new_disk_is_shown_while_a_commit_waits_for_its_approval(undoing):
    undoing.edit("cores: 1", "cores: 2")
    undoing.configure(10000, scsi2="local-lvm:50")

    assert "new disk scsi2, 50GiB. Keep it: `qlop keep db`" in undoing.qlop("status")


def test_password_in_the_notes_is_not_recorded(undoing):
    notes = "password: hunter2\n" + guest(undoing).config["description"]
    undoing.configure(10000, description=notes)

    undoing.qlop("apply")

    assert "description changed (the values may be secret)" in undoing.qlop("history db")
    assert not any(b"hunter2" in content for content in undoing.journal().values())


def test_record_of_an_older_journal_opens():
    old = '{"format":3,"record":"guests-seen","at":"2026-03-02T08:00:00Z","gone":[100]}'

    record = record_json.decode(old)

    assert record == GuestsSeen(at=record.at, gone=(100,))


def test_start_soon_after_an_undone_stop_is_no_second_stop(undoing):
    press(undoing, "stop")
    undoing.qlop("apply")
    assert guest(undoing).is_running
    undoing.edit(KEYS, KEYS + "power: stopped,")
    undoing.qlop("approve db")
    undoing.qlop("apply")
    assert not guest(undoing).is_running

    press(undoing, "start")
    said = undoing.qlop("plan", None)

    assert "1 guest to change" in said
    assert "qlop undid a stop" not in said
