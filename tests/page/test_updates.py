"""The page says which nodes have updates, and a person accepts the note there."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import Browser, expect

from qlop.model.orders.active_orders import Orders
from qlop.model.status.view import View
from tests.daemon.web.views import Obedient
from tests.inherited.site import watched
from tests.page.browser import DESKTOP, PHONE, visiting
from tests.page.fixed_daemon import serving
from tests.page.test_watcher import operator_token
from tests.watch.protections.small_site import entered, plan_of
from tests.watch.protections.test_updates import AFTER_PATCH_S, days_later, publish

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]  # runs a browser


def month_without_patching(root: Path) -> View:
    with entered(watched, root, plan_of(nodes=3)) as site:
        site.do("apt pve3 repository enterprise")
        site.do("apt pve3 refresh")
        publish(site, "pve1", "pve2")
        site.do("apt pve2 upgrade", wait_s=AFTER_PATCH_S)
        days_later(site, 30)
        return replace(site.view(), orders=tuple, active_orders=Orders)


@pytest.fixture(scope="module")
def view(tmp_path_factory: pytest.TempPathFactory) -> View:
    with ThreadPoolExecutor(1) as thread:  # Playwright has the event loop of this thread.
        return thread.submit(month_without_patching, tmp_path_factory.mktemp("site")).result()


@pytest.mark.parametrize("screen", [DESKTOP, PHONE], ids=["desktop", "phone"])
def test_page_shows_the_updates_and_accepts_their_note(
    browser: Browser, view: View, screen: dict[str, Any], tmp_path: Path
) -> None:
    daemon = Obedient(seen=view)
    tokens = operator_token(tmp_path)
    with serving(daemon, tokens) as url, visiting(browser, url, **screen) as visit:
        page = visit.page
        visit.sign_in("act")
        line = page.locator(".safety", has_text="Updates of PVE")
        expect(line).to_be_visible()
        for text in ("waiting on pve1", "a reboot of pve2", "unknown on pve3"):
            expect(line).to_contain_text(text)
        expect(page.get_by_text("have waited for a month or more on pve1")).to_be_visible()
        expect(page.get_by_text("apt update && apt dist-upgrade")).to_be_visible()
        visit.check_accessibility()

        page.get_by_role("button", name="Accept risk").click()
        page.get_by_role("dialog").get_by_label("Reason").fill("pinned")
        page.keyboard.press("Enter")
        expect(page.get_by_role("dialog")).to_be_hidden()

    (order,) = daemon.given
    assert (order.subject, order.risk) == ("cluster", "updates")
    assert "pve2 kernel of 6.17.2-1-pve" in order.cause
