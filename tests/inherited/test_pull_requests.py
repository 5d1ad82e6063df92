"""qlop's own commits spoil neither the plan of a pull request nor the report of its merge."""

import json
import re
import subprocess

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

KEPT_AFTER_S = 300


def git(site, *words):
    return subprocess.check_output(["git", *words], cwd=site.clone, text=True).strip()


def edit(site, name, old, new):
    file = site.manifest(name)
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    site.type(f"git commit -qam 'Edit {name}'")


def keep_in_gui(site, name, method="PUT", path="/config", **params):
    before = site.in_git(f"{name}.yaml")
    site.in_gui(name, method, path, **params)
    site.wait(KEPT_AFTER_S)
    assert site.in_git(f"{name}.yaml") != before


def plan_of_branch(site):
    site.type("git push -q origin HEAD:proposal")
    shown = site.type("qlop plan --revision proposal --json")
    return json.loads(shown[shown.index("{") :])


def test_branch_is_planned_as_its_merge(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki", keeps=True) as site:
        edit(site, "wiki", "memory: 1GiB", "memory: 2GiB")
        keep_in_gui(site, "erp-app", path="/resize", disk="scsi0", size="40G")

        plan = plan_of_branch(site)

        assert [action["subject"] for action in plan["actions"]] == ["wiki"]
        assert not plan["refused"]
        assert "Old branch" not in site.type("qlop plan --revision proposal --markdown")


def test_branch_with_a_conflict_gets_a_warning(tmp_path):
    with adopted(tmp_path, "wiki", keeps=True) as site:
        edit(site, "wiki", "memory: 1GiB", "memory: 2GiB")
        keep_in_gui(site, "wiki", memory="3072")

        (warning,) = plan_of_branch(site)["findings"]

        assert "git can't merge the two" in warning["message"]


@pytest.mark.parametrize(
    "merge",
    [
        pytest.param("git pull -q --rebase", id="rebase"),
        pytest.param("git pull -q --no-rebase --no-edit", id="main-merged-into-the-branch"),
        pytest.param(
            "git branch work && git fetch -q && git reset -q --hard origin/main"
            " && git merge -q --no-ff --no-edit work",
            id="merge-commit",
        ),
    ],
)
def test_advised_revert_undoes_the_merge_and_nothing_else(tmp_path, merge):
    with adopted(tmp_path, "erp-app", "wiki", keeps=True) as site:
        edit(site, "wiki", "memory: 1GiB", "memory: 2GiB")
        site.type("echo Hello > README.md && git add . && git commit -qm 'Add a README'")
        keep_in_gui(site, "erp-app", cpuunits="200")
        site.type(f"{merge} && git push -q")
        site.wait(60)
        assert site.guest("wiki").config["memory"] == "2048"

        report = site.type(f"qlop report {git(site, 'rev-parse', 'HEAD')} --markdown")
        revert = re.search(r"`(git revert [^`]+)`", report)[1]
        site.type(f"GIT_EDITOR=true {revert} >/dev/null && git push -q")
        site.wait(60)

        assert "memory: 1GiB" in site.in_git("wiki.yaml")
        assert site.guest("erp-app").config["cpuunits"] == "200"


def test_kept_commit_takes_over_no_waiting_change(tmp_path):
    with adopted(tmp_path, "erp-app", "wiki", keeps=True) as site:
        edit(site, "erp-app", "memory: 4GiB", "memory: 8GiB")
        edit(site, "wiki", "memory: 1GiB", "memory: 2GiB")
        site.type("git push -q")
        merged = git(site, "rev-parse", "HEAD")
        keep_in_gui(site, "erp-app", startup="order=5")

        waiting = json.loads(site.type(f"qlop report {merged} --json"))
        site.type("qlop approve erp-app --yes")
        site.wait(120)
        done = json.loads(site.type(f"qlop report {merged} --json"))

        assert site.guest("erp-app").run.devices["memory"] == "8192"
        assert waiting["done_at"] is None
        assert [guest["name"] for guest in done["guests"] if guest["downtime_s"]] == ["erp-app"]
