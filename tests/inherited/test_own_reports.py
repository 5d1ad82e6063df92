"""A commit is judged by its own changes, also if other people change the same guests."""

from datetime import timedelta

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_commit_authors import SOCKETS, commit, edit_wiki
from tests.inherited.test_protected_branch import BRANCH, KEPT_S, MERGES, protected, server, shown
from tests.inherited.test_reviews import NIGHT

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # runs a daemon
BACKUP = "backup: {storage: nas, schedule: '02:00'}"
NO_BOOT = "onBoot: true", "onBoot: false"


def merge(site, name, how="squash"):
    line = MERGES[how].replace(BRANCH, f"qlop/main/{name}")
    site.type(f"git pull -q && {line} && git push -q 2>/dev/null")
    site.sleep_through(180)


def head(site, revision="main"):
    return server(site, "rev-parse", revision).strip()


def in_gui(site, name, **values):
    site.in_gui(name, "PUT", "/config", **values)
    site.sleep_through(KEPT_S)


def push(site):
    site.type("git push -q")
    site.sleep_through(120)
    return head(site)


def add_socket(site):
    commit(site, "intranet", SOCKETS, "Two sockets", "Budi")


def by_colleague(site):
    commit(site, "intranet", NO_BOOT, "No boot", "Citra")
    push(site)


def by_gui(site):
    in_gui(site, "intranet", onboot="0")
    merge(site, "intranet")


@pytest.mark.parametrize("change", [by_colleague, by_gui])
def test_commit_of_another_key_leaves_a_waiting_change_to_its_author(tmp_path, change):
    with protected(tmp_path, "intranet") as site:
        add_socket(site)
        own = push(site)
        change(site)

        assert "Complete at" in shown(site, "qlop report HEAD")
        assert "Not complete" in shown(site, f"qlop report {own}")
        approval = shown(site, "qlop approve intranet")
        assert "from commit" in approval
        assert "by Budi: Two sockets" in approval
        assert head(site)[:10] not in approval
        result = shown(site, f"qlop report {own} --wait 5m")
        assert "Complete at" in result
        assert "down for" in result
        assert "down for" not in shown(site, "qlop report HEAD")


def test_question_about_a_job_does_not_disturb_the_commits(tmp_path):
    with protected(tmp_path, "intranet", by_hand="ask", privileges=["BACKUP_JOBS"]) as site:
        commit(site, "intranet", ("spec:\n", f"spec:\n  {BACKUP}\n"), "A backup", "Ani")
        push(site)
        (job,) = [name for name in site.cluster.world.jobs if "qlop" in name]
        site.in_api("PUT", f"/cluster/backup/{job}", schedule="03:00")
        site.sleep_through(900)
        add_socket(site)
        own = push(site)
        by_colleague(site)

        assert "Complete at" in shown(site, "qlop report HEAD")
        assert "Not complete" in shown(site, f"qlop report {own}")


def test_two_commits_wait_for_one_reboot(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        add_socket(site)
        own = push(site)
        commit(site, "intranet", ("cores: 2", "cores: 3"), "Three cores", "Citra")
        push(site)

        assert "Not complete" in shown(site, "qlop report HEAD")
        approval = shown(site, "qlop approve intranet")
        assert "by Budi" in approval
        assert "by Citra" in approval
        assert "Complete at" in shown(site, f"qlop report {own} --wait 5m")


def test_approval_leaves_out_a_waiting_commit_without_its_key(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        site.type("qlop suspend intranet --for 10m -r test")
        by_colleague(site)
        add_socket(site)
        push(site)
        site.type("qlop revoke intranet")
        site.wait(120)

        assert "Citra" not in shown(site, "qlop approve intranet")
        assert "Complete at" in shown(site, "qlop report HEAD~ --wait 5m")


def test_approval_names_each_commit_of_a_push(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        add_socket(site)
        by_colleague(site)

        assert "by Budi: Two sockets or commit" in shown(site, "qlop approve intranet")


def test_kept_value_that_waits_for_a_reboot_is_complete_in_pve(tmp_path):
    with protected(tmp_path) as site:
        in_gui(site, "erp-app", memory="12288")
        merge(site, "erp-app")

        result = shown(site, "qlop report HEAD")

        assert site.exit_code == 0, result
        assert "Complete in PVE, but erp-app" in result
        kept = head(site)
        commit(site, "erp-app", ("cores: 2", "cores: 2\n    sockets: 2"), "Two sockets", "Budi")
        assert "Not complete" in shown(site, f"qlop report {push(site)}")
        site.type("qlop approve erp-app")
        assert "Complete at" in shown(site, "qlop report HEAD --wait 5m")
        assert "Complete at" in shown(site, f"qlop report {kept}")


def test_open_question_does_not_fail_a_commit_of_another_key(tmp_path):
    with protected(tmp_path, "wiki") as site:
        in_gui(site, "wiki", memory="2048")
        commit(site, "wiki", ("cores: 1", "cores: 2"), "Two cores", "Citra")

        result = shown(site, f"qlop report {push(site)}")

        assert (site.guest("wiki").config["cores"], site.exit_code) == ("2", 0), result


def test_earlier_request_does_not_hide_a_change_that_was_not_made(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        add_socket(site)
        push(site)
        site.type("qlop suspend intranet --for 1h -r test")
        by_colleague(site)

        assert "Not complete" in shown(site, "qlop report HEAD")
        assert site.guest("intranet").config["onboot"] == "1"


@pytest.mark.parametrize(
    ("others", "verdict"),
    [([], "Replaced by later commits"), ([edit_wiki], "Only partly complete")],
)
def test_reverted_change_is_not_complete_and_ends_the_wait(tmp_path, others, verdict):
    with adopted(tmp_path, "intranet", "wiki") as site:
        for edit in others:
            edit(site)
        add_socket(site)
        own = push(site)
        site.revert()
        site.sleep_through(120)
        began = site.now()

        result = shown(site, f"qlop report {own} --wait 3m")

        assert site.guest("intranet").config.get("sockets", "1") == "1"
        assert (site.exit_code, verdict in result) == (3, True), result
        assert site.now() - began < timedelta(minutes=1)


def test_commit_is_not_judged_by_a_later_one_of_the_same_fetch(tmp_path):
    with adopted(tmp_path, "intranet", "wiki") as site:
        edit_wiki(site)
        add_socket(site)
        push(site)
        own = head(site, "main^")[:10]

        result = shown(site, f"qlop report {own} --markdown")

        assert (site.guest("wiki").config["memory"], site.exit_code) == ("2048", 0), result
        assert f"Result of commit {own}" in result
        assert f"..{own}`" in result
        assert "intranet" not in result
        assert "by Citra" in shown(site, "qlop report HEAD --markdown")
        assert site.exit_code == 3


def resize_at_night(site):
    site.edit("cluster", f"policy: {{windows: [{NIGHT}]}}")
    site.edit("booking", "cpu: {sockets: 2}\nchanges: {impact: {reboot: window}}")
    site.push("Resize at night")


def test_change_in_pve_of_a_guest_that_inherits_a_key_is_not_booked(tmp_path):
    with adopted(tmp_path, "booking", "wiki") as site:
        in_gui(site, "wiki", memory="2048")
        resize_at_night(site)
        site.wait(120)

        assert "wiki" not in shown(site, "qlop report HEAD")
        site.type("qlop undo wiki")
        site.sleep_through(3600)

        result = shown(site, "qlop report HEAD --markdown")
        assert site.guest("wiki").config["memory"] == "1024"
        assert (site.exit_code, "wiki" in result) == (0, False), result
        assert site.guest("booking").config["sockets"] == "2"


def code_of(site, revision):
    site.type(f"qlop report {revision}")
    return site.exit_code


def test_finished_service_does_not_wait_for_a_later_commit(tmp_path):
    with adopted(tmp_path, "intranet", "erp-app") as site:
        site.edit("erp-app", "onBoot: false")
        site.edit("intranet", "cpu: {sockets: 2}")
        site.push("Edit both")
        site.sleep_through(120)
        first = head(site)
        site.add("erp-app", "cpu: {sockets: 2}")
        site.sleep_through(120)

        site.type("qlop approve intranet")
        site.sleep_through(300)

        assert (code_of(site, first), code_of(site, "HEAD")) == (0, 3)


def test_commit_does_not_wait_for_the_window_of_another(tmp_path):
    with adopted(tmp_path, "booking") as site:
        resize_at_night(site)
        site.wait(120)
        first = head(site)

        site.add("booking", "onBoot: false")
        site.wait(120)

        assert (code_of(site, first), code_of(site, "HEAD")) == (2, 0)


def test_commit_that_replaces_one_key_leaves_the_waiting_reboot_to_the_other(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        site.add("intranet", "{cpu: {sockets: 2}, onBoot: false}")
        site.sleep_through(120)
        first = head(site)

        site.add("intranet", "onBoot: true")
        site.sleep_through(120)

        assert (code_of(site, first), code_of(site, "HEAD")) == (3, 0)


def test_revert_in_a_push_fails_no_later_commit(tmp_path):
    with adopted(tmp_path, "intranet", "wiki", "dns") as site:
        add_socket(site)
        site.type("git revert --no-edit HEAD >/dev/null")
        edit_wiki(site)
        site.edit("dns", "onBoot: false")
        site.push("Edit dns")
        site.sleep_through(120)

        assert code_of(site, "HEAD~") == 0


def test_result_says_that_a_revert_shrinks_no_disk(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        site.add("erp-app", "disks: [{slot: scsi0, storage: local-lvm, size: 40GiB}]")
        site.sleep_through(120)

        assert "A disk can't shrink" in shown(site, "qlop report HEAD --markdown")
