"""The maintenance mode of PVE HA is not switched if HA could then overwrite newer data."""

from dataclasses import replace

import pytest

from qlop.model.observed.migration import NodeLimits
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.drain.plan.clusters import audited, ours
from tests.features.drain.plan.test_drain import LOCAL, seen
from tests.features.drain.plan.test_refusals import JOB, on_zfs

WEB = ours(volume=LOCAL, ha_state="started")
MAIL = ours("mail", 10001, ha_state="started")
RESTING = replace(JOB, is_enabled=False, synced_at=None)
"""Its target pve3 has the data from before a failover."""


def test_mode_is_enabled_while_the_replication_works():
    assert len(audited(on_zfs(WEB, MAIL)).on_objects) == 1


def test_mode_is_not_enabled_if_ha_could_move_a_guest_onto_its_old_disks():
    plan = audited(on_zfs(WEB, MAIL, job=RESTING))

    assert not plan.actions
    assert "It may move web to pve3" in planning.held(plan, "mail").message


@pytest.mark.parametrize(
    ("limits", "moves_alone"),
    [
        pytest.param(NodeLimits(), True, id="no-preferred-node"),
        pytest.param(
            NodeLimits(priorities={MAIL.vmid: {b.PVE1: 2}}), False, id="ha-brings-it-back"
        ),
    ],
)
def test_other_guest_gets_a_command_to_move_alone_if_it_would_stay_there(limits, moves_alone):
    plan = audited(seen(on_zfs(WEB, MAIL, job=RESTING), node_limits=limits))

    assert ("ha-manager migrate vm:10001" in planning.held(plan, "mail").remedy) is moves_alone


def test_guest_with_old_disks_is_sent_only_to_its_working_replica():
    working = replace(JOB, id="10000-1", target=b.PVE2)
    source = seen(on_zfs(WEB), replication=Known({WEB.vmid: (RESTING, working)}))

    assert "`ha-manager migrate vm:10000 pve2`" in planning.held(audited(source)).remedy
