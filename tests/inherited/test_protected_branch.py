"""With a protected ``main``, each commit of qlop waits in a branch until a person merges it."""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

from qlop.model.desired.offer import Consent
from tests.inherited.site import InheritedSite, adopted
from tests.sources.write import protection

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a daemon
BRANCH = "qlop/main/erp-app"
LINK = f"{protection.LINKS}{BRANCH}"
KEPT_S = 300
MERGES = {
    "merge": f"git merge -q --no-ff --no-edit origin/{BRANCH}",
    "squash": f"git merge -q --squash origin/{BRANCH} >/dev/null && git commit -qm Squashed",
    "rebase": f"git cherry-pick origin/{BRANCH} >/dev/null",
}


@contextlib.contextmanager
def protected(
    root: Path, *names: str, by_hand: str = "keep", privileges: Iterable[str] = ()
) -> Iterator[InheritedSite]:
    names = names or ("erp-app",)
    keeps = by_hand == "keep"
    settings = "" if keeps else "keep: {write: true}"
    with adopted(root, *names, keeps=keeps, privileges=privileges, settings=settings) as site:
        protection.protect(root / "cluster.git")
        yield site


def server(site: InheritedSite, *words: str) -> str:
    return subprocess.check_output(["git", "-C", site.root / "cluster.git", *words], text=True)


def branches(site: InheritedSite) -> list[str]:
    return server(site, "for-each-ref", "--format=%(refname:short)", "refs/heads/qlop").split()


def pushes(site: InheritedSite) -> list[str]:
    return protection.pushes(site.root / "cluster.git")


def shown(site: InheritedSite, command: str = "qlop status") -> str:
    return " ".join(site.type(command).split())


def asks(site: InheritedSite) -> list[dict]:
    return json.loads(site.type("qlop status --json"))["asks"]


def merge(site: InheritedSite, how: str = MERGES["merge"]) -> None:
    site.type(f"git pull -q && {how} && git push -q 2>/dev/null")
    site.sleep_through(180)


def edit(site: InheritedSite, wait_s: float = KEPT_S, **values: str) -> None:
    site.in_gui("erp-app", "PUT", "/config", **values)
    site.sleep_through(wait_s)


def memory(site: InheritedSite) -> str:
    guest = site.guest("erp-app")
    return {**guest.config, **guest.pending}["memory"]


@pytest.mark.parametrize("how", MERGES)
def test_merge_ends_the_question_and_changes_no_guest(tmp_path, how):
    with protected(tmp_path) as site:
        edit(site, memory="12288")
        assert "memory: 12GiB" in server(site, "show", f"{BRANCH}:erp-app.yaml")
        assert LINK in shown(site)
        assert LINK in shown(site, "qlop explain erp-app")
        site.type("echo Ours >README")
        site.push("Add a file")
        tasks = site.tasks("erp-app")

        merge(site, MERGES[how])

        assert (branches(site), memory(site), site.tasks("erp-app")) == ([], "12288", tasks)
        assert LINK not in shown(site)
        # As after a direct commit, the pending value waits for a reboot by a person.
        assert [ask["reason"] for ask in asks(site)] == ["memory will take effect with a reboot"]
        assert pushes(site) == ["main", BRANCH, BRANCH]


def test_question_is_told_once_and_outlasts_a_restart_and_a_takeover(tmp_path):
    with protected(tmp_path) as site:
        edit(site, 1800, memory="12288")
        site.stop_daemon()
        site.start_daemon()
        assert LINK in shown(site)
        assert LINK in shown(site, "qlop keep erp-app")
        site.sleep_through(600)
        assert len(site.told(LINK)) == len(site.titles()) == 1

        site.stop_daemon()
        (stored,) = tmp_path.rglob("branches.json")
        shutil.rmtree(stored.parent)
        site.start_daemon()
        site.sleep_through(600)

        assert f"merge the branch {BRANCH} with a pull request" in shown(site)
        assert len(site.titles()) == 1

        site.do("guest 104 crash", wait_s=600)
        assert site.guest("erp-app").is_running
        assert (pushes(site), memory(site)) == (["main", BRANCH], "12288")


def test_branch_follows_further_edits_and_main_and_goes_with_the_undo(tmp_path):
    with protected(tmp_path) as site:
        before = memory(site)
        edit(site, memory="12288")
        edit(site, 30, memory="16384")
        assert LINK in shown(site)
        site.sleep_through(KEPT_S)
        assert "memory: 16GiB" in server(site, "show", f"{BRANCH}:erp-app.yaml")

        site.add("erp-app", "changes: {fields: {tags: ignore}}")
        site.sleep_through(KEPT_S)
        assert server(site, "rev-parse", f"{BRANCH}^") == server(site, "rev-parse", "main")
        assert "memory: 16GiB" in server(site, "show", f"{BRANCH}:erp-app.yaml")

        site.type("qlop undo erp-app")
        site.sleep_through(KEPT_S)

        assert (branches(site), memory(site), asks(site)) == ([], before, [])
        assert pushes(site) == ["main", *[BRANCH] * 4]


def test_commit_of_a_person_outlasts_a_further_edit_and_the_undo(tmp_path):
    with protected(tmp_path) as site:
        edit(site, memory="12288")
        site.type(
            f"git fetch -q && git switch -q {BRANCH} && git commit -q --amend --no-edit"
            " && git push -qf 2>/dev/null"
        )
        theirs = server(site, "rev-parse", BRANCH)
        site.sleep_through(120)
        assert LINK in shown(site)

        edit(site, 1800, memory="16384")
        assert "has a commit of a person" in shown(site)
        assert LINK in shown(site)
        site.type("qlop undo erp-app")
        site.sleep_through(KEPT_S)

        assert (server(site, "rev-parse", BRANCH), asks(site)) == (theirs, [])
        assert pushes(site) == ["main", BRANCH]


def test_closed_request_comes_again_only_if_a_person_asks(tmp_path):
    with protected(tmp_path) as site:
        edit(site, memory="12288")
        server(site, "branch", "-D", BRANCH)
        site.sleep_through(120)
        site.stop_daemon()
        site.start_daemon()
        site.sleep_through(1800)
        assert f"The branch {BRANCH} was deleted" in shown(site)
        assert (branches(site), memory(site)) == ([], "12288")

        assert LINK in shown(site, "qlop keep erp-app")

        assert branches(site) == [BRANCH]
        assert LINK in shown(site)


def test_branch_stays_while_the_guest_is_unknown_and_goes_with_the_guest(tmp_path):
    with protected(tmp_path, "erp-app", "wiki") as site:
        edit(site, memory="12288")
        site.do("node pve2 down", wait_s=600)
        assert branches(site) == [BRANCH]
        site.do("node pve2 up", wait_s=600)
        assert LINK in shown(site)

        site.in_gui("erp-app", "POST", "/status/stop")
        site.in_gui("erp-app", "DELETE")
        site.sleep_through(KEPT_S)

        assert (branches(site), pushes(site)) == ([], ["main", BRANCH, BRANCH])


def test_further_edit_that_needs_a_person_stays_out_of_the_branch(tmp_path):
    with protected(tmp_path) as site:
        edit(site, memory="12288")

        site.in_gui("erp-app", "POST", "/status/stop")
        site.sleep_through(900)

        assert f"{LINK} is outdated" in shown(site)
        assert pushes(site) == ["main", BRANCH]


def test_with_ask_only_a_person_updates_the_branch(tmp_path):
    with protected(tmp_path, by_hand="ask") as site:
        before = memory(site)
        edit(site, memory="12288")
        assert branches(site) == []
        assert LINK in json.loads(site.type("qlop keep erp-app --json"))[0]["next_step"]
        assert f"To keep it, open {LINK}" in shown(site)

        edit(site, memory="16384")
        assert f"{LINK} is outdated" in shown(site)
        site.type("qlop keep erp-app")
        assert "memory: 16GiB" in server(site, "show", f"{BRANCH}:erp-app.yaml")

        edit(site, memory=before)
        assert (branches(site), asks(site)) == ([], [])


def test_adoption_and_removal_say_what_is_left(tmp_path):
    branch = "qlop/main/crm"
    squash = MERGES["squash"].replace(BRANCH, branch)
    with protected(tmp_path) as site:
        site.as_root("qm create 150 --name crm --memory 1024")
        ownership = site.daemon.control.ownership
        seen = site._beside(ownership.adopt(150, None)).version  # noqa: SLF001 - as the page does
        done = site._beside(ownership.adopt(150, Consent(by="ani", seen=seen)))  # noqa: SLF001
        assert (done.is_ordered, "qlop adopt 150" in done.edit.patch.next_step) == (False, True)
        assert protection.LINKS + branch in shown(site, "qlop adopt crm")
        assert site.exit_code == 3
        assert protection.LINKS + branch in shown(site)

        merge(site, squash)
        assert "Run `qlop adopt" in shown(site)
        assert (branches(site), len(site.cluster.world.guests)) == ([], 2)
        site.type("qlop adopt crm")
        assert "qlop/v1" in site.guest("crm").config["description"]

        site.in_gui("crm", "DELETE")
        site.sleep_through(KEPT_S)
        assert protection.LINKS + branch in shown(site, "qlop forget crm --yes")
        site.sleep_through(KEPT_S)
        assert branches(site) == [branch]
        merge(site, squash)

        assert (branches(site), asks(site)) == ([], [])
        assert "crm.yaml" not in server(site, "ls-tree", "main")


def test_branch_of_a_new_guest_goes_with_the_guest(tmp_path):
    with protected(tmp_path) as site:
        site.as_root("qm create 150 --name crm --memory 1024")
        shown(site, "qlop adopt crm")
        site.sleep_through(KEPT_S)
        assert branches(site) == ["qlop/main/crm"]

        site.in_gui("crm", "DELETE")
        site.sleep_through(KEPT_S)

        assert branches(site) == []


def test_removal_is_withdrawn_when_the_guest_is_restored(tmp_path):
    with protected(tmp_path, "erp-app", "wiki") as site:
        node = site.guest("erp-app").node
        site.in_api("POST", f"/nodes/{node}/vzdump", vmid="104", storage="nas")
        site.sleep_through(900)
        site.in_gui("erp-app", "POST", "/status/stop")
        site.in_gui("erp-app", "DELETE")
        site.sleep_through(KEPT_S)
        site.type("qlop forget erp-app --yes")
        assert branches(site) == [BRANCH]

        site.type("qlop restore erp-app --yes")
        site.sleep_through(KEPT_S)

        assert site.guest("erp-app").is_running
        assert branches(site) == []


def test_kept_job_waits_in_the_branch(tmp_path):
    with protected(tmp_path, privileges=["BACKUP_JOBS"]) as site:
        site.add("erp-app", "backup: {storage: nas, schedule: '02:00'}")
        site.sleep_through(KEPT_S)
        (job,) = [name for name in site.cluster.world.jobs if "qlop" in name]
        site.in_api("PUT", f"/cluster/backup/{job}", schedule="03:00")
        site.sleep_through(900)
        assert LINK in shown(site, "qlop keep erp-app")
        site.sleep_through(KEPT_S)
        assert LINK in shown(site)

        site.type("qlop undo erp-app")
        site.sleep_through(KEPT_S)

        assert (branches(site), asks(site)) == ([], [])


def test_checks_of_discover_wait_in_a_branch(tmp_path):
    branch = "qlop/main/erp-db_checks"
    with protected(tmp_path, "erp-db") as site:
        assert protection.LINKS + branch in shown(site, "qlop discover erp-db --yes")
        assert protection.LINKS + branch in shown(site)

        merge(site, MERGES["squash"].replace(BRANCH, branch))

        assert "reportOnly" in site.in_git("erp-db.yaml")
        assert (branches(site), branch in shown(site)) == ([], False)


@pytest.mark.parametrize("edited_first", [False, True])
def test_further_edit_leaves_a_kept_job_in_the_branch(tmp_path, edited_first):
    with adopted(tmp_path, "erp-app", keeps=True, privileges=["BACKUP_JOBS"]) as site:
        site.add("erp-app", "backup: {storage: nas, schedule: '02:00'}")
        protection.protect(tmp_path / "cluster.git")
        site.sleep_through(KEPT_S)
        (job,) = [name for name in site.cluster.world.jobs if "qlop" in name]
        site.in_api("PUT", f"/cluster/backup/{job}", schedule="03:00")
        site.sleep_through(900)
        if edited_first:
            edit(site, tags="finance;qlop")
            assert "03:00" not in server(site, "show", f"{BRANCH}:erp-app.yaml")
        site.type("qlop keep erp-app")

        edit(site, onboot="0")

        assert "03:00" in server(site, "show", f"{BRANCH}:erp-app.yaml")
        assert "qlop keep erp-app" in shown(site)
        site.type("qlop keep erp-app")
        proposed = server(site, "show", f"{BRANCH}:erp-app.yaml")
        assert ("03:00" in proposed, "onBoot: false" in proposed) == (True, True)

        edit(site, onboot="1", delete="tags")
        assert "Run `qlop keep erp-app` again" in shown(site, "qlop status --all")
        site.type("qlop keep erp-app")
        site.sleep_through(120)
        proposed = server(site, "show", f"{BRANCH}:erp-app.yaml")
        assert ("03:00" in proposed, "onBoot: false" in proposed) == (True, False)
        assert "no longer has" not in shown(site, "qlop status --all")


def test_needless_branch_with_a_commit_of_a_person_is_named_until_it_is_gone(tmp_path):
    with protected(tmp_path) as site:
        edit(site, onboot="0")
        site.type("echo Ours >README")
        site.push("Add a file")
        site.type(  # The button "Update branch".
            f"git fetch -q && git switch -q {BRANCH} && git merge -q --no-edit main"
            " && git push -q 2>/dev/null && git switch -q main"
        )

        merge(site, MERGES["squash"])

        assert branches(site) == [BRANCH]
        assert f"no longer needs the branch {BRANCH}" in shown(site, "qlop status --all")
        site.type(f"git push -q origin :{BRANCH} 2>/dev/null")
        site.sleep_through(180)
        assert "no longer needs" not in shown(site, "qlop status --all")


def test_check_of_a_kept_pending_value_interrupts_nobody(tmp_path):
    with protected(tmp_path) as site:
        edit(site, memory="12288")

        comment = shown(site, f"qlop plan --revision {BRANCH} --strict --markdown")

        assert (site.exit_code, "Users will be interrupted" in comment) == (2, False)


def test_squashed_checks_are_merged_although_their_file_has_changed(tmp_path):
    branch = "qlop/main/erp-db_checks"
    with protected(tmp_path, "erp-db") as site:
        site.type("qlop discover erp-db --yes")
        manifest = site.manifest("erp-db")
        manifest.write_text(manifest.read_text().replace("onBoot: true", "onBoot: false"))
        site.push("No boot")
        assert branches(site) == [branch]

        merge(site, MERGES["squash"].replace(BRANCH, branch))

        assert (branches(site), "not in force yet" in shown(site)) == ([], False)


def test_adoption_of_a_guest_that_has_changed_since_the_dialog_writes_nothing(tmp_path):
    with protected(tmp_path) as site:
        site.as_root("qm create 150 --name crm --memory 1024")
        ownership = site.daemon.control.ownership
        seen = site.awaited(ownership.adopt(150, None)).version
        site.as_root("qm set 150 --memory 2048")

        done = site.awaited(ownership.adopt(150, Consent(by="ani", seen=seen)))

        assert (done.is_ordered, bool(done.edit.patch.problem), branches(site)) == (
            False,
            True,
            [],
        )
