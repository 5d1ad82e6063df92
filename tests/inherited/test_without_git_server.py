"""A command that gives orders needs only the manifests in force, and not the git server."""

import pytest

from tests.inherited.restores import backups_of, lose_node, running
from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.


def lose_git_server(site):
    (site.root / "cluster.git").rename(site.root / "lost.git")


def said(site, line, **how):
    return " ".join(site.type(line, **how).split())


def test_dead_node_is_restored_by_a_daemon_that_has_started_without_its_git_server(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        node = site.guest("erp-app").node
        helper = "pve1" if node != "pve1" else "pve2"
        lose_git_server(site)
        site.stop_daemon()
        site.start_daemon()
        commit = site.view().status.commit

        listed = said(site, "qlop backups erp-app")
        site.type("qlop handbook")
        site.type(f"qlop drain {node} --dry-run")
        lose_node(site, node, helper)
        site.sleep_through(300)

        assert "cluster.git (branch main) can't be fetched" in listed
        assert f"uses commit {commit.short_id}, which is 1m" in listed
        assert [guest.node != node for guest in running(site, "erp-app")] == [True]


def test_command_without_daemon_and_git_server_restores_with_the_last_good_commit(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        old = site.guest("erp-app")
        memory = old.config["memory"]
        site.add("cluster", "policy: {timezone: Asia/Jakarta}")
        site.stop_daemon()
        site.add("erp-app", "memory: 1GiB")
        lose_git_server(site)

        history = site.type("qlop history erp-app")
        site.type("qlop restore erp-app --swap --yes --wait")

        (new,) = running(site, "erp-app")
        assert "WIB" in history
        assert new.vmid != old.vmid
        assert new.config["memory"] == memory
        assert "cluster.git can't be used" in said(site, "qlop plan", fails=True)
        assert "cluster.git can't be used" in said(site, "qlop apply", fails=True)


def test_command_has_the_commit_that_was_just_pushed_unless_the_daemon_refuses_it(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.has_webhook = False
        site.type("sed -i '0,/name: erp-app/s//name: erp/' erp-app.yaml")
        site.push("Rename erp-app")
        renamed = site.type("qlop rename erp-app erp")
        site.manifest("erp-app").write_text("kind: [")
        site.push("Make a typo")

        shown = said(site, "qlop backup erp --storage nas --wait")

        assert "uses commit" not in renamed
        assert "erp-app.yaml" in shown
        assert f"uses commit {site.view().status.commit.short_id}" in shown
        assert len(backups_of(site, 104)) == 2
        site.stop_daemon()
        status = said(site, "qlop status", fails=True)
        assert "The newest commit has errors" in status
        assert "SAFE?" in status
