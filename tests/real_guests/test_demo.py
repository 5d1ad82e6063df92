"""``scripts/demo --real``: the whole example hospital, seen with a browser."""

import contextlib
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import expect

from pvesim.real.network import closed_network
from tests.e2e.served import ROOT, clean_environment, wait_until
from tests.page.browser import chromium, visiting

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(900)]


@contextlib.contextmanager
def real_demo(home: Path) -> Iterator[dict[str, str]]:
    """Run the demo until it has converged, and yield the addresses that it has printed."""
    log = home / "output"
    with (
        log.open("wb") as output,
        subprocess.Popen(
            [sys.executable, "-m", "qlop", "demo", "--real", "--port=0", "--speed=20"],
            cwd=ROOT,
            env=clean_environment({"XDG_RUNTIME_DIR": str(home), "TMPDIR": str(home)}),
            stdout=output,
            stderr=output,
        ) as demo,
    ):
        try:
            wait_until(
                lambda: demo.poll() is not None or b"13/13 guests match" in log.read_bytes(),
                within_s=800,
                why=lambda: log.read_text()[-4000:],
            )
            assert demo.poll() is None, log.read_text()[-4000:]
            yield dict(re.findall(r"(?m)^(.+?)  +(http://\S+)$", log.read_text()))
        finally:
            demo.terminate()
    assert demo.returncode == 0
    assert "Traceback" not in log.read_text()


def test_wards_reach_simrs_and_attacks_and_the_internet_do_not(tmp_path: Path) -> None:
    with closed_network(), real_demo(tmp_path) as pages, chromium() as browser:
        with visiting(browser, pages["SIMRS from a ward"]) as visit:
            page = visit.page
            for replica in ("simrs-1", "simrs-2", "simrs-3"):
                text = f"Server {replica} answers the client 10.10.60.5."
                assert any(page.reload() and text in page.content() for _ in range(9))
            page.get_by_label("Patient").fill("Sari")
            page.get_by_role("button").click()
            expect(page.get_by_role("status")).to_have_text("Sari is registered.")
            visit.may_fail_to_load = True
            with page.expect_response(re.compile("patient=")) as attack:
                page.get_by_text("SQL injection").click()
            assert attack.value.status == 403

        page = browser.new_page()
        answers = [page.goto(pages[name]) for name in ("SIMRS from outside", "APM from outside")]
        assert [answer and answer.status for answer in answers] == [403, 200]
        assert "the client 198.51.100.7." in page.content()
