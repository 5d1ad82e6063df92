"""The journal keeps since when a node is offline, and how old the replicas of its guests are."""

import asyncio
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.adapters.journal.compact import forgettable
from qlop.adapters.journal.record_json import decode, encode
from qlop.cycle.controller.offline_nodes import OfflineNodeWatch
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import GuestsSeen
from qlop.model.observed.offline_node import LastCopy, OfflineNode
from qlop.model.observed.replication import ReplicationJob
from qlop.model.reading import Known, Unknown
from tests.virtual_time import BEGAN
from tests.watch.risks.office import ZFS, Office, spec_of, vm

pytestmark = pytest.mark.slow  # runs the daemon on a simulated cluster

LISTED = ReplicationJob(id="100-0", vmid=100, target="pve2", schedule="*/15")


@pytest.fixture(scope="module")
def day(tmp_path_factory):
    """Return the inputs of plans: calm, with pve3 dead, after a restart, and after its return."""
    spec = spec_of([vm(100, "lis", "pve3", scsi0="zfs:1")], ZFS)
    office, seen = Office(tmp_path_factory.mktemp("day"), spec, reads_only=False), []
    office.root_runs("pvesh create /cluster/replication --id 100-0 --type local --target pve2")
    office.wait(900)
    office.adopt()
    for accident in ("node pve3 down", "node pve3 up"):

        async def course(cycles, accident=accident):
            await asyncio.sleep(60)
            seen.append(cycles[-1].inputs)
            office.do(accident)
            await asyncio.sleep(120)
            seen.append(cycles[-1].inputs)

        office.machine.serve(course)
    return seen


def changed(source, **observed):
    return replace(source, observed=replace(source.observed, **observed))


def recorded(calm, *sources):
    """Return the entries that a new daemon writes for these observations."""
    watch = OfflineNodeWatch()
    found = [watch.records(replace(one, history=calm.history)) for one in sources]
    return [record.offline for records in found for record in records]


def test_time_of_a_job_made_by_hand_is_kept_until_the_node_returns(day):
    calm, dead, restarted, back = day
    (job,) = calm.observed.replication.value[100]
    entry = dead.history.offline_nodes["pve3"]

    assert job.synced_at is not None
    assert entry.copies == (LastCopy(vmid=100, target="pve2", synced_at=job.synced_at),)
    assert entry.is_exact
    assert calm.now < entry.since < dead.now
    assert restarted.history.offline_nodes == {"pve3": entry}
    assert calm.history.offline_nodes == back.history.offline_nodes == {}


def test_nothing_is_written_without_news(day):
    assert [OfflineNodeWatch().records(one) for one in day] == [[]] * 4


@pytest.mark.parametrize("jobs", [Known({100: (LISTED,)}), Unknown("timeout"), None])
def test_times_outlast_a_node_that_is_silent_before_it_is_offline(day, jobs):
    calm, dead, *_ = day
    silent = [changed(one, replication=jobs) for one in (calm, dead)]

    (entry,) = recorded(calm, calm, *silent)

    assert entry.copies == dead.history.offline_nodes["pve3"].copies


def test_job_without_a_success_differs_from_an_unread_one(day):
    calm, _, restarted, _ = day
    new = changed(calm, replication=Known({100: (replace(LISTED, has_state=True),)}))

    (never,), (unread,) = recorded(calm, new, restarted), recorded(calm, restarted)

    assert never.copies == (LastCopy(vmid=100, target="pve2", synced_at=None),)
    assert (unread.copies, unread.is_exact) == ((), False)


def test_node_is_not_called_offline_without_a_quorum(day):
    calm, dead, *_ = day

    assert recorded(calm, calm, changed(dead, complete=False, quorate=Known(value=False))) == []


def test_compaction_keeps_the_last_record_of_each_node():
    copy = LastCopy(vmid=100, target="pve1", synced_at=BEGAN)
    two, three = (OfflineNode(node=one, since=BEGAN, copies=(copy,)) for one in ("pve2", "pve3"))
    news = ({"offline": two}, {"offline": three}, {"no_longer_offline": "pve2"})
    lines = [encode(GuestsSeen(at=BEGAN, **one)) for one in news]
    records = [*map(decode, lines)]

    assert forgettable(records, BEGAN + timedelta(days=90)) == {0}
    assert fold(records[1:]).offline_nodes == {"pve3": three}
