"""An order ends its requests, says what has held it, and does not outlast its change."""

import re
from datetime import timedelta

import pytest

from qlop.reporting.render.page.guests import Filter
from qlop.reporting.render.page.overview import overview
from qlop.reporting.render.status.situation import situation_of
from tests.inherited.site import adopted
from tests.inherited.test_timed_snapshots import APP, shown

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.


def page_parts(site):
    view = site.view()
    situation = situation_of(view.status, view.inputs, now=view.now, is_old=False)
    return overview(situation, Filter())["parts"]


def test_failed_restart_is_one_item_and_its_end_takes_the_request_along(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.may_fail.add("restart")
        site.do("guest 104 acpi deaf")
        before = site.guest(APP).run
        site.type(f"qlop restart {APP}", fails=True)
        site.wait(20)

        parts = page_parts(site)
        (request,) = parts["approvals"]["rows"]
        assert request["beside"] is not None
        (failure,) = request["beside"]["notes"]
        assert "powerdown failed" in failure["message"]
        assert not [row for row in parts["needs_you"]["rows"] if row["notes"][0]["order"]]
        status = shown(site, "qlop status")
        assert len(re.findall(r"qlop approve \w+", status)) == 1

        site.type(f"qlop revoke {failure['order']}")
        site.wait(10)

        assert "by force" not in shown(site, "qlop status")
        assert site.guest(APP).run is before


def test_expired_order_says_when_it_has_failed_and_what_has_held_it(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.do("lock 104 backup", wait_s=15)
        site.type(f"qlop restart {APP} --no-wait")
        (order,) = site.view().status.orders[-1:]
        site.sleep_through(620)
        site.as_root("qm unlock 104")

        status = shown(site, "qlop status")

        assert f"has failed at {order.until:%Y-%m-%d %H:%M}" in status
        assert re.search(r"carry it out\. It was held: [^.]*lock", status)
        assert site.tasks(APP) == []


def test_approval_ends_when_a_newer_commit_replaces_its_change(tmp_path):
    names = (APP, "lis", "mail")
    with adopted(tmp_path, *names) as site:
        cores = site.guest("lis").config["cores"]
        for name in names:
            site.edit(name, "cpu: {cores: 3}")
        site.push("More cores")
        site.wait(20)
        site.type(
            f"qlop approve {' '.join(names)} --from {site.now() + timedelta(hours=5):%FT%TZ}", "y"
        )
        site.wait(10)

        site.edit(APP, "cpu: {cores: 5}")
        site.edit("lis", f"cpu: {{cores: {cores}}}")
        site.edit("mail", "description: The approval still fits.")
        site.push("Change our minds")
        site.wait(60)

        status = site.view().status
        assert [order.action.split("/")[0] for order in status.orders] == ["mail"]
        assert [step.action.subject for step in status.awaiting_approval] == [APP]
        history = shown(site, "qlop history")
        for name in (APP, "lis"):
            assert f"newer manifests have replaced the approved reboot of {name}" in history
