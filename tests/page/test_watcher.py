"""The page of a watcher shows what is down."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest
from playwright.sync_api import Browser, expect

from qlop.model.status.view import View
from tests.features.oversight.test_facts import GUESTS
from tests.features.oversight.watch_desk import watch_desk
from tests.features.risks.office import spec_of
from tests.page.browser import visiting
from tests.page.fixed_daemon import serving
from tests.web.views import Obedient

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]  # runs a browser


def bad_day(root: Path) -> View:
    with watch_desk(root, spec_of(GUESTS)) as desk, desk.daemon():
        desk.do("zpool pve1 rpool DEGRADED")
        desk.do("guest 101 crash")
        desk.do("guest 100 hang", 500)
        return replace(desk.view(), orders=tuple)


def test_page_of_a_watcher_shows_unmanaged_guests_and_pools(
    browser: Browser, tmp_path: Path
) -> None:
    with ThreadPoolExecutor(1) as thread:  # Playwright has the event loop of this thread.
        view = thread.submit(bad_day, tmp_path).result()
    with serving(Obedient(seen=view)) as url, visiting(browser, url) as visit:
        expect(visit.page.get_by_role("heading", level=1)).to_have_text("2 guests are down")
        for text in ("erp (100) does not answer", "crm (101) is not running", "is DEGRADED"):
            expect(visit.page.get_by_text(text)).to_be_visible()
