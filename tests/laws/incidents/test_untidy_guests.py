"""Start pages, bridges, floating addresses and a slow PVE hide no failure, and cost no way back."""

import pytest

from tests.laws.incidents import application_accidents, update_accidents
from tests.laws.incidents.applications import BEHIND_START_PAGE, BRIDGED, PAIR, Apps
from tests.laws.incidents.month import MODES
from tests.laws.incidents.stage import CONTAINER, VM, staged

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each test runs a daemon.

UPDATED = (VM, "zabbix", BEHIND_START_PAGE, "dns")
FAILED_CHECKS = {
    "crash-with-slow-pve": [VM, CONTAINER],
    "crash-at-restart": [VM],
    "crash-with-floating-address": [],
    "hang-with-floating-address": [],
    "crashed-application": [BRIDGED],
    "address-on-bridge": [VM],
}


def tell_failed_checks(root, mode):
    with staged(root, mode, apps=Apps.CHECKED, only=(VM, CONTAINER, BRIDGED, *PAIR)) as stage:
        for accident, names in FAILED_CHECKS.items():
            stage.note(f"accident: {accident}")
            application_accidents.ACCIDENTS[accident](stage, names)
            stage.close()

    assert not stage.oracle.mistakes, stage.report()
    assert stage.oracle.counts["outages told"] == 11


def test_pinned_failures_are_told_in_three_minutes(tmp_path):
    tell_failed_checks(tmp_path, "adopted")


def test_watcher_tells_the_same_failures(tmp_path):
    tell_failed_checks(tmp_path, "watched")


def test_pinned_round_keeps_the_ways_back_and_names_the_failure(tmp_path):
    with staged(tmp_path, "adopted", apps=Apps.CHECKED, only=UPDATED) as stage:
        update_accidents.patch(stage, fatal=[BEHIND_START_PAGE, VM])
        stage.close()

    assert not stage.oracle.mistakes, stage.report()
    assert stage.oracle.counts["rollbacks"] == 2


def test_pinned_rollback_stands(tmp_path):
    with staged(tmp_path, "adopted", apps=Apps.CHECKED, only=UPDATED) as stage:
        update_accidents.patch(stage, fatal=[VM], good=["zabbix"], rolls_back=True)
        stage.close()
        snapshots = [task.type for task in stage.site.tasks("zabbix")]

    assert not stage.oracle.mistakes, stage.report()
    assert stage.oracle.counts["rollbacks"] == 1
    assert snapshots == ["qmsnapshot"], "the snapshot of a good update stays three days"


@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("apps", [Apps.CHECKED, Apps.UNCHECKED])
@pytest.mark.parametrize("accident", update_accidents.ACCIDENTS)
def test_fatal_update_can_be_undone(tmp_path, mode, apps, accident):
    guests = (*UPDATED, "mail", "booking")
    with staged(tmp_path, mode, apps=apps, only=guests) as stage:
        update_accidents.ACCIDENTS[accident](stage, [VM])
        stage.close()

    assert not stage.oracle.mistakes, stage.report()
    assert stage.oracle.counts["rollbacks"] > 0
