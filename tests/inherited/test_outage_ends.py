"""An outage leads its message. Its end is told, with its true length and its true loss."""

import re

import pytest

from tests.inherited.site import adopted, watched
from tests.inherited.test_alarm_advice import DECIDES, REPORTS
from tests.inherited.test_failback import failback, flat, lose_node
from tests.inherited.test_reported_checks import apps

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def length_s(site, text):
    """Return the first length in the only message with a text."""
    (message,) = site.told(text)
    minutes, seconds = re.search(r"(?:after|about) (?=\d)(?:(\d+)m)?(?:(\d+)s)?", message).groups()
    return 60 * int(minutes or 0) + int(seconds or 0)


@pytest.mark.parametrize(
    ("check", "error_s"), [(REPORTS, 30), (DECIDES, 10)], ids=["reports", "decides"]
)
def test_failed_check_has_its_true_length(tmp_path, check, error_s):
    with adopted(tmp_path, spec=apps("erp-app")) as site:
        site.add("erp-app", f"health: [{check}]")
        site.wait(107)

        site.do("guest 104 crash-app 22", wait_s=180)
        site.do("guest 104 recover", wait_s=180)

        assert length_s(site, "Resolved") == pytest.approx(180, abs=error_s)


def test_crash_of_seconds_has_its_true_length(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        crashed_at = site.cluster.now
        site.do("guest 121 crash", wait_s=200)

        down_s = site.tasks("wiki")[-1].end_at - crashed_at
        assert length_s(site, "crashed") == pytest.approx(down_s, abs=10)


def test_crash_ends_with_its_start_also_if_qlop_was_off(tmp_path):
    with watched(tmp_path, "wiki") as site:
        site.do("guest 121 crash", wait_s=300)
        site.stop_daemon()
        site.in_gui("wiki", "POST", "/status/start")
        site.sleep_through(600)
        site.start_daemon()
        site.wait(200)

        assert length_s(site, "Resolved: Guest wiki") == pytest.approx(300, abs=25)


@pytest.mark.parametrize(
    ("accident", "repair", "error_s"),
    [("guest 106 hang", "guest 106 recover", 75), ("node pve2 down", "node pve2 up", 30)],
    ids=["hang", "node"],
)
def test_hang_and_dead_node_have_their_true_length(tmp_path, accident, repair, error_s):
    with adopted(tmp_path, "lis") as site:
        site.wait(100)
        site.do(accident, wait_s=600)
        site.do(repair, wait_s=300)

        assert length_s(site, "Resolved") == pytest.approx(600, abs=error_s)


@pytest.mark.parametrize("is_suspended", [False, True])
def test_outage_is_resolved_after_a_rollback_in_the_gui(tmp_path, is_suspended):
    with adopted(tmp_path, spec=apps("erp-app")) as site:
        site.add("erp-app", f"health: [{REPORTS}]")
        site.in_gui("erp-app", "POST", "/snapshot", snapname="vendor")
        site.wait(400)
        site.do("guest 104 crash-app 22", wait_s=240)
        if is_suspended:
            site.type("qlop suspend erp-app --for 2h -r vendor")

        site.in_gui("erp-app", "POST", "/snapshot/vendor/rollback")
        site.wait(100)
        assert not site.guest("erp-app").is_running
        assert not site.told("Resolved")
        site.in_gui("erp-app", "POST", "/status/start")
        site.wait(200)

        (end,) = site.told("Resolved: Guest erp-app is unhealthy")
        assert "budi@pve rolled it back" in end


def test_check_that_fails_again_after_a_stop_and_a_start_is_told_again(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", "health: [{http: {port: 80}}]")
        site.wait(100)
        site.do("guest 104 app down", wait_s=180)
        assert site.told("is unhealthy")
        site.type("qlop suspend erp-app --for 2h -r vendor")
        site.in_gui("erp-app", "POST", "/status/stop")
        site.wait(200)
        site.forget_messages()

        site.in_gui("erp-app", "POST", "/status/start")
        site.wait(240)

        assert site.titles("Guest erp-app is unhealthy")
        assert not site.told("Resolved")


def test_return_to_the_own_disks_reports_no_loss(tmp_path):
    with adopted(tmp_path, "print", "erp-app") as site:
        disk = site.guest("print").config["rootfs"]
        lose_node(site)
        assert not site.guest("print").is_running
        site.do("node pve2 up", wait_s=90)
        site.forget_messages()

        failback(site, "keep")
        site.wait(400)

        guest = site.guest("print")
        assert (guest.node, guest.is_running, guest.config["rootfs"]) == ("pve2", True, disk)
        (end,) = site.told("Resolved: Guest print")
        assert "has seen no restore or rollback" in end
        assert not re.search("replica|taken its place|is lost", end)


@pytest.mark.parametrize("purge", ["purge", ""])
def test_restore_tells_of_the_backup_job_that_a_purge_has_taken(tmp_path, purge):
    with adopted(tmp_path, "wiki", "dns") as site:
        site.do(f"guest 121 delete {purge}", wait_s=60)

        said = flat(site.type("qlop restore wiki"))

        assert site.guest("wiki").is_running
        assert ("Guest 121 is in no active backup job" in said) == bool(purge)


@pytest.mark.parametrize(
    ("manifest", "old", "confirm"),
    [("erp-app", "erp-app", "rename"), ("cluster", "hospital", "rename-cluster")],
)
def test_checks_go_on_until_a_rename_is_confirmed(tmp_path, manifest, old, confirm):
    with adopted(tmp_path, spec=apps("erp-app", "wiki")) as site:
        site.add("erp-app", f"health: [{REPORTS}]")
        site.wait(100)
        path = site.manifest(manifest)
        path.write_text(path.read_text().replace(f"name: {old}\n", "name: finance\n", 1))
        site.push("Rename")
        site.wait(100)

        site.do("guest 104 crash-app 22", wait_s=180)
        assert site.told("is unhealthy"), site.messages

        site.do("guest 104 recover", wait_s=180)
        assert site.titles("is unhealthy")[-1].partition("] ")[2].startswith("Resolved")
        site.type(f"qlop {confirm} {old} finance")
        site.wait(100)
        site.forget_messages()
        site.do("guest 104 crash-app 22", wait_s=180)
        assert site.told("is unhealthy"), site.messages
