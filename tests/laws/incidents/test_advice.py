"""No guest runs twice after a person has followed the messages."""

import re

import pytest

from qlop.reporting.problems.find import problems_of
from tests.inherited.full_setup import paired
from tests.inherited.site import adopted, watched
from tests.laws.incidents import advice
from tests.laws.incidents.stage import CONTAINER, VM

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.


@pytest.mark.parametrize(
    ("play", "daemon", "name"),
    [
        (advice.copy_is_powered_off, adopted, VM),
        (advice.copy_is_powered_off, watched, CONTAINER),
        (advice.unique_copy_is_powered_off, adopted, VM),
        (advice.copy_is_off_over_a_restart, watched, VM),
        (advice.both_crash, watched, VM),
        (advice.crashed_guest_is_restored, watched, VM),
        (advice.paused_guest_is_restored, watched, VM),
        (advice.clone_is_off_over_a_restart, watched, VM),
        (advice.clone_is_off_over_a_restart, adopted, VM),
        (advice.original_is_turned_off_beside_its_clone, adopted, VM),
        (advice.original_is_turned_off_while_its_clone_boots, adopted, VM),
        (advice.original_of_a_clone_is_turned_off_in_a_gap, adopted, VM),
        (advice.stopped_guest_is_restored, adopted, VM),
        (advice.suspended_guest_crashes_and_is_restored, adopted, VM),
        (advice.frozen_guest_crashes_and_is_restored, adopted, VM),
        (advice.suspended_guest_is_stopped_and_restored, adopted, VM),
        (advice.guest_without_its_mark_has_a_clone, adopted, VM),
    ],
)
def test_no_advised_start_lets_a_guest_run_twice(tmp_path, play: advice.Play, daemon, name):
    with daemon(tmp_path, name) as site:
        play(site, site.guest(name))

        followed = advice.follow_starts(site)

        assert not advice.running_twice(site), (followed, site.messages)
        assert advice.WARNING in " ".join(advice.status_items(site))
        is_intended = play is advice.suspended_guest_is_stopped_and_restored
        assert is_intended or site.told(advice.WARNING), site.messages


def test_standby_knows_the_address_of_a_clone_that_is_off(tmp_path):
    with adopted(tmp_path, VM) as site, paired(site) as pair:
        advice.start_clone(site, site.guest(VM))
        site.do(f"guest {advice.COPY} crash", wait_s=300)

        pair.take_over(is_sudden=True)
        site.sleep_through(540)

        (remedy,) = (
            problem.remedy for problem in problems_of(site.view().status) if problem.outage
        )
        assert remedy.startswith(advice.WARNING)


def test_undo_shows_the_risk_before_it_asks(tmp_path):
    with adopted(tmp_path, VM) as site:
        advice.stopped_guest_is_restored(site, site.guest(VM))

        shown = site.type(f"qlop undo {VM}", "n")

        assert advice.WARNING in " ".join(shown.split())


@pytest.mark.parametrize("is_revoked", [True, False])
def test_end_of_a_suspension_starts_no_guest_beside_its_restored_copy(tmp_path, is_revoked):
    with adopted(tmp_path, VM) as site:
        original = site.guest(VM)
        advice.suspended_guest_crashes_and_is_restored(site, original, span="15m")

        if is_revoked:
            site.type(f"qlop revoke {VM}")
        site.sleep_through(600)

        assert not advice.running_twice(site)
        (item,) = (item for item in advice.status_items(site) if advice.WARNING in item)
        (way_to_stop,) = re.findall(r"`(qm set .*?)`", item)
        site.as_root(way_to_stop.replace(" && ", "\n"), original.node, wait_s=200)
        assert original.is_running


def test_accepted_clone_does_not_keep_a_crashed_guest_down(tmp_path):
    with adopted(tmp_path, VM) as site:
        original = site.guest(VM)
        advice.start_clone(site, original)
        site.type(f"qlop accept {VM} twin -r intended")

        site.do(f"guest {original.vmid} crash", wait_s=200)

        assert original.is_running


def test_guest_starts_when_its_twin_has_another_address(tmp_path):
    with adopted(tmp_path, VM) as site:
        original = site.guest(VM)
        advice.original_is_turned_off_beside_its_clone(site, original)
        assert not original.is_running

        site.guest("test").run.addresses = {"eth0": "10.10.20.204/24"}
        site.sleep_through(240)

        assert original.is_running


def test_choice_for_the_copy_leaves_only_the_copy_running(tmp_path):
    with adopted(tmp_path, VM) as site:
        original = site.guest(VM)
        advice.copy_is_powered_off(site, original)
        (warning,) = (line for line in site.messages[-1].splitlines() if advice.WARNING in line)

        release, stop, start = re.findall("`(.*?)`", warning)
        site.type(release, "y")
        for line in (*stop.split(" && "), start):
            site.as_root(line, original.node, wait_s=60)
        site.sleep_through(180)

        assert not original.is_running
        assert site.cluster.world.guests[advice.COPY].is_running


def test_start_without_a_risk_is_still_advised(tmp_path):
    with watched(tmp_path, VM, CONTAINER) as site:
        for name in (VM, CONTAINER):
            site.do(f"guest {site.guest(name).vmid} crash")
        site.sleep_through(240)

        assert len(advice.follow_starts(site)) == 2
        assert all(site.guest(name).is_running for name in (VM, CONTAINER))


def test_start_through_qlop_without_a_risk_is_still_advised(tmp_path):
    with adopted(tmp_path, VM, CONTAINER) as site:
        site.type(f"qlop suspend {CONTAINER} --for 4h")
        site.do(f"guest {site.guest(CONTAINER).vmid} crash")
        site.in_gui(VM, "POST", "/status/shutdown")
        site.sleep_through(1200)

        assert len(advice.follow_starts(site)) == 2
        assert all(site.guest(name).is_running for name in (VM, CONTAINER))


@pytest.mark.parametrize("loss", ["", "crash", "delete"])
def test_restored_guest_waits_for_the_twin_of_its_original(tmp_path, loss):
    with adopted(tmp_path, VM) as site:
        original = site.guest(VM)
        advice.start_clone(site, original)
        if loss:
            site.do(f"guest {original.vmid} {loss}", wait_s=120)
        if loss == "delete":
            site.type(f"qlop not-ours {advice.COPY}", "y")

        shown = site.type(f"qlop restore {VM} --yes" + ("" if loss == "delete" else " --swap"))
        site.sleep_through(120)

        guests = site.cluster.world.guests.values()
        running = {guest.vmid for guest in guests if guest.is_running}
        assert running == ({advice.COPY} if loss else {advice.COPY, original.vmid})
        (way_to_stop,) = re.findall(r"`(qm set .*?)`", " ".join(shown.split()))
        site.as_root(way_to_stop.replace(" && ", "\n"), original.node, wait_s=200)
        assert [guest.config["name"] for guest in guests if guest.is_running] == [VM]
        assert loss == "delete" or not original.is_running
