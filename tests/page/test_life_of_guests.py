"""A colleague without a shell adopts a guest, claims it, and says that it was deleted on purpose."""

import pytest
from playwright.sync_api import expect

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from tests.e2e.served import managed_vm, serve_site, service, spec, wait_until
from tests.e2e.writing_site import git, writing_daemon
from tests.page.browser import chromium, visiting

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a browser


def test_each_step_from_creation_to_deletion_takes_one_dialog(tmp_path):
    with serve_site(tmp_path, spec(managed_vm("web", 10000)), speed=10) as site:
        site.declare(service("web"))
        site.environment["QLOP_WEB_TOKENS"] = str(tmp_path / "tokens")
        token = site.qlop("token", "ani", "--operate").stdout.strip()
        guests = site.cluster.world.guests
        with (
            writing_daemon(site) as (daemon, server),
            chromium() as browser,
            visiting(browser, f"http://qlop.test:{daemon.port}/") as visit,
        ):
            page, dialog = visit.page, visit.page.locator("dialog")

            def press(label, shown):
                page.get_by_role("button", name=f"{label}: shop").click()
                expect(dialog).to_contain_text(shown)
                visit.check_accessibility()
                dialog.get_by_role("button", name=label).click()
                expect(dialog).to_have_count(0)

            def is_managed():
                return "service=shop" in guests[130].config.get("description", "")

            options = {
                "vmid": "130",
                "name": "shop",
                "scsi0": "nas:1",
                "description": "<b>till</b>",
            }
            create = Step(method="POST", path="/nodes/pve1/qemu", params=options)
            colleague.act(site.cluster, "budi@pve", [create])
            visit.sign_in(token)
            press("Adopt", "The notes stay")
            wait_until(is_managed)
            assert "shop.yaml" in git(server, "ls-tree", "-r", "main")
            expect(page.locator(".totals")).to_contain_text("manifests2 of 2")

            site.do("root pve1 qm set 130 --description '<b>till</b>'")
            press("Claim 130", "service=shop index=1 vmid=130")
            wait_until(is_managed)
            expect(page.locator(".totals")).to_contain_text("manifests2 of 2")

            site.do("guest 130 delete by budi@pve")
            needs_you = page.get_by_role("region", name="Needs you")
            expect(
                needs_you.get_by_role("button", name="Deleted on purpose: shop")
            ).to_be_visible()
            expect(needs_you.get_by_role("button", name="Restore: shop")).to_have_count(0)
            press("Deleted on purpose", "no backup is deleted")
            expect(needs_you).not_to_contain_text("shop")

    assert "shop.yaml" not in git(server, "ls-tree", "-r", "main")
    assert git(server, "log", "-2", "--format=%an").split() == ["ani", "ani"]
