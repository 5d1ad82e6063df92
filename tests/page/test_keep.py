"""The buttons Keep and Undo decide about a change that was made in PVE."""

import pytest
from playwright.sync_api import expect

from tests.e2e.served import managed_vm, serve_site, service, spec, wait_until
from tests.e2e.writing_site import git, writing_daemon
from tests.page.browser import chromium, visiting
from tests.sources.write import protection
from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a browser

WAIT_MS = TIMEOUT_S * 1000


def test_keep_commits_only_the_edit_that_was_shown_and_undo_commits_nothing(tmp_path):
    names = ("app", "db", "web")
    guests = (managed_vm(name, vmid) for vmid, name in enumerate(names, 10000))
    with serve_site(tmp_path, spec(*guests), speed=10) as site:
        site.declare(*(service(name, changes="{byHand: ask}") for name in names))
        site.environment["QLOP_WEB_TOKENS"] = str(tmp_path / "tokens")
        operator = site.qlop("token", "ani", "--operate").stdout.strip()
        reader = site.qlop("token", "director").stdout.strip()
        with (
            writing_daemon(site) as (daemon, server),
            chromium() as browser,
            visiting(browser, f"http://qlop.test:{daemon.port}/") as visit,
        ):
            for words in (
                "set 10000 --memory 1024",
                "set 10001 --scsi1 nas:5",
                "set 10002 --memory 2048",
            ):
                site.do(f"root pve1 qm {words}")
            page, dialog = visit.page, visit.page.locator("dialog")
            page.set_default_timeout(WAIT_MS)
            keep = dialog.get_by_role("button", name="Keep")
            visit.sign_in(operator)
            page.get_by_role("button", name="Keep: web").click()
            expect(dialog).to_contain_text("memory: 2GiB", timeout=WAIT_MS)
            assert "Approve" not in page.locator("main").inner_text()
            visit.check_accessibility()

            site.do("root pve1 qm set 10002 --memory 3072")
            expect(page.locator(".approval").last).to_contain_text("3GiB", timeout=WAIT_MS)
            keep.click()
            expect(dialog).to_contain_text("memory: 3GiB", timeout=WAIT_MS)
            expect(dialog).to_contain_text("has changed since you saw")
            address = f"http://127.0.0.1:{daemon.port}/keep"
            for token, status in ((reader, 403), ("wrong", 401), (operator, 400)):
                headers = {"Authorization": f"Bearer {token}"}
                assert (
                    page.request.post(address, headers=headers, data={"name": "web"}).status
                    == status
                )
            assert git(server, "log", "--format=%s") == "first\n"

            keep.click()
            page.get_by_role("button", name="Keep: db").click()
            keep.click()
            page.get_by_role("button", name="Undo: app").click()
            expect(dialog).to_contain_text("The guest is not interrupted.")
            dialog.get_by_label("Reason").fill("a mistake")
            dialog.get_by_role("button", name="Undo").click()
            wait_until(lambda: site.cluster.world.guests[10000].config["memory"] == "512")

    added = [one for one in git(server, "diff", "main~2", "main").splitlines() if one[:2] == "+ "]
    disks, memory = added
    assert ("scsi1" in disks, "5GiB" in disks, memory) == (True, True, "+  memory: 3GiB")
    assert "ani" in git(server, "log", "-1", "--format=%b")


def test_keep_shows_the_link_of_a_protected_branch(tmp_path):
    link = f"{protection.LINKS}qlop/main/desired/app"
    with serve_site(tmp_path, spec(managed_vm("app", 10000)), speed=10) as site:
        site.declare(service("app", changes="{byHand: ask}"))
        site.environment["QLOP_WEB_TOKENS"] = str(tmp_path / "tokens")
        operator = site.qlop("token", "ani", "--operate").stdout.strip()
        with (
            writing_daemon(site) as (daemon, server),
            chromium() as browser,
            visiting(browser, f"http://qlop.test:{daemon.port}/") as visit,
        ):
            protection.protect(server)
            site.do("root pve1 qm set 10000 --memory 1024")
            page = visit.page
            dialog = page.locator("dialog")
            page.set_default_timeout(WAIT_MS)
            visit.sign_in(operator)
            page.get_by_role("button", name="Keep: app").click()

            dialog.get_by_role("button", name="Keep").click()

            expect(dialog).to_contain_text(f"not in force yet: open {link}", timeout=WAIT_MS)
            dialog.get_by_role("button", name="Close").click()
            expect(page.locator(".approval")).to_contain_text(link, timeout=WAIT_MS)
