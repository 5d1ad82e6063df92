"""A guest that has run and no longer exists is held; it is not replaced by an empty one."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from qlop.model.action.verb import Verb
from qlop.model.desired.state import DesiredGuest, ExistingSource, WhenMissing
from qlop.model.guest.guest import Power
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import JournalRecord
from qlop.model.ids import OrderId, Upid, VmId
from qlop.model.observed.last_known import Deletion
from qlop.model.observed.state import Observed, ObservedBackup, ObservedGuest, ObservedTask
from qlop.model.orders.orders import Order, Recreate
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning

WEB = b.desired_guest()
STATELESS = replace(WEB, when_missing=WhenMissing.RECREATE)
RUNNING = b.guest(config=b.config(b.mark()))
STOPPED = replace(RUNNING, power=Power.STOPPED)
EMPTY = b.observed()
YESTERDAY = b.NOW - timedelta(days=1)


def seen(
    want: DesiredGuest, have: Observed, journal: Iterable[JournalRecord]
) -> list[JournalRecord]:
    """Return the journal after one more cycle."""
    found = planning.plan_of(b.desired(want), have, journal).seen
    return [*journal, *([found] if found is not None else [])]


HAS_RUN = seen(WEB, b.observed(RUNNING), [])
LOST = seen(WEB, EMPTY, HAS_RUN)
NEVER_RAN: list[JournalRecord] = [
    b.intended(Verb.CREATE, hardware_id=b.mark().hardware_id),
    b.finished(Verb.CREATE),
]


def planned(
    want: DesiredGuest,
    have: Observed = EMPTY,
    journal: Iterable[JournalRecord] = HAS_RUN,
    orders: Iterable[Order] = (),
) -> Plan:
    return planning.plan_of(b.desired(want), have, journal, orders)


def recreate(since: datetime = b.NOW) -> Recreate:
    return Recreate(
        id=OrderId("r1"),
        at=b.NOW,
        by="ani",
        reason="",
        until=b.NOW + timedelta(hours=1),
        service=b.WEB,
        index=1,
        missing_since=since,
    )


def task(verb: str = "qmdestroy", *, ended: bool = True) -> ObservedTask:
    return ObservedTask(
        upid=Upid(f"UPID:pve1:1:1:1:{verb}:10000:budi@pve:"),
        node=b.PVE1,
        verb=verb,
        vmid=b.WEB_VMID,
        user="budi@pve",
        started_at=YESTERDAY,
        exit_status="OK" if ended else "",
    )


@pytest.mark.parametrize("journal", [HAS_RUN, LOST], ids=["vanished-now", "vanished-earlier"])
def test_missing_guest_is_held_not_recreated(journal: list[JournalRecord]) -> None:
    assert planning.answer(planned(WEB, journal=journal)) is Hold.MISSING


def test_missing_guest_is_recreated_if_its_manifest_says_so() -> None:
    assert "clone" in planning.verbs(planned(STATELESS))


def test_guest_that_never_ran_is_created_again() -> None:
    assert "clone" in planning.verbs(planned(WEB, journal=NEVER_RAN))


def test_order_to_recreate_is_valid_for_one_deletion() -> None:
    assert "clone" in planning.verbs(planned(WEB, journal=LOST, orders=[recreate()]))
    assert (
        planning.answer(planned(WEB, journal=LOST, orders=[recreate(YESTERDAY)])) is Hold.MISSING
    )


def test_guest_of_an_existing_source_is_never_created() -> None:
    existing = replace(WEB, source=ExistingSource(), vmid=b.WEB_VMID)

    held = planning.held(planned(existing, journal=LOST, orders=[recreate()]))

    assert held.reason is Hold.MISSING
    assert "qlop recreate" not in held.remedy


def test_hold_and_journal_name_who_deleted_the_guest() -> None:
    plan = planned(WEB, b.observed(tasks=(task(),)))

    assert "budi@pve deleted it at 2026-11-23 08:00 UTC" in planning.held(plan).message
    assert plan.seen is not None
    assert plan.seen.deletions == (Deletion(vmid=b.WEB_VMID, by="budi@pve", at=YESTERDAY),)
    again = planned(WEB, journal=[*HAS_RUN, plan.seen])
    assert "budi@pve deleted it" in planning.held(again).message
    assert again.questions.deleted == frozenset()


def test_hold_ignores_a_deletion_from_before_a_restore() -> None:
    started = replace(task(), verb="qmstart", started_at=YESTERDAY + timedelta(hours=1))
    tasks = (task(), started)

    plan = planned(WEB, replace(EMPTY, tasks=tasks, guest_tasks={b.WEB_VMID: Known(tasks)}))

    assert "no task list shows who deleted it" in planning.held(plan).message


def test_task_lists_of_the_nodes_are_read_once() -> None:
    first = planned(WEB)
    assert first.questions.deleted == {b.WEB_VMID}

    answered = replace(EMPTY, guest_tasks={b.WEB_VMID: Known(())})
    second = planned(WEB, answered)

    assert "no task list shows who deleted it" in planning.held(second).message
    assert second.seen is not None
    third = planned(WEB, answered, [*HAS_RUN, second.seen])
    assert third.questions.deleted == frozenset()


def test_hold_gives_the_command_that_restores_the_newest_backup() -> None:
    found: tuple[ObservedBackup, ...] = (b.backup(taken_at=YESTERDAY), b.backup())

    held = planning.held(planned(WEB, b.observed(backups={b.WEB_VMID: Known(found)})))

    assert "Newest backup: 2026-11-24 08:00 UTC on storage nas" in held.message
    assert "To restore it: `qlop restore web`." in held.remedy


@pytest.mark.parametrize(
    ("backups", "text"),
    [
        pytest.param(Known(()), "No storage has a backup of it", id="no-backup"),
        pytest.param(
            Unknown("nas: no answer"),
            "could not be listed: nas: no answer",
            id="backups-not-readable",
        ),
    ],
)
def test_hold_explains_why_it_names_no_backup(
    backups: Known[tuple[ObservedBackup, ...]] | Unknown, text: str
) -> None:
    assert text in planning.held(planned(WEB, b.observed(backups={b.WEB_VMID: backups}))).message


def test_missing_guest_is_held_while_it_is_restored() -> None:
    incomplete = b.guest(name="", config=b.config(hardware_id="uuid:"))
    restoring = task("qmrestore", ended=False)

    held = planning.held(planned(WEB, b.observed(incomplete, tasks=(restoring,)), LOST))

    assert (held.reason, "budi@pve began to restore it" in held.message) == (Hold.MISSING, True)


def test_hold_offers_a_new_vmid_if_the_vmid_is_reused() -> None:
    other = b.guest(name="shop", config=b.config(hardware_id="uuid:shop"))
    have = b.observed(other, backups={b.WEB_VMID: Known((b.backup(),))}, tasks=(task(),))

    held = planning.held(planned(WEB, have, LOST))

    assert "VMID 10000 is now used by another guest (shop on pve1)" in held.remedy
    assert "To restore web under a new VMID: `qlop restore web`." in held.remedy
    assert held.remedy.endswith("If it was deleted on purpose: `qlop forget web`.")


def test_backup_from_elsewhere_needs_a_claim_if_the_vmid_is_reused() -> None:
    other = b.guest(name="shop", config=b.config(hardware_id="uuid:shop"))
    have = b.observed(other, backups={b.WEB_VMID: Known(())}, tasks=(task(),))

    assert "`qlop claim web VMID`" in planning.held(planned(WEB, have, LOST)).remedy


@pytest.mark.parametrize("backups", [(b.backup(),), ()], ids=["backup", "no-backup"])
def test_unread_guest_with_the_vmid_may_be_the_missing_one(
    backups: tuple[ObservedBackup, ...],
) -> None:
    unread = b.guest(name="VM 10000", config=Unknown("timeout"))
    have = b.observed(unread, backups={b.WEB_VMID: Known(backups)})

    held = planning.held(planned(WEB, have, LOST))

    assert held.reason is Hold.MISSING
    assert held.message.endswith("That guest may be web, restored from a backup.")
    assert held.remedy.startswith("qlop tries again.")


def successor(power: Power = Power.RUNNING) -> ObservedGuest:
    mark = replace(b.mark(vmid=10001), generation=1)
    return b.guest(10001, power=power, config=b.config(mark))


def test_deleted_successor_is_missing_although_its_predecessor_exists() -> None:
    """The predecessor only has the data from before the replacement."""
    old = replace(b.mark(), next_build="template:debian-13")
    predecessor = b.guest(power=Power.STOPPED, config=b.config(old))
    both = b.observed(predecessor, successor())
    journal = seen(WEB, both, [])

    plan = planned(WEB, b.observed(predecessor), journal)

    held = planning.held(plan)
    assert held.reason is Hold.MISSING
    assert "This guest had replaced guest 10000 on pve1, which still exists" in held.message
    assert plan.seen is not None
    journal.append(plan.seen)
    assert fold(journal).vanished[b.WEB, 1].guest.vmid == VmId(10001)
    assert planning.answer(planned(WEB, b.observed(predecessor), journal)) is Hold.MISSING

    ordered = planned(WEB, b.observed(predecessor), journal, [recreate()])

    assert planning.verbs(ordered) == ("configure",)
    assert "line=0:10000,1:10001,2:10000@" in str(planning.actions(ordered))
