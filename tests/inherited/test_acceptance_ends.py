"""An old acceptance hides no later risk, unless a person has said that the risk recurs."""

from datetime import timedelta

import pytest

from qlop.cycle.controller import acceptance_expiry
from qlop.model.orders.orders import Accept
from tests.inherited.site import InheritedSite, adopted, watched

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon")]

QUICK = "notify: {delay: 6s}"
DAY_S = 1200


@pytest.fixture(autouse=True)
def _short_day(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(acceptance_expiry, "GONE_FOR", timedelta(seconds=DAY_S))


def accepted(site: InheritedSite) -> list[str]:
    return [order.risk for order in site.view().status.orders if isinstance(order, Accept)]


@pytest.mark.parametrize("enter", [adopted, watched])
def test_guest_that_loses_its_backups_again_is_told_again(tmp_path, enter):
    with enter(tmp_path, "unifi", "wiki", settings=QUICK) as site:
        unifi = site.guest("unifi")
        site.type("qlop accept unifi no-recent-backup -r 'not needed'")
        job = {"id": "unifi", "vmid": str(unifi.vmid), "storage": "nas", "schedule": "02:30"}
        site.in_api("POST", "/cluster/backup", **job)
        site.in_api("POST", f"/nodes/{unifi.node}/vzdump", vmid=str(unifi.vmid), storage="nas")
        site.sleep_through(0.75 * DAY_S)

        site.stop_daemon()
        site.sleep_through(2 * DAY_S)
        site.start_daemon()
        site.sleep_through(60)
        assert accepted(site) == ["no-recent-backup"]
        site.sleep_through(0.75 * DAY_S)
        assert accepted(site) == []

        site.forget_messages()
        site.in_api("DELETE", "/cluster/backup/unifi")
        site.sleep_through(900)
        assert site.titles("in no backup job")


def test_node_that_is_off_on_weekends_is_accepted_once_with_its_guests(tmp_path):
    with watched(tmp_path, "wiki", "dns", settings=QUICK) as site:
        site.do("node pve3 shutdown", wait_s=200)
        said = site.type("qlop accept pve3 --recurring -r weekends")
        assert "covers the unmanaged guests" in said
        site.do("node pve3 up", wait_s=DAY_S + 300)
        assert site.guest("wiki").is_running
        site.forget_messages()

        site.do(f"guest {site.guest('wiki').vmid} crash", wait_s=300)
        assert site.titles("wiki")
        site.in_gui("wiki", "POST", "/status/start")
        site.sleep_through(300)
        site.forget_messages()

        site.do("node pve3 shutdown", wait_s=1200)
        assert site.titles() == []

        site.type("qlop revoke pve3")
        site.sleep_through(120)
        assert site.titles("Node pve3 is offline")
