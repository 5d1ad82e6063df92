"""The overview fits a small laptop, in both languages and with a wide font."""

import contextlib
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from tests.daemon.web.views import Obedient
from tests.inherited.site import adopted, watched
from tests.page.browser import PHONE, visiting
from tests.page.fixed_daemon import serving
from tests.page.test_calm_and_dead import seen

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]  # runs a browser

LAPTOP = {"viewport": {"width": 1280, "height": 800}}
WITH_SCROLLBAR = {"viewport": {"width": 1265, "height": 800}}
LANGUAGES = pytest.mark.parametrize("locale", ["en-US", "id-ID"])
LONGEST = "patient-records-database-replica.hospital.example.org-1"
NAMES = {"lis": "apm-registration", "pacs": "radiologyarchiveviewer", "billing": LONGEST}
RELEASED = ("dns", "print", "wiki")
BROKEN_WORDS = """() => {
  const broken = [];
  const texts = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
  while (texts.nextNode()) {
    for (const word of texts.currentNode.data.matchAll(/[\\p{L}\\d]+/gu)) {
      const range = new Range();
      range.setStart(texts.currentNode, word.index);
      range.setEnd(texts.currentNode, word.index + word[0].length);
      const lines = new Set([...range.getClientRects()].map((box) => box.top));
      if (lines.size > 1 && !texts.currentNode.parentElement.closest(HIDDEN)) broken.push(word[0]);
    }
  }
  return broken;
}""".replace("HIDDEN", "'.unseen, .unread, .unmeasured'")
STICKING_OUT = """cells => cells.filter(
  (cell) => cell.getBoundingClientRect().right > cell.closest(".card").getBoundingClientRect().right - 15
).map((cell) => cell.textContent)"""
CUT = "parts => parts.filter((part) => part.scrollWidth > part.clientWidth).map((part) => part.textContent)"
HEIGHTS = "rows => rows.map((row) => row.offsetHeight)"
ONE_LINE_PX = 34


def play(root):
    days = SimpleNamespace()
    for kind in ("adopted", "watched"):
        (root / kind).mkdir()
    with adopted(root / "adopted") as site:
        days.calm = seen(site)
        site.type(f"qlop release {' '.join(RELEASED)} -r vendor")
        site.wait(60)
        days.released = seen(site)
        site.do("node pve3 down", wait_s=400)
        days.dead = seen(site)
    with watched(root / "watched") as site:
        site.in_gui("mail", "PUT", "/config", tags="production;patient-data;dmz;linux;nightly")
        site.do(f"guest {site.guest('pacs').vmid} load disk 99")
        for name, longer in NAMES.items():
            site.in_gui(name, "PUT", "/config", name=longer)
        site.wait(1200)
        days.long_names = seen(site)
        site.do("node pve3 down", wait_s=400)
        days.long_names_down = seen(site)
    return days


@pytest.fixture(scope="module")
def days(tmp_path_factory):
    with ThreadPoolExecutor(1) as thread:  # Playwright has the event loop of this thread.
        return thread.submit(play, tmp_path_factory.mktemp("layout")).result()


@contextlib.contextmanager
def in_wide_font(browser, view, **options):
    with serving(Obedient(seen=view)) as url, visiting(browser, url, **options) as visit:
        expect(visit.page.locator(".guests tbody tr").first).to_be_attached()
        visit.page.evaluate("document.body.style.fontFamily = 'DejaVu Sans'")
        yield visit


@LANGUAGES
@pytest.mark.parametrize("day", ["calm", "released", "long_names"])
def test_guest_takes_one_line_and_twelve_are_in_the_first_screen(browser, days, day, locale):
    with in_wide_font(browser, getattr(days, day), locale=locale, **LAPTOP) as visit:
        rows = visit.page.locator(".guests tbody tr")
        without_reason = rows.filter(has=visit.page.locator(".why:empty"))

        expect(rows.nth(11)).to_be_in_viewport(ratio=1)
        assert max(without_reason.evaluate_all(HEIGHTS)) <= ONE_LINE_PX


@LANGUAGES
@pytest.mark.parametrize("device", [WITH_SCROLLBAR, PHONE], ids=["laptop", "phone"])
@pytest.mark.parametrize("day", ["dead", "long_names", "long_names_down"])
def test_no_word_breaks_and_nothing_sticks_out(browser, days, day, device, locale):
    with in_wide_font(browser, getattr(days, day), locale=locale, **device) as visit:
        assert visit.page.evaluate(BROKEN_WORDS) == []
        assert visit.page.locator(".guests tbody :is(th, td)").evaluate_all(STICKING_OUT) == []
        visit.check_accessibility()


@LANGUAGES
def test_only_a_very_long_name_is_shortened_and_keeps_its_end(browser, days, locale):
    with in_wide_font(browser, days.long_names, locale=locale, **LAPTOP) as visit:
        page = visit.page
        expect(page.locator(".state .warn")).to_have_count(1)  # The widest state.

        assert page.locator("tbody th a span").evaluate_all(CUT) == [LONGEST[:-6]]
        expect(page.get_by_role("link", name=LONGEST, exact=True)).to_have_attribute(
            "title", LONGEST
        )


def test_reason_of_many_guests_stands_once_and_its_guests_point_to_it(browser, days):
    with in_wide_font(browser, days.released, **LAPTOP) as visit:
        table = visit.page.locator(".guests")
        marked = table.locator("th[data-reason='1'] a")

        expect(table.get_by_text("Released from qlop")).to_have_count(1)
        expect(marked).to_have_text([*RELEASED])
        expect(marked.first).to_have_accessible_description("1Released from qlop")

        visit.page.get_by_role("searchbox").fill("wiki")
        expect(table.locator(".why")).to_have_text(["Released from qlop"])
        expect(table.locator(".reasons")).to_have_count(0)


def test_reasons_that_differ_only_in_the_vmid_are_one(browser, days):
    with in_wide_font(browser, days.dead, **LAPTOP) as visit:
        table = visit.page.locator(".guests")

        expect(table.locator(".reasons").get_by_text("could not be read")).to_have_count(1)
        expect(table.locator("tr", has_text="billing").locator(".why")).to_be_empty()
        expect(table.locator("tr", has_text="erp-db").locator(".why")).to_contain_text("replica")


def test_phone_has_only_the_reasons_of_the_guests_that_it_shows(browser, days):
    with in_wide_font(browser, days.released, **PHONE) as visit:
        table = visit.page.locator(".guests")
        expect(table.locator(".reasons")).to_have_count(0)

        table.get_by_role("button", name="Show 21 more").tap()
        expect(table.locator(".reasons li")).to_have_text(["Released from qlop"])
