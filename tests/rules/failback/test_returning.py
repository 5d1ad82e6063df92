"""A guest goes home when its failed node is back, unless a person or a rule keeps it away."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.desired.state import Placement
from qlop.model.observed.migration import NodeLimits
from qlop.model.orders.orders import CancelReturn
from qlop.model.reading import Unknown
from qlop.rules.failback import returning
from tests import builders as b
from tests.rules.failback.returned_node import (
    DEAD,
    FAILED_AT,
    HEAD,
    HOME,
    JOB,
    RELOCATE,
    cluster,
    moved,
)

HOUR = timedelta(hours=1)
SHARED = moved(disk=b.disk())
OTHER = b.guest(500, name="mail", node=b.PVE2, ha_state="started", config=b.config())
FAILBACK_OFF = NodeLimits(without_failback=frozenset({b.WEB_VMID}))
PREFERS_HOME = {b.PVE3: 2, b.PVE2: 1}
HAD_FAILBACK = replace(HOME, had_ha_failback=True)
CANCEL = CancelReturn(id="cancel", node=b.PVE3, **HEAD)


def going_home(builder):
    return [entry.name for entry in returning.find(builder) if entry.goes_home]


def test_guest_goes_home_only_when_its_node_is_online():
    assert going_home(cluster(SHARED, orders=[HOME])) == ["web"]
    assert going_home(cluster(SHARED, orders=[HOME], pve3=DEAD)) == []


@pytest.mark.parametrize(
    ("cancel", "expected"),
    [
        pytest.param(replace(CANCEL, at=FAILED_AT + HOUR), [], id="after-the-failure"),
        pytest.param(replace(CANCEL, at=FAILED_AT - HOUR), ["web"], id="before-the-failure"),
        pytest.param(replace(CANCEL, node=b.PVE1), ["web"], id="for-another-node"),
    ],
)
def test_guest_stays_if_a_person_has_cancelled_this_return(cancel, expected):
    assert going_home(cluster(SHARED, orders=[HOME, cancel])) == expected


@pytest.mark.parametrize(("allowed", "expected"), [({b.PVE2}, []), ({b.PVE2, b.PVE3}, ["web"])])
def test_guest_stays_if_its_manifest_forbids_the_old_node(allowed, expected):
    want = b.desired_guest(placement=Placement(allowed=frozenset(allowed)))

    assert going_home(cluster(SHARED, orders=[HOME], want=want)) == expected


def test_other_guest_with_the_same_vmid_is_not_moved():
    other = b.guest(node=b.PVE2, config=b.config(hardware_id="uuid:other"))

    assert going_home(cluster(other, orders=[HOME])) == []


def test_unreadable_guest_is_not_moved():
    assert going_home(cluster(moved())) == ["web"]
    assert going_home(cluster(replace(moved(), config=Unknown("timeout")))) == []


@pytest.mark.parametrize(
    ("guest", "is_by_root"),
    [
        pytest.param(SHARED, False, id="managed"),
        pytest.param(replace(SHARED, ha_state="started"), True, id="in-ha-by-people"),
        pytest.param(
            b.guest(node=b.PVE2, config=b.config(hardware_id=HOME.hardware_id)),
            True,
            id="unmanaged",
        ),
    ],
)
def test_root_moves_the_guests_that_qlop_does_not_control(guest, is_by_root):
    (entry,) = returning.find(cluster(guest, orders=[HOME]))

    assert entry.is_moved_by_root is is_by_root


@pytest.mark.parametrize(
    ("targets", "needs_job"),
    [
        pytest.param([b.PVE1], True, id="only-to-a-third-node"),
        pytest.param([b.PVE1, b.PVE3], False, id="also-to-its-home"),
        pytest.param([], False, id="not-replicated"),
    ],
)
def test_replicated_guest_needs_a_job_to_its_home(targets, needs_job):
    jobs = [
        replace(JOB, id=f"10000-{number}", target=target, is_enabled=True)
        for number, target in enumerate(targets)
    ]

    (entry,) = returning.find(cluster(moved(), orders=[HOME], jobs=jobs))

    assert (entry.needs_job_home, entry.is_moved_by_root) == (needs_job, needs_job)


@pytest.mark.parametrize(
    ("node", "expected"),
    [
        pytest.param(b.PVE2, [], id="guest-is-on-the-old-target"),
        pytest.param(b.PVE1, [b.PVE2], id="guest-is-on-a-third-node"),
    ],
)
def test_job_gets_its_old_target_back_if_the_move_home_would_not_restore_it(node, expected):
    order = replace(RELOCATE, target=node, job_targets=((JOB.id, b.PVE2),))
    builder = cluster(moved(node=node), orders=[order], jobs=[replace(JOB, source=node)])

    (entry,) = returning.find(builder)

    assert list(entry.misdirected_jobs.values()) == expected


@pytest.mark.parametrize(
    ("limits", "is_open"),
    [pytest.param(FAILBACK_OFF, True, id="off"), pytest.param(NodeLimits(), False, id="on")],
)
def test_guest_at_home_is_listed_until_its_ha_failback_is_on_again(limits, is_open):
    guest = replace(SHARED, node=b.PVE3, ha_state="started")

    entries = returning.find(cluster(guest, orders=[HAD_FAILBACK], node_limits=limits))

    assert bool(entries) is is_open


@pytest.mark.parametrize(
    ("priorities", "turns_on"),
    [
        pytest.param(PREFERS_HOME, False, id="rule-prefers-another-node"),
        pytest.param({b.PVE3: 1, b.PVE2: 1}, True, id="equal-priorities"),
    ],
)
def test_ha_failback_stays_off_if_it_would_move_a_guest_that_should_stay(priorities, turns_on):
    limits = replace(FAILBACK_OFF, priorities={b.WEB_VMID: priorities})
    builder = cluster(SHARED, orders=[HAD_FAILBACK, CANCEL], node_limits=limits)

    assert returning.of_order(builder, HAD_FAILBACK).lacks_ha_failback is turns_on


@pytest.mark.parametrize(
    ("group", "node", "turns_on"),
    [
        pytest.param("clinic", b.PVE2, False, id="member-stays-away"),
        pytest.param("clinic", b.PVE3, True, id="member-is-at-home"),
        pytest.param("office", b.PVE2, True, id="guest-of-another-group"),
    ],
)
def test_failback_of_an_ha_group_stays_off_if_it_would_move_another_member(group, node, turns_on):
    limits = replace(
        FAILBACK_OFF,
        groups={b.WEB_VMID: "clinic", OTHER.vmid: group},
        priorities={b.WEB_VMID: PREFERS_HOME, OTHER.vmid: PREFERS_HOME},
    )
    builder = cluster(SHARED, replace(OTHER, node=node), orders=[HAD_FAILBACK], node_limits=limits)

    (entry,) = returning.find(builder)

    assert entry.lacks_ha_failback is turns_on


@pytest.mark.parametrize("was_in_ha", [True, False])
def test_order_of_an_older_version_assumes_that_people_turned_the_failback_off(was_in_ha):
    order = replace(RELOCATE, had_ha_failback=None, was_in_ha=was_in_ha)

    (entry,) = returning.find(cluster(moved(), orders=[order], node_limits=FAILBACK_OFF))

    assert entry.lacks_ha_failback is not was_in_ha
