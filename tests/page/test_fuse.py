"""The dialog of an approval announces a fuse, and sends the fingerprint that it has shown."""

import json
from dataclasses import replace
from datetime import timedelta

import pytest
from playwright.sync_api import expect

from qlop.daemon.web.authorization import Right
from qlop.daemon.web.tokens import line_of
from qlop.model.plan.plan import TrippedFuse
from qlop.model.plan.preview import Foresight
from qlop.model.times.windows import Opening
from qlop.model.verdict import Held, Hold
from tests.daemon.web.views import VIEW, Obedient
from tests.page.browser import PHONE, visiting
from tests.page.fixed_daemon import QUIET, serving
from tests.page.hospital import GUESTS, declare, running_hospital
from tests.page.test_requests import LOSS

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a browser

FUSE = TrippedFuse(fingerprint="aaaa", message="Too many.", actions=frozenset({LOSS.id}))
FROZEN = Held(reason=Hold.FROZEN, message="ani froze all changes.")


def test_answer_covers_only_the_fuse_that_was_shown(browser, tmp_path):
    (tmp_path / "ani").write_text(line_of("act", Right.OPERATE))
    fuses = [FUSE]
    daemon = Obedient(
        seen=replace(
            VIEW,
            status=replace(QUIET, awaiting_approval=(LOSS,)),
            foresee=lambda *_: Foresight(expected_fuses=tuple(fuses), holds={LOSS.id: FROZEN}),
        )
    )
    with serving(daemon, tmp_path) as url, visiting(browser, url, **PHONE) as visit:
        page, dialog, visit.may_fail_to_load = visit.page, visit.page.locator("dialog"), True
        visit.sign_in("act")
        page.get_by_role("button", name="Approve now: db").tap()
        expect(dialog).to_contain_text("This approval trips a fuse.Too many.")
        expect(dialog).to_contain_text("held, also with your approval.ani froze all changes.")
        dialog.get_by_label("Reason").fill("why")
        dialog.get_by_label("To confirm").fill("db")
        dialog.get_by_label("Let these changes pass the fuse").check()

        fuses[0] = replace(FUSE, fingerprint="bbbb")
        dialog.get_by_role("button", name="Approve now").tap()
        expect(dialog).to_contain_text("would hold other changes now")
        assert daemon.given == []

        fuses[0] = FUSE
        dialog.get_by_role("button", name="Approve now").tap()
        expect(page.get_by_text("The order is stored.")).to_be_visible()

    approval, answer = daemon.given
    assert (answer.fuse, answer.actions, answer.by) == ("aaaa", FUSE.actions, approval.by)


def test_tonight_has_the_box_from_the_fourth_approval_on(browser, tmp_path):
    names = [*GUESTS][:5]
    with running_hospital(tmp_path) as hospital, visiting(browser, hospital.url) as visit:
        page, dialog = visit.page, visit.page.locator("dialog")
        box = dialog.get_by_label("Let these changes pass the fuse")
        warning = page.get_by_text("Guests that they interrupt: 5. Limit (policy.fuse): 3.")
        visit.sign_in(hospital.operator)
        declare(hospital.site, **dict.fromkeys(names, 6))
        expect(warning).to_be_visible(timeout=60_000)
        page.get_by_role("link", name="Plan").click()
        expect(page.get_by_role("heading", name="Plan", exact=True)).to_be_visible()
        expect(warning).to_be_visible()

        for number, name in enumerate(names, start=1):
            with page.expect_response("**/page/fuses"):
                page.get_by_role("button", name=f"Tonight, 01:00 WIB: {name}", exact=True).click()
            dialog.get_by_label("Reason").fill("more memory")
            expect(box).to_have_count(int(number > 3))
            if number > 3:
                expect(dialog).to_contain_text(f"interrupt up to {number} guests")
                box.check()
            dialog.get_by_role("button", name="Tonight").click()
            expect(dialog).to_have_count(0)

        expect(warning).to_have_count(0, timeout=30_000)
        orders = json.loads(hospital.site.qlop("status", "--json").stdout)["orders"]
        assert sum(order["kind"] == "approve" for order in orders) == len(names)


def test_fuse_of_the_night_is_answered_with_its_button(browser, tmp_path):
    (tmp_path / "ani").write_text(line_of("act", Right.OPERATE))
    since = VIEW.now + timedelta(hours=10)
    night = Opening(name="night", since=since, until=since + timedelta(hours=2))
    status = replace(QUIET, fuses=(replace(FUSE, opening=night),))
    daemon = Obedient(seen=replace(VIEW, status=status))
    with serving(daemon, tmp_path) as url, visiting(browser, url, **PHONE) as visit:
        page, dialog = visit.page, visit.page.locator("dialog")
        visit.sign_in("act")
        page.get_by_role("button", name="Approve for that time").tap()
        expect(dialog).to_contain_text("Window night")
        visit.check_accessibility()
        dialog.get_by_label("Reason").fill("planned")
        dialog.get_by_role("button", name="Approve for that time").tap()
        expect(page.get_by_text("The order is stored.")).to_be_visible()

    (answer,) = daemon.given
    assert (answer.fuse, answer.actions, answer.until) == ("aaaa", FUSE.actions, night.until)
