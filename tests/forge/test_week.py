"""A team whose ``main`` is protected works for a week, with the real Gitea."""

import pytest

from tests.e2e.served import wait_until
from tests.forge.gitea import ROBOT
from tests.forge.team import Team, at_work

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(1200)]  # runs Gitea

ERP, WIKI = 104, 121
OWN_BRANCH = "qlop/main/erp-app"


def test_week_of_pull_requests(tmp_path):
    with at_work(tmp_path, "erp-app", "wiki") as team:
        number = request_with_a_typo_is_red(team)
        merged = corrected_request_is_merged(team, number)
        merge_is_reverted(team, merged)
        change_in_the_gui_becomes_a_request(team)


def request_with_a_typo_is_red(team: Team) -> int:
    team.begin("more-memory")
    commit = team.edit("wiki.yaml", "memory: 1GiB", "memroy: 2GiB")
    number = team.forge.open_request("more-memory")

    has_passed, text = team.check(commit)

    assert (has_passed, text.startswith("**This check fails:**")) == (False, True), text
    assert "memroy" in text
    assert not team.forge.try_merge(number).ok
    return number


def corrected_request_is_merged(team: Team, number: int) -> str:
    team.edit("wiki.yaml", "memroy", "memory")
    backup = "spec:\n  backup: {schedule: '02:30', storage: nas, keep: {daily: 7, weekly: 4}}\n"
    commit = team.edit("erp-app.yaml", "spec:\n", backup)

    has_passed, text = team.check(commit)

    assert has_passed, text
    assert ("2GiB" in text, "02:30" in text) == (True, True), text
    wait_until(lambda: "02:30" in "".join(team.forge.comments(number)))
    assert team.guest(WIKI).config["memory"] == "1024"

    merged = team.forge.merge(number)
    is_complete, text = team.job("report", merged)

    assert is_complete, text
    assert team.guest(WIKI).config["memory"] == "2048"
    history = team.site.qlop("history", "wiki").stdout
    assert "Edit wiki.yaml" in history, history
    return merged


def merge_is_reverted(team: Team, merged: str) -> None:
    team.begin("revert")
    team.clone.git("revert", "--no-commit", "--mainline", "1", merged)
    commit = team.clone.push({}, "Revert the merge")
    number = team.forge.open_request("revert")

    has_passed, text = team.check(commit)

    assert (has_passed, "backup" in text) == (True, True), text
    is_complete, text = team.job("report", team.forge.merge(number, "rebase"))
    assert is_complete, text
    assert team.guest(WIKI).config["memory"] == "1024"


def change_in_the_gui_becomes_a_request(team: Team) -> None:
    def status() -> str:
        return "".join(team.site.qlop("status").stdout.split())

    def state() -> object:
        """Return the guest without its notes, in which qlop records the keys of the manifest."""
        guest = team.guest(ERP)
        return {**guest.config, "description": ""}, {**guest.pending}, id(guest.run)

    main = team.forge.branches()["main"]
    node = team.guest(ERP).node
    team.site.do(f"root {node} qm set {ERP} --onboot 0")
    link = f"{team.forge.repository_url}/pulls/new/{OWN_BRANCH}"
    wait_until(lambda: link in status(), why=status)
    first = team.forge.branches()[OWN_BRANCH]
    number = team.forge.open_request(OWN_BRANCH)

    team.site.do(f"root {node} qm set {ERP} --tags 'finance;qlop'")
    wait_until(lambda: f"{team.forge.repository_url}/pulls/{number}" in status(), why=status)
    branches = team.forge.branches()
    assert (branches["main"], branches[OWN_BRANCH] != first) == (main, True)

    has_passed, text = team.check(branches[OWN_BRANCH])
    assert (has_passed, "finance" in text) == (True, True), text
    before = state()
    is_complete, text = team.job("report", team.forge.merge(number, "squash"))

    assert is_complete, text
    wait_until(lambda: "2/2guestsmatch" in status() and "Tokeepit" not in status(), why=status)
    wait_until(lambda: OWN_BRANCH not in team.forge.branches())
    config = team.guest(ERP).config
    assert (config["onboot"], "finance" in config["tags"]) == ("0", True)
    assert state() == before
    assert team.forge.tokens[ROBOT] not in status()
