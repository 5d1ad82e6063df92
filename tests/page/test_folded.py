"""Long lists are folded, and the page itself shows their rest."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from qlop.model.orders.active_orders import Orders
from tests.daemon.web.views import Obedient
from tests.inherited.site import adopted
from tests.page.browser import PHONE, visiting
from tests.page.fixed_daemon import serving

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]  # runs a browser


@pytest.fixture(scope="module")
def busy_day(tmp_path_factory):
    """Return the view, the terminal's status, and the names of all guests in pvesim."""

    def play():
        with adopted(tmp_path_factory.mktemp("site"), keeps=True) as site:
            site.in_gui("erp-app", "PUT", "/config", cores="7")
            site.in_gui("wiki", "POST", "/status/shutdown")
            site.do("guest 107 hang", wait_s=540)
            guests = site.cluster.world.guests.values()
            configs = [guest.config for guest in guests if not guest.config.get("template")]
            names = [config.get("name") or config["hostname"] for config in configs]
            return (
                replace(site.view(), orders=tuple, active_orders=Orders),
                site.type("qlop status"),
                names,
            )

    with ThreadPoolExecutor(1) as thread:  # Playwright has the event loop of this thread.
        return thread.submit(play).result()


def test_phone_has_the_problems_first_and_opens_each_list(browser, busy_day):
    view, _, names = busy_day
    with serving(Obedient(seen=view)) as url, visiting(browser, url, **PHONE) as visit:
        page = visit.page
        expect(page.get_by_text("pacs does not answer")).to_be_in_viewport()
        expect(page.get_by_role("heading", name="Needs you")).to_be_in_viewport()
        assert page.evaluate("document.documentElement.scrollHeight") < 6 * 844
        visit.check_accessibility()

        for title in page.locator("summary").all():
            title.tap()
        folded = page.locator("button[aria-expanded=false]")
        while folded.count():
            folded.first.dispatch_event("click")
        page.get_by_role("region", name="Guests").get_by_role("button", name="more").tap()

        expect(page.locator(".more", has_text=" more")).to_have_count(0)
        expect(page.locator(".guests tbody tr")).to_have_count(len(names))
        expect(page.get_by_role("region", name="Safe?")).to_contain_text("is 400 days old")
        for place in ("Datacenter > Backup", "press Backup now", "under Hardware or Resources"):
            expect(page.get_by_role("region", name="Safe?")).to_contain_text(place)
        expect(page.get_by_role("main")).not_to_contain_text("status --all")
        visit.check_accessibility()


def test_kept_change_that_is_pending_only_waits(browser, busy_day):
    view, status, _ = busy_day
    assert "WAITS (1)\n  erp-app" in status
    with serving(Obedient(seen=view)) as url, visiting(browser, url) as visit:
        expect(visit.page.get_by_role("region", name="Waits")).to_contain_text("erp-app")
        expect(
            visit.page.get_by_role("region", name="Needs you").locator(".approval")
        ).not_to_contain_text(["erp-app"])
