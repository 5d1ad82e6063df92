"""The page says what would happen to a guest if its node died."""

from dataclasses import replace

import pytest
from playwright.sync_api import Browser, expect

from qlop.model.features.survive import SurviveState, SurviveStatus
from tests.page.browser import visiting
from tests.page.fixed_daemon import QUIET, serving
from tests.web.views import VIEW, Obedient

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]  # runs a browser


def test_guest_that_would_stay_down_needs_attention(browser: Browser) -> None:
    (guest,) = QUIET.subjects
    broken = SurviveStatus(
        guest=guest.name,
        service=guest.service,
        node="pve1",
        state=SurviveState.BROKEN,
        reason="No node has room.",
    )
    said = f"If pve1 dies now, {guest.name} stays down. No node has room."
    daemon = Obedient(seen=replace(VIEW, status=replace(QUIET, survive=(broken,))))

    with serving(daemon) as url, visiting(browser, url) as visit:
        expect(visit.page.get_by_text(said)).to_be_visible()
        visit.page.locator("table").get_by_role("link", name=guest.name).click()
        card = visit.page.get_by_role("region", name="If its node dies")
        expect(card).to_contain_text("Not ready")
        expect(card).to_contain_text(said)
