"""A snapshot goes at the end that a person or a script has typed, unless a check fails."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_reported_checks import apps
from tests.inherited.test_timed_snapshots import APP, CHECK, QUESTION, shown, take

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

SSH = "health: [{tcp: {port: 22}}]"
PAST_PATIENCE_S = 480


def in_script(site, line, *, fails=False):
    output = site.type(line, fails=fails, terminal=False)
    assert site.exit_code == (1 if fails else 0), output
    return " ".join(output.split())


@pytest.mark.parametrize("health", [SSH, "health: [{agent: true}]"], ids=["ssh", "agent"])
def test_nightly_snapshots_leave_nothing_that_stops_a_drain(tmp_path, health):
    with adopted(tmp_path, APP) as site:
        site.add(APP, health)
        for _ in range(3):
            in_script(site, f"qlop snapshot {APP} --for 2m")
            site.sleep_through(180)
            assert not site.guest(APP).snapshots

        in_script(site, f"qlop snapshot {APP} --for 2m")
        in_script(site, f"qlop snapshot {APP} --delete")
        in_script(site, "qlop maintain pve2 --dry-run")
        in_script(site, "qlop drain pve2 --yes")

        assert site.guest(APP).node != "pve2"
        assert not site.told(QUESTION)


def test_order_keeps_its_rule_through_an_extension_and_a_restart(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, CHECK)
        by_person = take(site, "--for 5m --at-end ask")
        take(site)
        in_script(site, f"qlop snapshot {APP} --for 5m --at-end ask")
        asking = [*site.guest(APP).snapshots][-1]
        in_script(site, f"qlop snapshot {APP} --for 5m")
        for name in [*site.guest(APP).snapshots]:
            in_script(site, f"qlop snapshot {APP} {name} --extend 1m")
        site.stop_daemon()
        site.start_daemon()

        site.sleep_through(PAST_PATIENCE_S)

        assert {*site.guest(APP).snapshots} == {by_person, asking}


@pytest.mark.parametrize("is_person", [True, False])
@pytest.mark.parametrize(
    ("name", "health"),
    [(APP, "[]"), ("dns", "[]"), (APP, "[{tcp: {port: 22}, reportOnly: true}]")],
    ids=["vm-without-checks", "container-without-checks", "reporting-ssh"],
)
def test_typed_end_deletes_the_snapshot_if_no_check_fails(tmp_path, name, health, is_person):
    with adopted(tmp_path, name) as site:
        site.add(name, f"health: {health}")
        site.type(f"qlop snapshot {name} --for 2m", terminal=is_person)
        assert site.guest(name).snapshots

        site.sleep_through(PAST_PATIENCE_S)

        assert not site.guest(name).snapshots
        assert not site.told(QUESTION)


def test_guest_without_checks_keeps_its_snapshot_if_it_was_off_at_the_end(tmp_path):
    with adopted(tmp_path, "dns") as site:
        site.type("qlop snapshot dns --for 2m")
        site.in_gui("dns", "POST", "/status/shutdown")
        site.sleep_through(PAST_PATIENCE_S + 120)
        assert site.told(QUESTION)

        site.in_gui("dns", "POST", "/status/start")
        site.sleep_through(PAST_PATIENCE_S)

        assert site.guest("dns").is_running
        assert len(site.guest("dns").snapshots) == 1


FAILING = {
    "reporting-check-fails": (
        "[{agent: true}, {http: {port: 8080}, reportOnly: true}]",
        "guest 104 crash-app",
    ),
    "hangs-without-checks": ("[]", "guest 104 hang"),
}


@pytest.mark.parametrize(("health", "accident"), FAILING.values(), ids=FAILING)
def test_snapshot_of_a_script_stays_if_the_guest_does_not_work(tmp_path, health, accident):
    with adopted(tmp_path, spec=apps(APP)) as site:
        site.add(APP, f"health: {health}")
        in_script(site, f"qlop snapshot {APP} --for 2m")
        site.do(accident)

        site.sleep_through(PAST_PATIENCE_S)

        assert len(site.guest(APP).snapshots) == 1
        assert len(site.told(QUESTION)) == 1


@pytest.mark.parametrize("has_window", [False, True])
def test_deletion_that_pauses_waits_for_a_window_or_asks(tmp_path, has_window):
    with adopted(tmp_path, "files") as site:
        site.add("files", SSH if has_window else CHECK)
        if has_window:
            window = "{name: quiet, days: [mon], start: '01:15', end: '02:00'}"
            site.add("cluster", f"policy: {{windows: [{window}]}}")

        in_script(site, "qlop snapshot files --for 2m --no-wait")
        site.sleep_through(420)

        assert site.guest("files").snapshots
        site.sleep_through(480)
        assert bool(site.guest("files").snapshots) is not has_window
        assert bool(site.told(QUESTION)) is not has_window


def test_one_command_deletes_the_snapshots_that_have_piled_up(tmp_path):
    line = f"qlop snapshot {APP} --delete-ended"
    with adopted(tmp_path, APP) as site:
        site.in_gui(APP, "POST", "/snapshot", snapname="by-hand")
        for _ in range(5):
            take(site, "--for 1m --at-end ask")
        needed = take(site, "--for 1d")
        site.wait(60)
        assert line in in_script(site, f"qlop snapshot {APP} --delete", fails=True)
        assert "--yes" in in_script(site, line, fails=True)
        assert "Nothing was deleted" in shown(site, line, fails=True)
        assert len(site.guest(APP).snapshots) == 7

        site.type(line, APP)

        assert (site.exit_code, {*site.guest(APP).snapshots}) == (0, {"by-hand", needed})
        assert in_script(site, f"{line} --yes --json").endswith("[]")
