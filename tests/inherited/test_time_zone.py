"""Nodes in Jakarta: new sites get that zone, and older ones are asked for it."""

from dataclasses import replace
from zoneinfo import ZoneInfo

import pytest
import yaml

from pvesim.cluster_spec import ClusterSpec
from qlop.reporting.render.page.approvals import tonight
from tests.inherited.site import InheritedSite, adopted, part

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

JAKARTA = "Asia/Jakarta"
REBOOTS_IN_WINDOW = "changes: {impact: {reboot: window}}"


def in_jakarta(*names: str) -> ClusterSpec:
    spec = part(*names)
    return replace(spec, nodes=tuple(replace(node, timezone=JAKARTA) for node in spec.nodes))


def reboots(site: InheritedSite) -> int:
    return sum("reboot" in task.upid for task in site.tasks("erp-app"))


def test_import_writes_the_zone_of_the_nodes(tmp_path):
    with adopted(tmp_path, spec=in_jakarta("wiki")) as site:
        assert yaml.safe_load(site.in_git("cluster.yaml"))["spec"]["policy"]["timezone"] == JAKARTA
        assert "time zone" not in site.type("qlop status")


def test_old_window_stays_in_utc_and_a_changed_one_waits_for_the_zone(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        window = "{name: night, start: '00:30', end: '04:00'}"  # It is 01:00 UTC.
        site.add("cluster", f"policy: {{timezone: null, windows: [{window}]}}")
        site.wait(60)
        site.stop_daemon()
        for node in site.cluster.world.nodes.values():
            node.timezone = JAKARTA
        site.start_daemon()
        site.add("erp-app", f"{{cpu: {{cores: 3}}, {REBOOTS_IN_WINDOW}}}")
        site.sleep_through(900)
        assert reboots(site) == 1
        assert len(site.told(f"timezone: {JAKARTA}")) == 1
        shown = " ".join(site.type("qlop history --since 2020-12-09T09:00").split())
        assert "2020-12-09 09:00 UTC, which is 2020-12-09 16:00:00 WIB" in shown

        site.add("cluster", "policy: {windows: [{name: night, start: '00:45', end: '04:00'}]}")
        site.add("erp-app", "cpu: {cores: 2}")
        site.sleep_through(300)
        assert reboots(site) == 1
        assert "stays closed until the site has a time zone" in " ".join(
            site.type("qlop plan").split()
        )

        site.add("cluster", "policy: {timezone: UTC}")
        site.sleep_through(300)
        assert reboots(site) == 2
        assert "no time zone" not in site.type("qlop status")


def test_removal_of_the_zone_opens_no_window_at_another_time(tmp_path):
    with adopted(tmp_path, spec=in_jakarta("erp-app")) as site:
        window = "{name: night, start: '00:30', end: '04:00'}"  # It is 08:00 in Jakarta.
        site.add("cluster", f"policy: {{windows: [{window}]}}")
        site.add("erp-app", f"{{cpu: {{cores: 3}}, {REBOOTS_IN_WINDOW}}}")
        site.sleep_through(60)

        site.add("cluster", "policy: {timezone: null}")
        site.sleep_through(300)
        assert reboots(site) == 0

        site.add("erp-app", "changes: {impact: {reboot: ask}}")
        site.sleep_through(60)
        said = site.type("qlop approve erp-app --window night --yes", fails=True)
        site.sleep_through(120)
        assert reboots(site) == 0
        assert "policy.timezone" in said


def test_tonight_is_the_night_of_the_nodes_if_the_site_has_no_zone(tmp_path):
    with adopted(tmp_path, spec=in_jakarta("wiki")) as site:
        site.add("cluster", "policy: {timezone: null}")
        site.sleep_through(60)

        since, _ = tonight(site.now(), site.view().status.local_zone)

        assert since.astimezone(ZoneInfo(JAKARTA)).hour == 1


def test_missing_zone_can_not_be_accepted(tmp_path):
    """Nothing else would tell that a later window stays closed."""
    with adopted(tmp_path, spec=in_jakarta("wiki")) as site:
        site.add("cluster", "policy: {timezone: null}")
        site.wait(100)

        site.type("qlop accept cluster time-zone-missing -r UTC", fails=True)

        shown = " ".join(site.type("qlop status").split())
        assert "timezone: UTC" in shown
        assert "accept cluster time-zone-missing" not in shown
