"""An order that has failed stays in the status until a person ends it, or its job is done."""

import re

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_disk_rollbacks import failing_actions
from tests.inherited.test_reset import resets
from tests.inherited.test_timed_snapshots import APP, shown, take

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

OTHER = "lis"
FAILED = "has failed"
PAST_ITS_END_S = 700


def failed(site):
    return [failure.guest for failure in site.view().status.failed_orders]


def fail_reset(site):
    site.do("fault task-fails task=qmreset seconds=0 text='no qmp socket'")
    site.type(f"qlop restart {APP} --reset", fails=True)


def test_failed_reset_outlasts_its_order_and_the_daemon_until_a_person_ends_it(tmp_path):
    with adopted(tmp_path, APP, OTHER) as site, failing_actions():
        fail_reset(site)
        site.type(f"qlop restart {OTHER}")
        site.in_gui(APP, "POST", "/snapshot", snapname="another_job")
        site.wait(PAST_ITS_END_S)
        site.stop_daemon()
        site.start_daemon()
        site.wait(60)

        status = shown(site, "qlop status")
        assert f'The order "reset {APP}"' in status
        assert "no qmp socket" in status
        assert len(site.titles(f'"reset {APP}"')) == 1

        site.type(f"qlop suspend {APP} --for 1h -r vendor")
        site.type(f"qlop revoke {APP}")
        site.wait(10)
        assert failed(site) == [APP]

        site.forget_messages()
        site.type(re.findall(r"qlop revoke \w+", status)[0])
        site.wait(120)
        assert FAILED not in shown(site, "qlop status")
        assert site.told("Resolved") == []


def test_reset_that_did_not_arrive_does_not_block_the_next_one(tmp_path):
    with adopted(tmp_path, APP) as site, failing_actions():
        site.do("guest 104 hang")
        site.do("fault 5xx route='POST */reset' times=1")
        site.type(f"qlop restart {APP} --reset --no-wait")
        for _ in range(12):
            site.wait(10)
            if failed(site) or resets(site, APP):
                break
        assert failed(site) == [APP]

        site.type(f"qlop restart {APP} --reset --no-wait")
        assert "has just ordered" in shown(site, f"qlop restart {APP} --reset", fails=True)
        site.wait(60)

        assert len(resets(site, APP)) == 1
        assert failed(site) == []


def test_only_a_later_successful_task_in_pve_does_the_job(tmp_path):
    with adopted(tmp_path, APP) as site, failing_actions():
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 104 --storage nas", wait_s=900)
        site.do("fault task-fails task=vzdump seconds=0 text='job errors'")
        site.type(f"qlop backup {APP} --storage nas", fails=True)
        site.wait(30)
        assert failed(site) == [APP]

        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 104 --storage nas", wait_s=900)

        assert failed(site) == []


def test_restart_that_has_waited_until_its_end_is_shown(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.stop_daemon()
        site.type(f"qlop restart {APP} --no-wait")
        site.sleep_through(PAST_ITS_END_S)
        site.start_daemon()
        site.wait(60)
        assert "ended before qlop could carry it out" in shown(site, "qlop status")

        site.type(f"qlop restart {APP} --no-wait")
        for _ in range(20):
            site.wait(3)
            assert failed(site) == []
        assert len(site.tasks(APP)) == 1


def test_deletion_of_a_snapshot_is_shown_with_its_error_until_it_works(tmp_path):
    with adopted(tmp_path, APP) as site:
        name = take(site, "--for 1d")
        site.do("fault 5xx route=*snapshot* times=all")
        site.type(f"qlop snapshot {APP} {name} --delete --no-wait")
        for _ in range(6):
            site.wait(20)
            assert name in shown(site, "qlop status")
        assert "can't read the snapshots" in shown(site, "qlop status")

        site.do("faults clear", wait_s=200)

        assert not site.guest(APP).snapshots
        assert site.view().status.timed_snapshots == ()
