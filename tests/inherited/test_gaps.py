"""qlop works after it was off for a long time, while an order without an end is in force."""

import pytest

from tests.inherited.site import InheritedSite, adopted
from tests.inherited.test_dead_node_plan import bring_back, guest, running, site_with

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon")]

HOUR_S = 3600
ACCEPT = "qlop accept unifi no-recent-backup -r fine"
SPEC = site_with(guest("unifi", node="pve1"), guest("erp-app", node="pve1"), guest("wiki"))


def stay_off(site: InheritedSite, hours: float) -> None:
    site.stop_daemon()
    site.sleep_through(hours * HOUR_S)
    site.start_daemon()
    site.sleep_through(60)


def check_care(site: InheritedSite) -> None:
    """Crash a guest, let a node die, and bring its guest back."""
    site.do(f"guest {site.guest('erp-app').vmid} crash", wait_s=120)
    assert site.guest("erp-app").is_running

    site.forget_messages()
    site.do("node pve3 down", wait_s=300)
    assert site.titles("Node pve3 is offline"), site.messages

    bring_back(site)
    assert [copy.node for copy in running(site, "wiki")] in (["pve1"], ["pve2"])


@pytest.mark.parametrize("gaps", [[30], [9, 9, 9]], ids=["30 hours", "three times nine hours"])
def test_guests_get_their_care_after_gaps_with_an_accepted_risk(tmp_path, gaps):
    with adopted(tmp_path, spec=SPEC) as site:
        site.type(ACCEPT)
        for hours in gaps:
            stay_off(site, hours)

        check_care(site)
        assert [order.reason for order in site.view().inputs.orders.accepted] == ["fine"]


@pytest.mark.parametrize(
    "end",
    ["--for 99999d", "--until 9999-12-31", "--until 9999-12-31T23:59Z", "--until 9998-12-31"],
)
def test_orders_with_a_far_end_stay_in_force_after_a_gap(tmp_path, end):
    with adopted(tmp_path, spec=SPEC) as site:
        site.add("cluster", "policy: {timezone: Asia/Jakarta}")
        site.type(f"{ACCEPT} {end}")
        site.type(f"qlop suspend unifi {end} -r vendor")

        stay_off(site, 30)
        site.do(f"guest {site.guest('erp-app').vmid} crash", wait_s=120)

        assert site.guest("erp-app").is_running
        assert {"fine", "vendor"} <= {order.reason for order in site.view().status.orders}
        assert "vendor" in site.type("qlop status --all")
        assert "vendor" in site.type("qlop history")
