"""A change in PVE is kept with the page's patch, or with the command in a checkout of git."""

import contextlib
import subprocess
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.e2e.served import managed_vm, run_daemon, serve_site, service, spec, wait_until
from tests.page.browser import chromium, visiting
from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a browser


def git(folder: Path, *words: str) -> str:
    command = ["git", "-C", folder, "-c", "user.name=Ani", "-c", "user.email=ani@example.org"]
    return subprocess.run([*command, *words], capture_output=True, text=True, check=True).stdout


def test_page_and_command_make_the_same_edit_in_the_own_checkout(tmp_path):
    server, clone = tmp_path, tmp_path / "clone"
    with serve_site(tmp_path, spec(managed_vm("web", 10000, memory="1024")), speed=10) as site:
        site.declare(service("web", memory="1GiB", changes="{byHand: ask}"))
        site.confirm_missing()
        for words in ("init -b main", "add desired", "commit -m first", f"clone . {clone}"):
            git(server, *words.split())
        (file,) = (clone / "desired").iterdir()
        first = file.read_text()
        site.environment.pop("QLOP_DESIRED_STATE", None)
        site.environment |= {
            "QLOP_GIT_URL": str(server),
            "QLOP_GIT_PATH": "desired",
            "QLOP_WEB_TOKENS": str(tmp_path / "tokens"),
        }
        operator = site.qlop("token", "ani", "--operate").stdout.strip()
        reader = site.qlop("token", "director").stdout.strip()
        with run_daemon(site) as daemon:
            wait_until(
                lambda: any(getattr(one, "watched", ()) for one in site.records()), why=daemon.log
            )
            site.do(f"root {site.cluster.world.guests[10000].node} qm set 10000 --memory 2048")
            url = f"http://qlop.test:{daemon.port}/#/guest/web"
            with chromium() as browser, visiting(browser, url) as visit:
                page = visit.page
                visit.sign_in(operator)
                page.get_by_role("button", name="Keep: web").click(timeout=TIMEOUT_S * 1000)
                expect(page.locator("dialog")).to_contain_text(
                    "memory: 2GiB", timeout=TIMEOUT_S * 1000
                )
                expect(page.locator("dialog")).to_contain_text("do not allow qlop to write")
                assert "\n+  memory: 2GiB\n" in page.locator(".patch pre").inner_text()
                visit.check_accessibility()
                with page.expect_download() as download:
                    page.get_by_role("button", name="Download").click()
                git(clone, "apply", str(download.value.path()))
                address = f"http://127.0.0.1:{daemon.port}/page/patch?name=web"
                as_reader = page.request.get(
                    address, headers={"Authorization": f"Bearer {reader}"}
                )
                assert (as_reader.status, page.request.get(address).status) == (403, 401)
            assert file.read_text() == first.replace("memory: 1GiB", "memory: 2GiB")

            file.write_text(
                uncommitted := first.replace("byHand: ask", "byHand: ask, removed: keep")
            )
            elsewhere = site.qlop("keep", "web", "--checkout", "/")
            with contextlib.chdir(clone):
                done = site.qlop("keep", "web")

    assert (elsewhere.returncode, "is no checkout" in elsewhere.stderr) == (1, True)
    assert 'git commit -am "Keep the changes of web" && git push' in done.stdout, done.stderr
    assert file.read_text() == uncommitted.replace("memory: 1GiB", "memory: 2GiB")
    assert git(clone, "status", "-sb") == f"## main...origin/main\n M desired/{file.name}\n"
    assert git(server, "diff") == ""
