"""Approvals and the history name the commit that changed a service, and not the last one of a push."""

import json

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_bug_in_a_view import get
from tests.inherited.test_pull_requests import git

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

SOCKETS = "cores: 2", "cores: 2\n    sockets: 2"


def commit(site, name, edit, subject, author):
    old, new = edit
    file = site.manifest(name)
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new, 1))
    site.type(f"git add -A && GIT_AUTHOR_NAME={author} git commit -qm '{subject}'")


def edit_wiki(site, memory="2GiB"):
    commit(site, "wiki", ("memory: 1GiB", f"memory: {memory}"), "More for wiki", "Citra")


def together(site):
    commit(site, "intranet", SOCKETS, "Two sockets", "Budi")
    edit_wiki(site)


def by_merge(site):
    site.type("git checkout -qb request")
    commit(site, "intranet", SOCKETS, "Two sockets", "Budi")
    site.type("git checkout -q -")
    edit_wiki(site)
    site.type("git merge -q --no-ff --no-edit request")


def by_defaults(site):
    defaults = "  defaults:\n", "  defaults:\n    machine: q35\n"
    commit(site, "cluster", defaults, "Two sockets", "Budi")
    commit(site, "cluster", ("spec:\n", "spec:\n  # Ask Budi.\n"), "A note", "Citra")
    commit(site, "intranet", ("spec:\n", "# Ask Budi.\nspec:\n"), "A note", "Citra")


def by_profile(site):
    profile = (
        "apiVersion: qlop/v1\nkind: Profile\nmetadata: {name: big}\nspec: {cpu: {sockets: 1}}\n"
    )
    site.manifest("big").write_text(profile)
    site.add("intranet", "profiles: [big]")
    site.wait(60)
    commit(site, "big", ("sockets: 1", "sockets: 2"), "Two sockets", "Budi")
    edit_wiki(site)


def after_a_typo(site):
    edit_wiki(site, "2 GB")
    commit(site, "intranet", SOCKETS, "Two sockets", "Budi")
    commit(site, "wiki", ("2 GB", "2GiB"), "Correct the size", "Citra")


@pytest.mark.parametrize("commits", [together, by_merge, by_defaults, by_profile, after_a_typo])
def test_commit_of_the_service_is_named(tmp_path, commits):
    with adopted(tmp_path, "intranet", "wiki") as site:
        commits(site)
        own = git(site, "log", "-1", "--author=Budi", "--format=%H")[:10]
        named = f"commit {own} by Budi: Two sockets"
        site.type("git push -q")

        site.type("qlop report HEAD")
        history = site.type("qlop history intranet")
        shown = get(site, "/page/guest?name=intranet")

        assert json.dumps([own, "Budi", "Two sockets"]) in json.dumps(json.loads(shown))
        assert named in get(site, "/page/changes?name=intranet")
        assert "Two sockets" in get(site, "/page/reports")
        assert named in history
        assert "Citra" not in history
        assert named in site.type(f"qlop report {own}")
        assert named in site.type("qlop approve intranet")


def test_commit_during_a_restart_is_named_only_for_its_service(tmp_path):
    with adopted(tmp_path, "intranet", "wiki") as site:
        commit(site, "intranet", SOCKETS, "Two sockets", "Budi")
        site.type("git push -q")
        site.type("qlop report HEAD")
        site.stop_daemon()
        edit_wiki(site)
        site.type("git push -q")
        site.start_daemon()

        assert "Complete at" in site.type("qlop report HEAD --wait 2m")
        assert "by Budi: Two sockets" in site.type("qlop approve intranet")


def test_merge_that_the_daemon_has_skipped_has_a_report(tmp_path):
    with adopted(tmp_path, "intranet", "wiki") as site:
        by_merge(site)
        merge = git(site, "rev-parse", "HEAD")
        commit(site, "wiki", ("2GiB", "3GiB"), "Still more", "Citra")
        site.type("git push -q")

        shown = site.type(f"qlop report {merge}")

        assert "by Budi: Two sockets" in shown
        assert shown.startswith(f"commit {merge[:10]}")
        assert shown.count("Merge branch") == 1
        assert "Still more" not in shown
