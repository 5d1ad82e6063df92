"""Disks are rolled back only for a check that fails now, and that the change can have broken."""

import pytest

from tests.rules.stops.ward import ASK, CHECKED, add, edit, hold, in_gui, play, runs, times

pytestmark = pytest.mark.slow  # plays stories

WEB = [CHECKED, "rollback: {mode: auto, watch: 5m, disks: true}"]
CHANGE = [edit(100, "web", "2GiB", "4GiB"), (200, "order", "approve web 1h")]
BAD_CHANGE = [*CHANGE, (190, "sim", "guest 10000 app needs memory=2048")]
"""The guest never works with it, so only another cause makes qlop ask."""
STOPS = {
    "shutdown": [
        in_gui(320, "shutdown"),
        (380, "hand", "root@pam POST /nodes/pve1/qemu/10000/status/start"),
    ],
    "pause": [in_gui(320, "suspend"), in_gui(420, "resume")],
    "reboot": [in_gui(320, "reboot")],
    "node": [(320, "sim", "node pve1 down"), (400, "sim", "node pve1 up")],
}


@pytest.mark.parametrize("policy", [[], [ASK]], ids=["undo", "ask"])
@pytest.mark.parametrize("stop", STOPS)
def test_good_change_outlasts_a_stop_during_its_watch(stop, policy):
    played = play([*CHANGE, *STOPS[stop]], until=1300, web=[*WEB, *policy])

    assert "TrialJudged bad" not in played.behaviour
    assert (runs(played), hold(played, "web")) == (True, None)


def test_watch_begins_again_with_the_next_start():
    steps = [
        in_gui(320, "shutdown"),
        in_gui(600, "start"),
        (750, "sim", "guest 10000 app needs memory=2048"),
    ]

    played = play([*CHANGE, *steps], until=1100, web=[*WEB, ASK])

    assert "trial of web: bad" in played.transcript
    assert (times(played, "web", "rollback"), hold(played, "web")) == ([], "approval")


@pytest.mark.parametrize("thawed_after", [0, 1, 15, 40])
def test_guest_that_was_repaired_during_a_short_freeze_keeps_its_data(thawed_after):
    steps = [
        (300, "order", "freeze all 1h"),
        (310, "sim", "guest 10000 app wrong"),
        (380, "sim", "guest 10000 app ok"),
        (380 + thawed_after, "order", "thaw all 1m"),
    ]

    played = play([*CHANGE, *steps], until=700, web=WEB)

    assert (times(played, "web", "rollback"), hold(played, "web")) == ([], "approval")


def test_guest_that_has_switched_itself_off_starts_with_its_data():
    played = play([*CHANGE, (320, "sim", "guest 10000 crash")], until=700, web=WEB)

    assert (times(played, "web", "rollback"), runs(played)) == ([], True)


def test_failure_of_a_dependency_costs_no_data():
    fail = (215, "sim", "guest 10000 app wrong")
    needs = (190, "sim", "guest 10001 app needs memory=2048")

    played = play([*CHANGE, needs, fail], until=600, db=[CHECKED], web=[*WEB, "dependsOn: [db]"])

    assert (times(played, "web", "rollback"), hold(played, "web")) == ([], "approval")


@pytest.mark.parametrize("verb", ["shutdown", "reboot"])
def test_slow_shutdown_is_no_verdict(verb):
    slow = [
        (300, "sim", "guest 10000 slow-shutdown 900"),
        in_gui(320, verb),
        (325, "sim", "guest 10000 hang-app"),
    ]

    played = play([*CHANGE, *slow], until=1800, web=WEB)

    assert "TrialJudged bad" not in played.behaviour
    assert (runs(played), hold(played, "web")) == (True, None)


OTHER_CAUSES = {
    "none": [],
    "failed start": [
        (215, "sim", "fault task-fails task=qmstart seconds=0.3 times=1"),
        in_gui(220, "stop"),
        in_gui(300, "start"),
    ],
    "edit": [(220, "hand", "PUT /nodes/pve1/qemu/10000/config cpulimit=0.01")],
    "neighbour": [(215, "sim", "guest 10001 app wrong")],
    "suspension": [(215, "order", "suspend web 1m")],
}


@pytest.mark.parametrize("cause", OTHER_CAUSES)
def test_failure_with_another_visible_cause_costs_no_data(cause):
    played = play(
        [*BAD_CHANGE, *OTHER_CAUSES[cause]],
        until=700,
        web=[*WEB, ASK],
        wiki=[CHECKED.replace("startPeriod", "interval: 30s, startPeriod")],
    )

    assert len(times(played, "web", "rollback")) == (cause == "none")
    assert (hold(played, "web") == "approval") == (cause != "none")


def test_backup_does_not_prolong_the_watch():
    backup = (450, "hand", "POST /nodes/pve1/vzdump vmid=10000 storage=nas")

    assert hold(play([*CHANGE, backup], until=560, web=WEB), "web") is None


def test_change_is_not_judged_while_its_guest_should_be_off():
    off = [add(320, "web", "power: stopped"), (330, "order", "approve web 1h")]

    played = play([*CHANGE, *off], until=900, web=WEB)

    assert not runs(played)
    assert "TrialJudged" not in played.behaviour
    assert times(played, "web", "delete-snapshot") == []


@pytest.mark.parametrize("order", ["suspend web 1m", "freeze all 1m"])
def test_failure_that_began_while_people_worked_on_the_guest_costs_no_data(order):
    steps = [(300, "order", order), (350, "sim", "guest 10000 app wrong")]

    played = play([*CHANGE, *steps], until=700, web=WEB)

    assert (times(played, "web", "rollback"), hold(played, "web")) == ([], "approval")


CONTAINER = """apiVersion: qlop/v1
kind: Service
metadata: {name: files}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: local-lvm, size: 1GiB}
  memory: 512MiB
  dns: {servers: [10.0.20.2]}
  networks: [{bridge: vmbr0, address: 10.0.20.30/24}]
  placement: {preferred: [pve1]}
""" + "".join(f"  {line}\n" for line in WEB)


@pytest.mark.parametrize(("edits", "rollbacks"), [([], 1), (["swap=0"], 0)])
def test_container_keeps_its_data_after_an_edit_that_no_log_shows(edits, rollbacks):
    steps = [
        (20, "write", {"files.yaml": CONTAINER}),
        edit(150, "files", "20.2]", "20.3]"),
        (200, "order", "approve files 1h"),
        *((212, "hand", f"PUT /nodes/pve1/lxc/10001/config {one}") for one in edits),
        (190, "sim", "guest 10001 app needs nameserver=10.0.20.2"),
    ]

    played = play(steps, until=600, db=[])

    assert len(times(played, "files", "rollback")) == rollbacks


def test_suspension_right_after_the_verdict_costs_no_data():
    steps = [(350, "sim", "guest 10000 app wrong"), (375, "order", "suspend web 1m")]

    played = play([*CHANGE, *steps], until=700, web=WEB, wiki=[CHECKED])

    assert (times(played, "web", "rollback"), hold(played, "web")) == ([], "approval")


@pytest.mark.parametrize(("edits", "rollbacks"), [([], 1), (["enable=1"], 0)])
def test_edit_of_the_firewall_of_a_guest_costs_no_data(edits, rollbacks):
    steps = [
        (20, "write", {"files.yaml": CONTAINER.replace("vmbr0,", "vmbr0, firewall: true,")}),
        edit(150, "files", "20.2]", "20.3]"),
        (200, "order", "approve files 1h"),
        *((212, "hand", f"PUT /nodes/pve1/lxc/10001/firewall/options {one}") for one in edits),
        (190, "sim", "guest 10001 app needs nameserver=10.0.20.2"),
    ]

    assert len(times(play(steps, until=600, db=[]), "files", "rollback")) == rollbacks
