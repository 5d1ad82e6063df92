"""A snapshot before a vendor's update exists when qlop says so, and goes only when it may."""

import re

import pytest

from qlop.cli import options
from tests.inherited.site import adopted, watched
from tests.inherited.test_disk_rollbacks import failing_actions

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

APP = "erp-app"
CHECK = "health: [{http: {port: 80}}]"
QUESTION = "still need its snapshot"


def shown(site, line, *, fails=False):
    return " ".join(site.type(line, fails=fails).split())


def take(site, more="--for 5m"):
    before = {*site.guest(APP).snapshots}
    assert "exists" in shown(site, f"qlop snapshot {APP} {more}")
    (name,) = site.guest(APP).snapshots.keys() - before
    return name


def test_rule_ask_asks_once_and_both_answers_work(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.in_gui(APP, "PUT", "/config", cores="7")
        name = take(site, "--for 2m --at-end ask --suspend 4h -r vendor")
        assert name in shown(site, "qlop status")
        assert "is kept until" in shown(site, f"qlop explain {APP}")
        site.wait(240)
        site.stop_daemon()
        site.start_daemon()
        site.wait(120)
        assert len(site.told(QUESTION)) == 1

        delete, extend = re.findall(r"qlop snapshot [\w -]+", shown(site, "qlop status"))
        assert "is kept until" in shown(site, extend)
        second = take(site, "--for 1d")
        assert name in shown(site, f"qlop snapshot {APP} --delete", fails=True)
        assert "is deleted" in shown(site, delete)

        assert [*site.guest(APP).snapshots] == [second]
        assert f"delete snapshot {name}" in shown(site, f"qlop history {APP}")


def test_healthy_guest_loses_only_the_snapshot_whose_end_has_come(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, CHECK + "\nsnapshots: {prune: true}")
        ending, extended, kept, copied = (take(site, "--for 15m") for _ in range(4))
        for name in (extended, kept):
            site.type(f"qlop snapshot {APP} {name} --extend {'1d' if name == extended else '1m'}")
        site.type(f"qlop snapshot {APP} {kept} --keep")
        site.in_gui(APP, "POST", f"/snapshot/{copied}/rollback", start="1")
        site.stop_daemon()
        for file in tmp_path.rglob(
            options.settings_of(tmp_path / "qlop.yaml", None).journal.name + "*"
        ):
            file.unlink()
        site.sleep_through(600)
        description = site.guest(APP).snapshots[copied]["description"]
        site.in_gui(APP, "DELETE", f"/snapshot/{copied}")
        site.in_gui(APP, "POST", "/snapshot", snapname=copied, description=description)
        site.start_daemon()
        site.wait(30)
        assert ending in site.guest(APP).snapshots

        site.wait(400)

        assert {*site.guest(APP).snapshots} == {extended, kept, copied}
        assert not site.told(QUESTION)


def test_failure_since_the_last_check_keeps_the_snapshot_also_after_a_recovery(tmp_path):
    with adopted(tmp_path, APP, "lis") as site:
        site.add("lis", "health: [{tcp: {port: 22}}]")
        site.add(APP, "health: [{http: {port: 80}, interval: 3m}]")
        site.wait(30)
        name = take(site, "--for 1m")
        site.do("guest 104 crash-app", wait_s=600)
        assert site.told(QUESTION)

        site.as_root("qm reset 104", "pve2", wait_s=420)

        assert "is healthy now" in shown(site, "qlop status")
        assert [*site.guest(APP).snapshots] == [name]


def test_snapshot_that_is_not_possible_says_why_and_is_not_taken_later(tmp_path):
    line = f"qlop snapshot {APP} --for 1d"
    with adopted(tmp_path, APP) as site, failing_actions():
        site.do("lock 104 backup")
        assert "locked" in shown(site, line, fails=True)
        assert "locked" in shown(site, line, fails=True)
        site.do("unlock 104")
        site.do("storage local-lvm@pve2 fill 97", wait_s=90)
        assert "usable space" in shown(site, line, fails=True)
        site.do("storage local-lvm@pve2 fill 0", wait_s=90)
        denial = "status=403 text='Permission check failed (/vms/104, VM.Snapshot)'"
        site.do(f"fault 5xx route='POST */snapshot' {denial}")
        assert "--privs VM.Snapshot" in shown(site, line, fails=True)
        site.wait(200)
        assert not site.guest(APP).snapshots

        site.do("fault lose-answer route='POST */snapshot'")
        take(site)
        assert [task.type for task in site.tasks(APP)].count("qmsnapshot") == 1


def test_released_guest_keeps_its_snapshot_and_refuses_new_orders(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, CHECK)
        name = take(site, "--for 3m")
        site.type(f"qlop release {APP}")
        site.wait(60)
        for line in (f"qlop snapshot {APP} --for 1d", f"qlop restart {APP} --reset"):
            assert "does not manage" in shown(site, line, fails=True)
        site.type(f"qlop adopt {APP}")
        site.wait(240)

        assert [*site.guest(APP).snapshots] == [name]


def test_snapshot_follows_a_rename(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, f"{CHECK}\nguestName: {APP}")
        take(site)
        site.manifest(APP).write_text(
            site.manifest(APP).read_text().replace(f" name: {APP}", " name: erp")
        )
        site.push("Rename")
        site.type(f"qlop rename {APP} erp")
        site.wait(60)
        extend = re.search(r"qlop snapshot erp before-\S+ --extend", shown(site, "qlop status"))
        site.type(f"{extend[0]} 1m")
        site.wait(360)

        assert not site.guest(APP).snapshots


def test_watcher_names_old_snapshots_and_takes_none(tmp_path):
    with watched(tmp_path, APP, "mail") as site:
        site.in_gui(APP, "POST", "/snapshot", snapname="today")
        site.wait(120)

        assert "Old snapshots: mail (400 days)." in shown(site, "qlop status").split("SAFE?")[1]
        assert not site.told("Old snapshots")
        for line in (f"qlop snapshot {APP} --for 1d", f"qlop restart {APP} --reset"):
            assert "only watches" in shown(site, line, fails=True)


def test_snapshot_whose_description_a_person_has_replaced_stays(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, CHECK)
        name = take(site, "--for 1m")

        site.in_gui(APP, "PUT", f"/snapshot/{name}/config", description="Do not delete")
        site.wait(120)

        assert [*site.guest(APP).snapshots] == [name]
        assert name not in shown(site, "qlop status")


def test_snapshot_follows_a_migration(tmp_path):
    with adopted(tmp_path, "erp-db") as site:
        site.type("qlop snapshot erp-db --for 1d")
        site.in_gui("erp-db", "POST", "/migrate", target="pve2", online="1")
        site.wait(240)
        assert (site.guest("erp-db").node, len(site.guest("erp-db").snapshots)) == ("pve2", 1)

        site.type("qlop snapshot erp-db --delete")

        assert not site.guest("erp-db").snapshots


def test_typo_in_another_manifest_hides_no_result(tmp_path):
    with adopted(tmp_path, APP, "dns") as site:
        site.manifest("dns").write_text(site.manifest("dns").read_text() + "  typo: 1\n")
        site.push("Edit dns")

        take(site)
        assert "needs you" not in shown(site, f"qlop restart {APP} --reset")
        assert "qmreset" in site.tasks(APP)[-1].upid


def test_snapshot_whose_description_was_edited_is_not_deleted_unasked(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.add(APP, CHECK)
        name = take(site, "--for 3m")
        description = "DO NOT DELETE\n" + site.guest(APP).snapshots[name]["description"]
        site.in_gui(APP, "PUT", f"/snapshot/{name}/config", description=description)

        site.sleep_through(600)

        assert [*site.guest(APP).snapshots] == [name]


def test_order_is_confirmed_with_the_new_name_of_its_guest(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.in_gui(APP, "PUT", "/config", name="ledger")
        site.sleep_through(60)

        for line in (
            "snapshot ledger --for 1d",
            "restart ledger --reset",
            "suspend ledger --for 1h",
        ):
            output = site.type(f"qlop {line}")
            (confirmation,) = re.findall(r"^order .*", output, re.MULTILINE)
            assert "ledger" in confirmation


def test_incomplete_snapshot_has_the_error_of_pve_and_the_lock(tmp_path):
    with adopted(tmp_path, APP) as site, failing_actions():
        site.do("fault task-fails task=qmsnapshot seconds=1 text='lvcreate has died'")
        site.type(f"qlop snapshot {APP} --for 1d", fails=True)
        # PVE leaves these behind if its own cleanup fails too.
        order = site.view().status.timed_snapshots[0].order
        site.guest(APP).snapshots[order.snapshot] = {
            "snaptime": str(int(order.at.timestamp())),
            "description": order.description,
            "snapstate": "prepare",
        }
        site.do("lock 104 snapshot")
        site.stop_daemon()
        site.start_daemon()
        site.wait(30)

        said = site.view().status.timed_snapshots[0].message
        assert "is incomplete" in said
        assert "lvcreate has died" in said
        assert "locked (snapshot)" in said
