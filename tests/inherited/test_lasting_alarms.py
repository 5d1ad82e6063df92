"""An alarm keeps its start, ends only with its cause, and has advice that works for all its guests."""

import re

import pytest

from qlop.model.orders.orders import Accept
from qlop.reporting.problems.find import problems_of
from tests.inherited.answers import probe
from tests.inherited.full_setup import paired
from tests.inherited.site import InheritedSite, adopted, watched
from tests.inherited.test_inner_addresses import ERP, changed
from tests.inherited.test_reported_checks import POSTGRES, apps, write_checks

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

CHECK = "health: [{tcp: {port: 443}}]"
TWINS = "run with the same IP address"
BESIDE = "disk-beside-backup"


def outage_starts(site: InheritedSite) -> dict[str, object]:
    problems = problems_of(site.view().status)
    return {problem.key: problem.since for problem in problems if problem.outage}


def restart(site: InheritedSite) -> None:
    site.stop_daemon()
    site.start_daemon()
    site.sleep_through(540)


def resolved(site: InheritedSite, text: str) -> list[str]:
    lines = (line for message in site.messages for line in message.splitlines())
    return [line for line in lines if line.startswith("Resolved") and text in line]


@pytest.mark.parametrize("accident", ["crash-app", "hang"])
def test_outage_keeps_its_start_over_a_restart_and_a_takeover(tmp_path, accident):
    with adopted(tmp_path, "erp-app", "wiki") as site, paired(site) as pair:
        for name in ("erp-app", "wiki"):
            site.add(name, CHECK)
        site.wait(120)
        site.do(f"guest 104 {accident}", wait_s=480)
        before = outage_starts(site)
        assert before["down/erp-app"]

        pair.take_over()
        site.sleep_through(540)
        assert outage_starts(site) == before
        restart(site)
        assert outage_starts(site) == before

        site.as_root("qm reset 104", "pve2", wait_s=240)
        site.do("guest 104 crash-app", wait_s=180)
        assert outage_starts(site)["down/erp-app"] > before["down/erp-app"]


@pytest.mark.parametrize("accident", ["guest 103 crash-app", "vlan 30 drop"])
def test_outage_of_a_watcher_keeps_its_start(tmp_path, accident):
    names = ("erp-db", "mail", "booking", "wiki")
    with watched(tmp_path, spec=apps(*names)) as site:
        checks = dict.fromkeys(names, "{tcp: {port: 22}}")
        write_checks(site, **checks | {"erp-db": POSTGRES})
        site.wait(120)
        site.do(accident, wait_s=300)
        before = outage_starts(site)

        restart(site)

        assert before
        assert outage_starts(site) == before


@pytest.mark.parametrize("event", ["crash", "restart of qlop"])
def test_twins_are_resolved_only_when_one_stays_off(tmp_path, event):
    spec = changed(apps("erp-app", "files"), "files", address=f"{ERP}/24")
    with adopted(tmp_path, spec=spec) as site:
        site.sleep_through(600)
        assert [line for line in probe(site) if TWINS in line]

        if event == "crash":
            site.do("guest 104 crash", wait_s=20)
            site.do("guest 104 start")  # qlop starts no guest beside its twin.
        site.do("guest 104 hang")  # As in a slow boot, the guest reports no address.
        if event == "crash":
            site.sleep_through(200)
        else:
            restart(site)
        assert site.guest("erp-app").is_running
        assert not resolved(site, TWINS), site.messages

        site.in_gui("files", "POST", "/status/stop")
        site.sleep_through(300)
        assert resolved(site, TWINS)


def test_qlop_that_can_not_act_says_how_to_start_a_guest(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.stop_daemon()
        (orders,) = tmp_path.rglob("orders.sqlite3")
        orders.write_bytes(b"damaged" * 1000)
        site.start_daemon()
        site.do("guest 104 crash", wait_s=240)

        assert not site.guest("erp-app").is_running
        assert not site.told("plans to start")
        assert site.told("Run `qm start 104` on pve2")


def test_risk_stays_one_problem_when_a_commit_declares_its_backups(tmp_path):
    with adopted(tmp_path, "pacs") as site:
        site.sleep_through(900)
        site.forget_messages()

        site.add("pacs", 'backup: {schedule: "02:30", storage: nas, keep: {daily: 7}}')
        site.sleep_through(900)
        problems = problems_of(site.view().status)
        assert [problem.code for problem in problems if "beside" in problem.code] == [BESIDE]
        site.revert()
        site.sleep_through(900)

        assert not site.told("on storage nas")


def test_acceptance_under_the_former_code_of_a_risk_still_counts(tmp_path):
    with adopted(tmp_path, "pacs") as site:
        site.add("pacs", 'backup: {schedule: "02:30", storage: nas, keep: {daily: 7}}')
        head = {
            "id": "0a1b2c3d",
            "at": site.now(),
            "by": "ani",
            "reason": "one NAS",
            "until": None,
        }
        site.give(
            [Accept(**head, subject="pacs", risk="backup-beside-disk", cause="backup.storage")]
        )
        site.sleep_through(900)

        (risk,) = (
            problem for problem in problems_of(site.view().status) if problem.code == BESIDE
        )
        assert risk.accepted.reason == "one NAS"


def test_command_of_a_message_accepts_the_risk_of_all_its_guests(tmp_path):
    with watched(tmp_path, "erp-app", "wiki") as site:
        site.sleep_through(900)
        for job in [*site.cluster.world.jobs]:
            site.in_api("DELETE", f"/cluster/backup/{job}")
        site.sleep_through(1500)
        (message,) = site.told("The same for")

        (accept,) = re.findall("`(qlop accept .*?)`", message)
        site.type(accept)
        site.wait(60)

        assert not [problem for problem in problems_of(site.view().status) if problem.is_alarm]
