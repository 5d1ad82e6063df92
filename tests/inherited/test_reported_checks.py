"""Checks that only report raise alarms and keep snapshots, and never change a guest."""

import pytest

from pvesim import cluster_spec
from qlop.cli import options
from tests.inherited.site import adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

PATIENT = "interval: 30s, startPeriod: 5m"
SSH = f"{{protocol: ssh, {PATIENT}}}"
POSTGRES = f"{{protocol: postgres, {PATIENT}}}"


def apps(*names):
    return cluster_spec.only(cluster_spec.site("inherited-apps"), *names)


def write_checks(site, **checks):
    entries = [
        f"  - {{vmid: {site.guest(name.replace('_', '-')).vmid}, health: [{health}]}}\n"
        for name, health in checks.items()
    ]
    checks_file(site).write_text("guests:\n" + "".join(entries))
    site.wait(40)


def checks_file(site):
    return options.settings_of(site.root / "qlop.yaml", None).checks_file


def test_watcher_tells_of_a_dead_database_and_of_what_still_answers(tmp_path):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        site.in_gui("erp-db", "PUT", "/config", cpulimit="2")
        write_checks(site, erp_db=f"{POSTGRES}, {SSH}")
        site.do("guest 103 crash-app", wait_s=180)

        (message,) = site.told("Guest erp-db (103) is unhealthy")
        assert "postgres :5432" in message
        assert "These checks still pass: ssh :22." in message
        assert "an edit of cpulimit by budi@pve" in message
        assert "reset" not in message.lower()

        site.do("guest 103 recover", wait_s=150)
        assert site.told("Resolved: Guest erp-db (103)"), site.messages


def test_reboots_send_nothing(tmp_path):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=f"{POSTGRES}, {SSH}")
        site.do("guest 103 reboot 90", wait_s=240)
        site.do("guest 103 slow-start 200")
        site.in_gui("erp-db", "POST", "/status/reboot")
        site.wait(420)

        assert site.messages == []


def test_lost_network_is_one_problem(tmp_path):
    with watched(tmp_path, spec=apps("erp-db", "mail", "booking")) as site:
        write_checks(site, erp_db=SSH, mail=SSH, booking=SSH)
        site.do("vlan 30 drop", wait_s=600)
        assert site.titles() == ["[qlop] No checked guest in the network vmbr0, VLAN 30 answers."]

        site.do("vlan 30 pass", wait_s=180)
        assert [title.partition(":")[0] for title in site.titles()[1:]] == ["[qlop] Resolved"]


def test_certificate_is_told_two_weeks_before_its_end_unless_it_lives_for_days(tmp_path):
    with watched(tmp_path, spec=apps("mail")) as site:
        site.do("guest 110 certificate 3 6")
        write_checks(site, mail="{protocol: {name: tls, port: 993, verify: false}}")
        site.wait(90)
        site.do("guest 110 certificate 15 90", wait_s=120)
        assert site.messages == []

        site.do("guest 110 certificate 13 90", wait_s=120)
        assert site.told("A certificate of guest mail (110) ends at 2026-12-13"), site.messages
        site.do("guest 110 certificate 90 90", wait_s=120)
        assert site.told("Resolved"), site.messages


def test_typo_in_the_file_resolves_nothing_and_names_its_line(tmp_path):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=POSTGRES)
        site.do("guest 103 hang-app", wait_s=180)
        assert site.told("is unhealthy"), site.messages

        checks_file(site).write_text(checks_file(site).read_text().replace("postgres", "postgre"))
        site.stop_daemon()
        site.start_daemon()
        site.wait(660)

        assert site.told("checks.yaml:2"), site.messages
        assert not site.told("Resolved")


def test_no_address_that_a_guest_only_claims_is_probed(tmp_path):
    with watched(tmp_path, spec=apps("unifi", "zabbix")) as site:
        site.do("guest 113 reports docker0 172.17.0.1/16")
        site.do("guest 113 reports eth0 192.0.2.11/24")
        write_checks(site, zabbix=SSH)
        site.do("guest 113 crash-app 22", wait_s=60)

        truth = site.cluster.world.truth
        assert truth.other_connections == {}
        assert {*truth.connections} == {(113, 22)}


def test_failed_check_holds_no_start_and_keeps_the_snapshot(tmp_path):
    with adopted(tmp_path, spec=apps("erp-app", "wiki")) as site:
        check = f"{{http: {{port: 8080}}, {PATIENT}, reportOnly: true}}"
        site.add("erp-app", f"health: [{check}]")
        site.add("wiki", "dependsOn: [erp-app]")
        site.wait(40)
        site.type("qlop snapshot erp-app --for 5m -r vendor")
        site.do("guest 104 crash-app", wait_s=180)
        site.do("guest 121 crash", wait_s=600)

        assert site.told("Guest erp-app is unhealthy"), site.messages
        assert site.guest("wiki").is_running
        assert [task.type for task in site.tasks("erp-app")][-1] == "qmsnapshot"
        assert len(site.guest("erp-app").snapshots) == 1


def test_snapshot_ends_by_itself_if_a_reporting_check_passes(tmp_path):
    with adopted(tmp_path, spec=apps("erp-app")) as site:
        site.add("erp-app", f"health: [{{http: {{port: 8080}}, {PATIENT}, reportOnly: true}}]")
        site.wait(40)
        site.type("qlop snapshot erp-app --for 5m -r vendor")
        site.wait(420)

        assert [task.type for task in site.tasks("erp-app")][-2:] == [
            "qmsnapshot",
            "qmdelsnapshot",
        ]


def test_second_failing_check_is_told_too(tmp_path):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=f"{POSTGRES}, {SSH}")
        site.do("guest 103 crash-app 22", wait_s=240)
        site.do("guest 103 crash-app 5432", wait_s=180)

        first, second = site.messages
        assert "checks.yaml:2" in first
        assert second.startswith("Still down")
        assert "postgres :5432" in second

        site.do("guest 103 recover", wait_s=150)
        (end,) = site.told("Resolved")
        assert "may be lost" not in end


def test_stop_ends_no_outage_of_an_application(tmp_path):
    with watched(tmp_path, spec=apps("wiki")) as site:
        write_checks(site, wiki="{http: {port: 80}}")
        site.do("guest 121 hang", wait_s=180)
        site.in_gui("wiki", "POST", "/status/stop")
        site.wait(180)

        assert site.told("Still down: Guest wiki (121) is not running"), site.messages


def test_new_address_of_a_container_is_followed(tmp_path):
    with watched(tmp_path, spec=apps("wiki")) as site:
        write_checks(site, wiki=f"{{http: {{port: 80}}, {PATIENT}}}")
        site.in_gui(
            "wiki",
            "PUT",
            "/config",
            net0=site.guest("wiki").config["net0"].replace(".121/", ".131/"),
        )
        site.wait(240)

        assert not site.told("wiki"), site.messages
        assert site.cluster.world.truth.other_connections.get(("10.10.20.121", 80), 0) <= 1


def test_entry_without_its_guest_is_told_if_a_namesake_runs(tmp_path):
    with watched(tmp_path, spec=apps("wiki")) as site:
        entry = "{vmid: 112, name: wiki, health: [{http: {port: 80}}]}"
        checks_file(site).write_text(f"guests: [{entry}]\n")
        site.wait(20)

        assert "qlop discover 121" in " ".join(site.type("qlop status").split())


def test_check_that_begins_to_fail_is_named_and_its_next_failure_is_told(tmp_path):
    with watched(tmp_path, spec=apps("erp-db")) as site:
        write_checks(site, erp_db=f"{POSTGRES}, {SSH}")
        site.do("guest 103 crash-app 22", wait_s=75)
        site.do("guest 103 crash-app 5432", wait_s=180)
        assert site.told("postgres :5432"), site.messages
        assert not site.told("still pass: postgres")

        site.do("guest 103 recover")
        site.do("guest 103 crash-app 22", wait_s=400)
        site.forget_messages()
        site.do("guest 103 crash-app 5432", wait_s=180)

        assert site.told("postgres :5432"), site.messages
