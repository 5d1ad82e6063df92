"""Measure how soon the page of a large cluster is readable in Chromium, and what an update costs.

Each visit begins with an empty cache. For comparison, the same browser opens the status as text.
"""

import statistics
from typing import Any

from playwright.sync_api import Browser

from bench import daemon, serve
from tests.e2e.served import free_port
from tests.page.browser import chromium, visiting

GUESTS = 3000
VISITS = 7

_NOTE_WHEN_DRAWN = """
window.drawn = new Promise((resolve) => {
  const look = () => document.querySelector("tbody tr, body > pre") && document.readyState !== "loading"
    ? setTimeout(() => resolve(performance.now() / 1000)) : requestAnimationFrame(look);
  requestAnimationFrame(look);
});
"""
_SIZES = "performance.getEntries().map((one) => [one.name, one.transferSize ?? 0])"


def measure() -> dict[str, Any]:
    """Return the figures. Sizes include the HTTP headers."""
    listen = f"127.0.0.1:{free_port()}"
    url = f"http://{listen}/"
    with serve.serving(GUESTS) as served, chromium() as browser:
        daemon.write_manifests(served.directory / "desired-state", GUESTS)
        settings = {"QLOP_WEB_LISTEN": listen, "QLOP_WEB_TOKENS": str(served.directory / "none")}
        with daemon.running(served, GUESTS, settings):
            with visiting(browser, url) as visit:
                converged = visit.page.get_by_role("definition").nth(2)
                converged.get_by_text(f"{GUESTS:,}", exact=True).wait_for(timeout=600_000)
            visits = [_visit(browser, url) for _ in range(VISITS)]
            text_s = [_visit(browser, f"{url}status?as=text")[0] for _ in range(VISITS)]
    seconds, sizes = [one for one, _ in visits], visits[-1][1]
    return {
        "guests": GUESTS,
        "readable_p50_s": statistics.median(seconds),
        "readable_max_s": max(seconds),
        "ratio_to_text": statistics.median(seconds) / statistics.median(text_s),
        "first_visit_kb": sum(sizes.values()) / 1000,
        "update_kb": sizes[f"{url}page/overview?"] / 1000,
    }


def _visit(browser: Browser, url: str) -> tuple[float, dict[str, int]]:
    """Return the seconds until guests are on the screen, and the bytes of each request."""
    with browser.new_page() as page:
        page.add_init_script(_NOTE_WHEN_DRAWN)
        page.wait_for_timeout(1000)  # Chromium is still busy with its new window.
        page.goto(url)
        return page.evaluate("drawn"), dict(page.evaluate(_SIZES))
