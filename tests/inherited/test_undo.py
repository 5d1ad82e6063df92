"""`qlop undo` and `qlop keep` answer the questions about changes in PVE, and nothing else."""

import pytest

from pvesim.accidents import colleague
from pvesim.accidents.colleague import Step
from tests.inherited.site import adopted
from tests.inherited.test_keeping import KEPT_S, configure, git_log, said, spec_in_git

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def test_undo_approves_no_reboot_for_a_commit(tmp_path):
    with adopted(tmp_path, "erp-app", "test") as site:
        site.add("erp-app", "memory: 3GiB")
        assert "git revert" in said(site, "qlop undo erp-app", fails=True)
        configure(site, "erp-app", onboot="0")
        site.in_gui("test", "POST", "/status/start")
        site.wait(60)
        assert "running. Undoing this shuts the guest down." in said(site, "qlop status")

        site.type("qlop undo erp-app test")
        site.wait(120)

        assert site.guest("erp-app").config["onboot"] == "1"
        assert site.guest("erp-app").config["memory"] != "3072"
        assert not site.guest("test").is_running


def test_edited_job_is_kept_only_by_a_person_also_after_a_refusal(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        for who in ("--users qlop@pve", "--tokens 'qlop@pve!daemon'"):
            for path in ("/", "/storage"):
                site.as_root(f"pveum acl modify {path} {who} --roles Administrator", wait_s=0)
        site.add("erp-app", "backup: {schedule: '02:30', storage: nas}")
        site.stop_daemon()
        site.start_daemon()
        site.type("qlop plan")
        site.wait(200)
        step = Step(method="PUT", path="/cluster/backup/qlop-erp-app", params={"enabled": "0"})
        colleague.act(site.cluster, "budi@pve", [step])
        configure(site, "erp-app", keyboard="de")
        site.wait(3 * KEPT_S)

        spec = spec_in_git(site, "erp-app")
        assert (spec["keyboard"], spec["backup"].get("enabled")) == ("de", None)
        assert len(site.told("Keep it: `qlop keep erp-app`")) == 1
        site.type("qlop approve backup-job/erp-app --refuse")
        site.type("qlop keep erp-app")
        site.wait(60)

        assert "backup.enabled: false" in git_log(site, "-1", "--format=%s")
        assert spec_in_git(site, "erp-app")["backup"]["enabled"] is False
        assert "'enabled': '0'" in repr(site.cluster.world.jobs["qlop-erp-app"])
        assert "was changed in PVE" not in said(site, "qlop status")


@pytest.mark.parametrize("change", [{"memory": "8192"}, {"onboot": "0"}, {"keyboard": "de"}])
def test_change_that_qlop_is_about_to_commit_is_undone_and_never_committed(tmp_path, change):
    with adopted(tmp_path, "erp-app", "lis", keeps=True) as site:
        guest, before = site.guest("erp-app"), site.in_git("erp-app.yaml")
        old = {key: guest.config.get(key) for key in change}
        configure(site, "erp-app", **change)
        configure(site, "lis", keyboard="fr")
        site.wait(30)
        assert "Undo it: `qlop undo erp-app`" in said(site, "qlop status")
        assert site.view().status.awaiting_approval == ()

        site.type("qlop undo erp-app")
        site.wait(2 * KEPT_S)

        assert {key: guest.config.get(key) for key in change} == old
        assert not guest.pending
        assert site.tasks("erp-app") == []
        assert site.in_git("erp-app.yaml") == before
        assert spec_in_git(site, "lis")["keyboard"] == "fr"
        assert "git revert" in said(site, "qlop undo lis", fails=True)


def test_only_undo_allows_the_reboot_that_takes_back_a_change_before_its_commit(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        guest, before = site.guest("erp-app"), site.in_git("erp-app.yaml")
        cores = guest.config["cores"]
        configure(site, "erp-app", cores="7")
        site.in_gui("erp-app", "POST", "/status/reboot")
        site.wait(60)
        assert "`qlop undo erp-app` (needs a reboot)" in said(site, "qlop status")
        site.type("qlop approve erp-app", fails=True)

        site.type("qlop undo erp-app")
        site.wait(2 * KEPT_S)

        assert (guest.config["cores"], guest.pending) == (cores, {})
        assert site.in_git("erp-app.yaml") == before


def test_change_has_no_undo_once_its_commit_may_have_arrived(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        server = site.root / "cluster.git"
        server.rename(site.root / "away.git")
        configure(site, "erp-app", keyboard="de")
        site.wait(KEPT_S)
        assert "Nothing to undo" in said(site, "qlop undo erp-app", fails=True)

        configure(site, "erp-app", onboot="0")
        site.wait(30)

        assert "Nothing to undo" in said(site, "qlop undo erp-app", fails=True)
