"""A watcher and a managing daemon go on where 1.3.0 has stopped, and change no guest.

At both sites, four risks are accepted, and the outage of ``dc2`` was sent. Then the webhook went
down. QEMU halted ``mail``, and people edited ``erp-app`` and ``erp-db``, shut ``wiki`` down, and
deleted ``print``.

The managing daemon has adopted all guests, and built ``portal``. It has sent its questions about an
edit of ``unifi`` and a reboot of ``lis``. The reboot of ``portal`` is approved for a window, and
that of ``pacs`` is refused.
"""

import json
from datetime import datetime
from pathlib import Path

import pytest

from tests.upgrades import WRITTEN_BY
from tests.upgrades.inherited_site import (
    ACCEPTED_AT_BOTH,
    QUIET_S,
    WINDOW_OPENS,
    accepted,
    before_upgrade,
    guests,
    headlines,
    lost_history,
    questions,
)

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon"), pytest.mark.timeout(240)]

WATCHER = WRITTEN_BY / "2d06aac9" / "watcher"
MANAGING = WRITTEN_BY / "2d06aac9" / "managing"


def test_watcher_sends_only_what_was_unsent(tmp_path: Path, writes: list[str]):
    with before_upgrade(tmp_path, WATCHER) as site:
        before = guests(site)

        site.start_daemon()
        site.sleep_through(QUIET_S)

        assert (writes, guests(site)) == ([], before)
        assert headlines(site) == [
            "Guest mail (110) is not running.",
            "Resolved: Guest dns (120) is not running.",
        ]
        assert accepted(site) == {*ACCEPTED_AT_BOTH, ("stays-off", "The cameras are replaced")}
        assert lost_history(site, WATCHER) == []

        site.forget_messages()
        site.as_root("qm stop 102", wait_s=10)
        site.as_root("qm start 102", wait_s=240)
        assert headlines(site) == ["Resolved: Guest dc2 (102) is not running."]


def test_managing_daemon_sends_only_what_was_unsent(tmp_path: Path, writes: list[str]):
    with before_upgrade(tmp_path, MANAGING) as site:
        before = guests(site)
        writes.clear()

        site.start_daemon()
        site.sleep_through(QUIET_S)

        assert (writes, guests(site)) == ([], before)
        assert headlines(site) == [
            "Guest mail is not running.",
            "Guest print is missing.",
            "NEEDS YOU: Approval needed: shut down mail (110) on pve2, by force if necessary.",
            "NEEDS YOU: erp-app was changed in PVE. Keep it, or undo it?",
            "NEEDS YOU: erp-db was changed in PVE. Keep it, or undo it?",
            "NEEDS YOU: wiki was stopped in PVE. Leave it off, or start it?",
        ]
        of_pacs = ("disk-beside-backup", "The NAS has its own copy")
        assert accepted(site) == {*ACCEPTED_AT_BOTH, of_pacs}
        assert lost_history(site, MANAGING) == []

        site.stop_daemon()
        uptime = json.loads((tmp_path / "state" / "uptime.json").read_text())
        down_s = uptime["days"]["2026-11-30"]["not_up"]["down"]
        halted_for = site.now() - datetime.fromisoformat("2026-11-30T01:14:16Z")
        assert down_s.keys() == {"dc2", "dns", "mail", "print"}
        assert down_s["dc2"] == pytest.approx(halted_for.total_seconds(), abs=90)


def test_questions_keep_their_ids_and_can_be_answered(tmp_path: Path):
    asked = questions((MANAGING / "plan.txt").read_text())
    with before_upgrade(tmp_path, MANAGING) as site:
        site.start_daemon()
        site.wait(60)
        assert questions(site.type("qlop plan")) == asked
        site.forget_messages()

        for name in ("dc2", "erp-app", "lis", "wiki"):
            site.type(f"qlop approve {asked[name]}")
        site.type("qlop keep unifi")
        site.type("qlop forget print", answer="print")
        site.push("Keep the memory of unifi, and forget print")
        site.sleep_through(300)

        assert site.guest("erp-app").config["onboot"] == "1"
        assert site.guest("lis").config["memory"] == "3072"
        assert site.guest("unifi").config["memory"] == "2048"
        assert site.guest("wiki").is_running
        assert not site.manifest("print").exists()
        assert ":qmstart:" in site.tasks("dc2")[-1].upid
        assert questions(site.type("qlop plan")).keys() == {"erp-db", "mail"}
        assert headlines(site) == [
            "DONE: qlop undid a change of erp-app that was made in PVE.",
            "DONE: qlop undid a change of wiki that was made in PVE.",
            "Resolved: Approval needed: reboot lis (106) on pve2.",
            "Resolved: Approval needed: shut down dc2 (102) on pve2, by force if necessary.",
            "Resolved: Guest dc2 is not running.",
            "Resolved: erp-app was changed in PVE. Keep it, or undo it?",
            "Resolved: unifi was changed in PVE. Keep it, or undo it?",
            "Resolved: wiki was stopped in PVE. Leave it off, or start it?",
        ]


def test_window_brings_the_approved_reboot_and_no_other(tmp_path: Path, writes: list[str]):
    with before_upgrade(tmp_path, MANAGING) as site:
        writes.clear()
        site.sleep_through((WINDOW_OPENS - site.now()).total_seconds() - 60)
        site.start_daemon()
        site.wait(40)
        assert writes == []

        site.wait(120)

        portal = "/nodes/pve1/qemu/10000"
        assert writes == [f"{portal}/config", f"{portal}/status/reboot"]
        assert site.guest("portal").config["memory"] == "3072"
