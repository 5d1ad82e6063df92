"""Only a start or a change of a guest begins its ``startPeriod``."""

import pytest

from tests.inherited.site import adopted, watched
from tests.inherited.test_reported_checks import PATIENT, POSTGRES, SSH, apps, write_checks

pytestmark = [pytest.mark.real, pytest.mark.slow]

REPORTING = f"health: [{{protocol: postgres, {PATIENT}, reportOnly: true}}]"


def restart(site):
    site.stop_daemon()
    site.start_daemon()


@pytest.mark.parametrize("slow_s", [2, 6])
def test_slow_answers_of_pve_delay_no_alarm(tmp_path, slow_s):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=f"{POSTGRES}, {SSH}")
        site.do(f"fault slow seconds={slow_s} times=all")
        for shift_s in (0, 3, 7, 11):
            site.wait(shift_s)
            site.forget_messages()
            site.do("guest 103 crash-app", wait_s=180)
            assert site.told("is unhealthy"), (shift_s, site.messages)
            site.do("guest 103 recover", wait_s=200)


def test_failure_is_told_in_time_with_updates_in_the_defaults(tmp_path):
    with adopted(tmp_path, spec=apps("erp-db", "wiki")) as site:
        window = "{days: [sun], start: '02:00', end: '04:00'}"
        site.add("cluster", f"defaults: {{osUpdates: {{window: {window}}}}}")
        site.add("erp-db", REPORTING)
        site.wait(330)
        site.do("fault slow seconds=2 times=all")
        for shift_s in (0, 3, 7, 11):
            site.wait(shift_s)
            site.forget_messages()
            site.do("guest 103 crash-app", wait_s=180)
            assert site.told("erp-db is unhealthy"), (shift_s, site.messages)
            assert not site.told("pvestatd")
            site.do("guest 103 recover", wait_s=200)


@pytest.mark.parametrize("event", ["restart", "other checks", "no status", "no list"])
def test_event_without_a_boot_begins_no_start_period(tmp_path, event):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=POSTGRES)
        site.do("guest 103 crash-app")
        if event == "restart":
            restart(site)
        elif event == "other checks":
            write_checks(site, erp_db=f"{POSTGRES}, {SSH}")
        elif event == "no list":
            site.do("fault 5xx route=*/cluster/resources times=all", wait_s=25)
            site.do("faults clear")
        else:
            site.do("node pve1 isolate", wait_s=25)
            site.do("node pve1 rejoin")
        site.wait(170)

        assert site.told("Guest erp-db (103) is unhealthy"), site.messages


@pytest.mark.parametrize("task", ["reboot", "reset"])
def test_boot_before_the_start_of_qlop_keeps_the_rest_of_its_start_period(tmp_path, task):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=POSTGRES)
        site.do("guest 103 slow-start 3000")
        site.stop_daemon()
        site.in_gui("erp-db", "POST", f"/status/{task}")
        site.wait(100)
        site.start_daemon()
        site.wait(160)
        assert site.messages == []

        site.wait(130)
        assert site.told("Guest erp-db (103) is unhealthy"), site.messages


def test_boot_while_the_power_is_unknown_begins_a_start_period(tmp_path):
    with adopted(tmp_path, spec=apps("zabbix")) as site:
        site.add("zabbix", f"health: [{{http: {{port: 80}}, {PATIENT}}}]")
        site.do("guest 113 slow-start 200", wait_s=330)
        site.do("node pve3 down", wait_s=120)
        site.do("node pve3 up")
        for _ in range(40):
            site.wait(10)
            assert "refused" not in str(site.view().inputs.observed.health[113].failed)

        assert site.view().inputs.observed.health[113].is_good


def test_backup_by_qlop_excuses_no_dead_application(tmp_path):
    with adopted(tmp_path, spec=apps("erp-db")) as site:
        site.add("erp-db", REPORTING)
        site.do("guest 103 backup stall", wait_s=40)
        site.type("qlop backup erp-db --no-wait")
        site.wait(30)
        site.do("guest 103 crash-app", wait_s=180)

        assert site.guest("erp-db").lock == "backup"
        assert site.told("erp-db is unhealthy"), site.messages


def test_backup_by_qlop_excuses_the_silence_of_a_check_that_decides(tmp_path):
    with adopted(tmp_path, spec=apps("erp-db")) as site:
        site.add("erp-db", "health: [{protocol: postgres}]")
        site.do("guest 103 backup stall", wait_s=40)
        site.type("qlop backup erp-db --no-wait")
        site.wait(30)
        site.do("guest 103 hang-app", wait_s=240)

        assert site.guest("erp-db").lock == "backup"
        assert not site.told("erp-db is unhealthy")


def test_new_check_in_a_manifest_gets_its_start_period(tmp_path):
    with adopted(tmp_path, spec=apps("erp-db")) as site:
        site.do("guest 103 crash-app")
        site.add("erp-db", "health: [{protocol: postgres, startPeriod: 10m}]")
        site.sleep_through(540)
        assert not site.told("erp-db is unhealthy")

        site.sleep_through(240)
        assert site.told("erp-db is unhealthy")
