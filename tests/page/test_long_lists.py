"""In a long list of guests, a person finds a row, keeps the place, and can choose each guest."""

from dataclasses import replace

import pytest
from playwright.sync_api import expect

from qlop.model.features.risks import GuestAtRisk, Risk, RiskKind, RiskReport
from qlop.model.observed.usage import Load
from tests.daemon.web.views import Obedient
from tests.page.browser import visiting
from tests.page.fixed_daemon import large_cluster, serving
from tests.page.test_watcher import operator_token

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(600)]  # runs a browser


def cluster_of(count: int):
    """Return a cluster with so many guests, which all work."""
    view = large_cluster()
    working = [guest for guest in view.status.subjects if guest.node != "pve07"]
    nodes = tuple(node for node in view.status.nodes if node.online)
    status = replace(view.status, nodes=nodes, subjects=tuple(working[:count]))
    return replace(view, status=status)


def test_next_shows_the_first_row_and_back_returns_to_the_place(browser):
    with serving(Obedient(seen=cluster_of(250))) as url, visiting(browser, url) as visit:
        page, names = visit.page, visit.page.locator("tbody a")
        page.get_by_role("button", name="Next").click()
        expect(page.get_by_text("51\N{EN DASH}100 of 250")).to_be_visible()
        expect(names.first).to_be_in_viewport()

        name = names.nth(45).inner_text()
        names.nth(45).click()
        expect(page.get_by_role("heading", level=1)).to_have_text(name)
        page.go_back()
        expect(page.get_by_role("link", name=name)).to_be_in_viewport()

        page.get_by_role("link", name=name).click()
        page.get_by_role("link", name="Overview").click()
        expect(page.get_by_role("heading", name="Nothing is down")).to_be_in_viewport()


def test_enter_in_the_search_waits_for_the_new_list(browser):
    with serving(Obedient(seen=cluster_of(250))) as url, visiting(browser, url) as visit:
        # Both happen in one turn of the browser, so no answer can arrive between them.
        visit.page.get_by_role("searchbox").evaluate("""field => {
          field.focus();
          field.value = "app-0201";
          field.dispatchEvent(new Event("input"));
          field.dispatchEvent(new KeyboardEvent("keydown", { key: "Enter", bubbles: true }));
        }""")

        expect(visit.page.get_by_role("link", name="app-0201")).to_be_focused()


def test_bookmark_shows_its_node_although_the_node_is_gone(browser):
    daemon = Obedient(seen=cluster_of(3))
    with serving(daemon) as url, visiting(browser, f"{url}#/?node=old") as visit:
        expect(visit.page.get_by_text("No guests found.")).to_be_visible()
        expect(visit.page.get_by_label("Node", exact=True)).to_have_value("old")


def test_percentages_are_those_of_the_commands(browser):
    view = cluster_of(3)
    shares = dict(zip((10_000, 10_001, 10_002), (0.125, 0.1254, 0.1346), strict=True))
    loads = {
        vmid: Load(cpu=share, memory_used_bytes=1, memory_bytes=2)
        for vmid, share in shares.items()
    }
    status = replace(view.status, usage=replace(view.status.usage, guests=loads))
    with (
        serving(Obedient(seen=replace(view, status=status))) as url,
        visiting(browser, url) as visit,
    ):
        cells = visit.page.locator("td[data-label=CPU]")

        expect(cells).to_have_text([f"{share:.0%}" for share in shares.values()])


def test_dialog_says_that_its_list_is_cut_and_an_open_list_has_all_guests(browser, tmp_path):
    view = cluster_of(180)
    guests = tuple(
        GuestAtRisk(name=guest.name, vmid=guest.vmid, node=guest.node, is_managed=True)
        for guest in view.status.subjects
    )
    risk = Risk(
        kind=RiskKind.NO_RECENT_BACKUP,
        message="No recent backup",
        remedy="Make one now:",
        guests=guests,
        commands=tuple(f"vzdump {guest.vmid}" for guest in guests),
    )
    report = RiskReport(running={}, backed_up=0, risks=(risk,))
    status = replace(view.status, backups=(), risks=report)
    daemon = Obedient(seen=replace(view, status=status))
    with serving(daemon, operator_token(tmp_path)) as url, visiting(browser, url) as visit:
        page, dialog = visit.page, visit.page.get_by_role("dialog")
        needed = page.get_by_role("region", name="Needs you")
        visit.sign_in("act")
        needed.get_by_role("button", name="Accept risk").click()
        expect(dialog).to_contain_text("This list has only the first 50 of 180.")
        page.keyboard.press("Escape")

        needed.get_by_role("button", name="Show 177 more").click()
        expect(needed.get_by_role("link")).to_have_count(180)
        needed.get_by_role("button", name="Accept risk").click()
        expect(dialog.get_by_role("option")).to_have_count(180)
        expect(dialog).not_to_contain_text("only the first")
