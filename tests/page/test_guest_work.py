"""The buttons Snapshot and Reset do their job in one dialog, which shows the result."""

from contextlib import contextmanager
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from tests.e2e.served import managed_vm, run_daemon, serve_site, service, spec, wait_until
from tests.page.browser import chromium, visiting
from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a browser

WAIT_MS = TIMEOUT_S * 1000
CHECK = "[{agent: true, interval: 1s, timeout: 1s, failures: 1, startPeriod: 1s}]"


@contextmanager
def ready_daemon(site):
    with run_daemon(site) as daemon:
        wait_until(
            lambda: any(getattr(record, "watched", ()) for record in site.records()),
            why=daemon.log,
        )
        yield daemon


def check_refusals(page, daemon, operator, reader):
    def post(route, token, **form):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        form = {"name": "web", "step": "take", "span": "1d", **form}
        address = f"http://127.0.0.1:{daemon.port}/page/{route}"
        if route == "progress":
            return page.request.get(address, headers=headers)
        return page.request.post(address, headers=headers, data=form)

    for route in ("snapshot", "reset", "progress"):
        assert post(route, reader).status == 403
        assert post(route, "").status in {401, 403}
    assert "replaced" in post("reset", operator, identity="10000/other").text()
    assert "no longer down" in post("reset", operator, was_down="yes").text()
    assert "not support snapshots" in post("snapshot", operator, name="raw").text()
    assert post("snapshot", operator, span="999999d").status == 409
    assert "changed" in post("snapshot", operator, step="delete", order="older").text()


def test_snapshot_is_taken_extended_and_deleted_and_a_hung_vm_is_reset(tmp_path):
    web = replace(managed_vm("web", 10000, agent="1"), running=True)
    raw = managed_vm("raw", 10001, scsi0="nas:1,format=raw")
    with serve_site(tmp_path, spec(web, raw), speed=10) as site:
        disks = "[{slot: scsi0, storage: nas, format: raw, size: 1GiB}]"
        site.declare(
            service("web", power="running", agent="true", health=CHECK),
            service("raw", disks=disks),
        )
        site.confirm_missing()
        site.environment["QLOP_WEB_TOKENS"] = str(tmp_path / "tokens")
        operator = site.qlop("token", "ani", "--operate").stdout.strip()
        reader = site.qlop("token", "director").stdout.strip()
        guest = site.cluster.world.guests[10000]
        with (
            ready_daemon(site) as daemon,
            chromium() as browser,
            visiting(browser, f"http://qlop.test:{daemon.port}/#/guest/web") as visit,
        ):
            page, dialog = visit.page, visit.page.locator("dialog")
            page.set_default_timeout(WAIT_MS)

            def press(label, within=page):
                within.get_by_role("button", name=label).click()

            visit.sign_in(operator)
            press("Snapshot: web")
            expect(dialog.get_by_label("Keep it for")).to_have_value("3d")
            expect(dialog.get_by_label("At the end")).to_have_value("delete")
            dialog.get_by_label("At the end").select_option("ask")
            dialog.get_by_label("Reason").fill("<b>vendor</b>")
            dialog.get_by_label("Suspend changes").select_option("4h")
            visit.check_accessibility()
            press("Snapshot", dialog)
            expect(dialog).to_contain_text("exists, and is kept", timeout=WAIT_MS)
            expect(dialog).to_contain_text("Then qlop asks whether to delete it.")
            assert len(guest.snapshots) == 1
            press("Close", dialog)
            expect(page.locator("main")).to_contain_text("<b>vendor</b>", timeout=WAIT_MS)
            check_refusals(page, daemon, operator, reader)
            press("Extend: web")
            press("Extend", dialog)
            expect(dialog).to_have_count(0)

            site.do("guest 10000 hang")
            page.goto(f"http://qlop.test:{daemon.port}/#/")
            summary = page.locator(".summary")
            expect(summary).to_contain_text("web fails its health checks", timeout=WAIT_MS)
            # The outage gets its own button only after five minutes of silence.
            expect(summary.get_by_role("button", name="Reset: web")).to_have_count(0)
            page.goto(f"http://qlop.test:{daemon.port}/#/guest/web")
            press("Reset: web")
            expect(dialog).to_contain_text("not written yet is lost")
            dialog.get_by_label("Reason").fill("hangs")
            press("Reset", dialog)
            expect(dialog).to_contain_text("and is healthy", timeout=WAIT_MS)
            press("Close", dialog)
            assert sum(route.endswith("/reset") for route in site.cluster.routes()) == 1

            press("Delete snapshot: web")
            press("Delete snapshot", dialog)
            wait_until(lambda: not guest.snapshots)
