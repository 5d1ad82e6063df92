"""qlop asks by day what it would ask at the opening of a window, and the answer holds for that night."""

import json
from datetime import timedelta

import pytest

from qlop.daemon.web import page_orders
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

FOUR = ["booking", "erp-app", "intranet", "zabbix"]
WINDOW = """
policy: {timezone: UTC, windows: [{name: night, days: [mon], start: "01:15", end: "03:00"}]}
defaults: {changes: {impact: {reboot: window}}}
"""


def edit_for_window(site, names):
    site.edit("cluster", WINDOW)
    for name in names:
        site.edit(name, "memory: 3GiB")


def document(site, command):
    shown = site.type(f"qlop {command} --json")
    return json.loads(shown[shown.index("{") :])


def rebooted(site, names):
    """Return the guests in the order of their interruptions."""
    tasks = [(task, name) for name in names for task in site.tasks(name)]
    stops = [pair for pair in tasks if "reboot" in pair[0].upid or "shutdown" in pair[0].upid]
    return [name for _, name in sorted(stops, key=lambda pair: pair[0].upid.split(":")[4])]


def sleep_until_opening(site, then_s):
    opens_at = site.now().replace(hour=1, minute=15, second=0)
    site.sleep_through((opens_at - site.now() + timedelta(seconds=then_s)).total_seconds())


def test_fuse_of_the_night_is_asked_and_answered_by_day(tmp_path):
    with adopted(tmp_path, *FOUR) as site:
        edit_for_window(site, FOUR)
        plan, text = document(site, "plan ."), site.type("qlop plan .")
        comment = site.type("qlop plan . --markdown")
        (fuse,) = plan["fuses"]
        approve = f"qlop approve {fuse['fingerprint']}"
        order = "Interrupted in this order: booking, erp-app, intranet, zabbix."
        assert [change["guest"] for change in plan["schedule"]] == FOUR
        site.push("Change the memory")
        site.sleep_through(180)

        status = site.type("qlop status --all")
        for shown in (text, comment, status, site.type("qlop plan")):
            words = " ".join(shown.split())
            assert all(part in words for part in ("Window night", order, approve)), shown
            assert "No action needed" not in words
        assert len(site.told(approve)) == 1
        assert "qlop_fuses_blown 0" in site.view().metrics().decode()
        form, view = {"kind": "fuse", "target": fuse["fingerprint"]}, site.view()
        (by_button,) = page_orders.orders_of(form, None, view.status, by="sari", now=view.now)

        assert approve in " ".join(site.type("qlop report HEAD").split())
        assert document(site, "report HEAD")["awaits_person"]
        assert site.exit_code == 3

        site.type(approve)
        site.sleep_through(60)

        assert document(site, "report HEAD")["result"] == "scheduled"
        (answer,) = site.view().status.orders
        assert (answer.actions, answer.until) == (by_button.actions, by_button.until)
        assert f"{answer.until:%H:%M}" == "03:00"
        assert (rebooted(site, FOUR), site.view().status.fuses) == ([], ())

        site.forget_messages()
        sleep_until_opening(site, then_s=600)

        assert rebooted(site, FOUR) == FOUR
        assert not site.told("qlop approve")


def test_request_of_the_night_is_asked_by_day_and_approved_for_the_window(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        # PVE HA reboots a container only by force, which needs an approval.
        site.in_api("POST", "/cluster/ha/resources", sid="ct:121", state="started")
        site.edit("cluster", WINDOW)
        site.edit("wiki", "container: {features: {nesting: true}}")
        site.push("Switch nesting on")
        site.sleep_through(180)
        before = site.guest("wiki").run
        assert site.told("by force")

        site.type("qlop approve wiki", "y")
        site.sleep_through(60)

        (answer,) = site.view().status.orders
        assert (f"{answer.since:%H:%M}", f"{answer.until:%H:%M}") == ("01:15", "03:00")
        assert site.guest("wiki").run is before
        assert site.view().status.awaiting_approval == ()

        sleep_until_opening(site, then_s=120)

        assert site.guest("wiki").run not in (before, None)


def test_start_that_would_fail_in_the_window_needs_a_person_by_day(tmp_path):
    with adopted(tmp_path, "booking") as site:
        iso = "local:iso/rescue.iso"
        site.guest("booking").config["sata5"] = f"{iso},media=cdrom"
        site.sleep_through(600)
        edit_for_window(site, ["booking"])
        site.push("Change the memory")
        site.sleep_through(60)

        (change,) = document(site, "status")["schedule"]

        assert iso in change["held"]["message"]
        assert "will be held then" in " ".join(site.type("qlop plan").split())
