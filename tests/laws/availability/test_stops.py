"""A start never waits for a change, and old knowledge destroys nothing."""

from random import Random

import pytest

from tests.laws.edits.wide import sequences
from tests.sampling import Sample

PINNED = {
    "refused pool": "cluster; pool db",
    "refused startup": "cluster; startup db; node-off pve1",
    "fuse about others": "cluster; trip; crash db",
    "refused backup job": "cluster sys-modify images",
    "disarmed HA": "cluster ha; disarm",
    "startup order": "cluster ordered",
    "crashes beside a refused attempt": "cluster ordered; backup; pool app",
    "crashes right after an action": "cluster depends ordered; retire app; revive app; bad app;"
    " approve; wait 30; pool db; approve",
    "UPS script with HA": "cluster ask ha; ups pve2",
    "UPS script": "cluster ask; ups pve1",
    "stop in the watch": "cluster; good db; stop db",
    "start in the watch": "cluster ask; good db; shutdown db; start db",
    "node reboot in the watch": "cluster; good db; node-reboot pve1",
    "repair in a freeze": "cluster; good db; freeze; fail db; wait 30; repair db; thaw",
    "older retention": "cluster; keep db 2; backup; go-back 2",
    "older retention of a job": "cluster jobs; keep db 2; go-back 1",
    "older setting": "cluster; good db; go-back 1",
    "older power state": "cluster; wait 200; retire db; go-back 1",
    "older power state, soon after a backup": "cluster; retire db; go-back 1",
    "bulk shutdown": "cluster ask; bulk-shutdown pve2",
    "slow shutdown in the lost time": "cluster ask; slow-shutdown app; node-reboot pve2; go-back 3",
    "pause before a rollback": "cluster; bad db; pause db",
    "state that qlop has set in PVE HA": "cluster ask ha; bad app; node-reboot pve2",
    "power cut during a watch": "cluster ordered; good app; node-off pve2",
    "rollback under a fuse": "cluster; good db; trip; crash db; approve; ups pve1",
    "state in PVE HA before a power cut": "cluster ask ha; ha-state stopped; ups pve2",
    "stop that the list shows late": "cluster ordered; good app; ups pve2",
    "state in PVE HA after that of qlop": "cluster ask ha; retire app; revive app; ha-state disabled",
    "rollback by an old manifest": "cluster approvals; crash files; go-back 3; bad app; approve",
    "HA is disarmed during a start": "cluster ask ha; ups pve2 & node-on & ups pve2; disarm",
    "HA moves a guest after the UPS script": "cluster ask ha; ups pve2; crash db; slow-shutdown app; freeze",
    "slow shutdown": "cluster ask; slow-shutdown db",
    "HA state": "cluster ask ha; ha-state stopped",
    "pause with HA": "cluster ask ha; pause app",
    "older state, and its traces on a node that is off": "cluster; wait 200; retire db;"
    " node-off pve1; go-back 2",
    "commit while the only trace is on a dead node": "cluster; slow-shutdown files;"
    " node-off pve2 & go-back 9; good db",
    "second stop before the list shows the start": "cluster ask; stop app;"
    " start app & bulk-shutdown pve2",
    "a deleted backup is the only trace": "cluster; keep db 2; backup; go-back 3 & confirm;"
    " go-back 1",
    "restart after a confirmed older state": "cluster jobs; backup; keep db 3; backup; go-back 3;"
    " confirm; restart",
    "power cut right after a shutdown": "cluster ask; shutdown db & node-off pve1",
    "UPS script in a freeze": "cluster ask; freeze; crash app; ups pve2",
    "retired in the watch": "cluster; good db; retire db",
    "restart beside a stopped agent": "cluster adopted; agent-stop erp-app; restart",
    "boot with a stopped agent": "cluster adopted; agent-stop erp-app; ups pve2",
    "change with a stopped agent": "cluster adopted; agent-stop erp-app; good erp-app",
    "another cause after users have written": "cluster adopted; good erp-app; outage erp-app",
    "text beside the owner mark": "cluster adopted; note billing",
    "forged earlier value": "cluster adopted; forge erp-app",
}
"""The shortest sequences of faults that qlop has had."""


def _check(sequence: str) -> sequences.Outcome:
    outcome = sequences.play(sequence)
    assert outcome.fault is None, sequences.report(sequence, outcome.fault)
    return outcome


@pytest.mark.parametrize("name", PINNED)
def test_known_fault_does_not_return(name: str) -> None:
    _check(PINNED[name])


@pytest.mark.parametrize("number", range(10))
def test_guests_get_care_and_keep_their_data(number: int, sample: Sample) -> None:
    _check(sequences.draw(Random(f"{sample.seed}/{number}")))


def test_bad_change_is_rolled_back_and_old_backups_are_deleted() -> None:
    site = _check("cluster; bad db; wait 60").site

    assert site.reached["disks rolled back"] == 1
    assert site.truth.works("db")
    assert len(site.truth.backups("db")) == 1


@pytest.mark.parametrize(
    ("start", "name"),
    [
        ("cluster adopted", "erp-app"),
        ("cluster adopted", "wiki"),
        ("cluster adopted stated", "billing"),
    ],
)
def test_adopted_guest_is_healed(start: str, name: str) -> None:
    site = _check(f"{start}; hang {name}; wait 200").site

    call = "shutdown" if name == "wiki" else "reboot"  # A container reboots with two calls.
    assert any(f"/{site.truth.vmids[name]}/status/{call}" in line for line in site.log), site.log


def test_timed_snapshot_is_deleted_and_its_imitation_stays() -> None:
    site = _check("cluster window; snapshot db & snapshot app; imitate app; wait 200").site

    assert len(site.truth.snapshots) == 2
    assert [len(site.truth.guest(name).snapshots) for name in ("db", "app")] == [0, 1]
