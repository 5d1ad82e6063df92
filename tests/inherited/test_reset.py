"""A hung VM is reset at once and once. A VM that has recovered is not."""

import pytest

from tests.inherited.site import adopted
from tests.inherited.test_disk_rollbacks import failing_actions
from tests.inherited.test_timed_snapshots import APP, shown

pytestmark = [pytest.mark.real, pytest.mark.slow]  # It runs a daemon in virtual time.

IN_HA, CONTAINER = "erp-db", "dns"


def resets(site, name):
    return [task for task in site.tasks(name) if task.type == "qmreset"]


def test_reset_overrules_a_restart_that_hangs_in_pve_ha(tmp_path):
    with adopted(tmp_path, IN_HA) as site, failing_actions():
        site.wait(120)
        site.do("guest 103 hang", wait_s=600)
        assert site.told(f"qlop restart {IN_HA} --reset")
        site.type(f"qlop restart {IN_HA} --no-wait")
        site.wait(10)
        assert site.tasks(IN_HA)[-1].end_at is None
        ordered_at = site.cluster.now

        assert "done" in shown(site, f"qlop restart {IN_HA} --reset")

        site.wait(200)
        (reset,) = resets(site, IN_HA)
        assert reset.end_at - ordered_at < 20
        assert site.tasks(IN_HA)[-1] is reset
        assert site.guest(IN_HA).is_running


def test_suspended_vm_is_reset_once_after_a_lost_answer(tmp_path):
    with adopted(tmp_path, APP, CONTAINER) as site, failing_actions():
        site.type(f"qlop suspend {APP} --for 1h -r vendor")
        site.in_gui(APP, "PUT", "/config", cores="7")
        site.do("guest 104 hang")
        site.do("fault lose-answer route='POST */reset'")

        site.type(f"qlop restart {APP} --reset --no-wait")
        assert "has just ordered" in shown(site, f"qlop restart {APP} --reset", fails=True)
        site.wait(200)

        assert len(resets(site, APP)) == 1
        assert site.guest(APP).pending["cores"] == "7"
        assert "Restart it" in shown(site, f"qlop restart {CONTAINER} --reset", fails=True)


def test_reset_is_dropped_if_the_agent_answers_again_or_pve_takes_too_long(tmp_path):
    with adopted(tmp_path, APP) as site:
        site.wait(120)
        site.do("guest 104 agent hang", wait_s=600)
        site.do("guest 104 agent answer")
        assert "answers again" in shown(site, f"qlop restart {APP} --reset", fails=True)
        site.wait(130)

        site.do("fault refuse route='POST */reset' times=all")
        site.type(f"qlop restart {APP} --reset --no-wait")
        site.wait(125)
        site.do("faults clear", wait_s=300)

        assert not resets(site, APP)


def test_refused_or_failed_reset_names_a_step_in_pve(tmp_path):
    with adopted(tmp_path, APP) as site, failing_actions():
        site.do("guest 104 backup stall")
        site.as_root("pvesh create /nodes/pve2/vzdump --vmid 104 --storage nas", wait_s=60)
        assert "stop it in the task list" in shown(site, f"qlop restart {APP} --reset", fails=True)

        backup = [*site.cluster.world.tasks][-1]
        site.as_root(f"pvesh delete /nodes/pve2/tasks/{backup}", wait_s=60)
        site.do(
            "fault task-fails task=qmreset seconds=0 text='unable to connect to VM 104 qmp socket'"
        )

        assert "Stop and then Start" in shown(site, f"qlop restart {APP} --reset", fails=True)
