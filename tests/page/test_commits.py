"""The page names the commit in force and a refused one, and reads the journal only on a click."""

import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from qlop.model.desired.commit import Refused
from qlop.model.ids import NodeName
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import Orders
from tests.daemon.web.views import VIEW, Obedient
from tests.inherited.site import adopted
from tests.page.browser import PHONE, visiting
from tests.page.fixed_daemon import QUIET, serving

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a browser

SUBJECT = "Set <b>keys</b> `everywhere`"
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb0nYb1dJ6mWq3o0mJ0b1m0H3nq1m9mY8q6r0m3pXyZ ani"


def refused_after_a_change(root):
    """Return the view of the daemon, and the ids that git gave to both commits."""
    with adopted(root, "erp-app", "wiki") as site:
        site.add("wiki", f"{{memory: 3GiB, container: {{sshKeys: ['{KEY}']}}}}")
        site.type(f"git commit -q --allow-empty -m '{SUBJECT}' && git push -q")
        site.wait(60)
        site.manifest("wiki").write_text(site.manifest("wiki").read_text() + "  memroy: 4GiB\n")
        site.push("Give wiki more memory")
        site.wait(30)
        view = site.view()
        records = view.records()
        ids = subprocess.check_output(
            ["git", "rev-list", "-2", "HEAD"], cwd=site.clone, text=True
        ).split()
        return replace(view, orders=tuple, active_orders=Orders, records=lambda *_: records), *(
            one[:10] for one in ids
        )


def test_phone_shows_both_commits_and_the_outcomes_after_a_click(browser, tmp_path):
    with ThreadPoolExecutor(1) as thread:  # Playwright has the event loop of this thread.
        view, refused, in_force = thread.submit(refused_after_a_change, tmp_path).result()
    reads = []
    counting = replace(view, records=lambda *wanted: reads.append(wanted) or view.records())
    with serving(Obedient(seen=counting)) as url, visiting(browser, url, **PHONE) as visit:
        page = visit.page
        top = page.get_by_role("list", name="Manifests")
        expect(top).to_contain_text(f"In force {in_force} {SUBJECT}")
        expect(top).to_contain_text(f"Refused {refused} Give wiki more memory")
        expect(top.get_by_text("memroy")).to_be_in_viewport()
        visit.check_accessibility()
        assert not reads

        page.get_by_role("link", name="Last commits").tap()
        expect(page.locator(".report").first).to_contain_text(SUBJECT)
        edit = page.locator(".report", has_text="Edit wiki")
        expect(edit).to_contain_text("Complete")
        expect(edit.get_by_role("listitem").filter(has_text="memory")).to_contain_text(
            "Takes effect"
        )
        keys = edit.get_by_role("listitem").filter(has_text="container.sshKeys")
        expect(keys).to_contain_text("Only for a new guest")
        visit.check_accessibility()
        with page.expect_response("**/page/commits?*"):
            pass
        assert len(reads) == 1


def test_directory_has_no_commit_but_its_errors(browser):
    errors = tuple(Finding.error("invalid", f"Error {number}.") for number in range(5))
    status = replace(QUIET, commit=None, refused=Refused(commit=None, errors=errors))
    daemon = Obedient(seen=replace(VIEW, status=status, records=lambda *_: ()))
    with serving(daemon) as url, visiting(browser, url) as visit:
        page, top = visit.page, visit.page.get_by_role("list", name="Manifests")
        expect(top).to_contain_text("Refused The newest manifests")
        expect(top).to_contain_text("2 more errors.")
        expect(top.get_by_role("link")).to_have_count(0)

        daemon.seen = replace(daemon.seen, status=replace(QUIET, commit=None, only_watches=True))
        page.goto(f"{url}#/commits")
        expect(page.locator(".empty")).to_have_text("qlop only watches")
        expect(top).to_have_count(0)


def test_node_that_has_not_joined_is_not_called_offline(browser):
    new = replace(QUIET.nodes[0], name=NodeName("pve4"), online=False, is_member=False)
    view = replace(VIEW, status=replace(QUIET, nodes=(*QUIET.nodes, new)))
    with serving(Obedient(seen=view)) as url, visiting(browser, url) as visit:
        expect(visit.page.locator("h1")).to_have_text("Node pve4 is not in the cluster")
        expect(visit.page.locator(".summary")).not_to_contain_text("offline")
