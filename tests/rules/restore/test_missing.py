"""A missing guest is restored from a backup if a person orders it."""

from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from qlop.model.action.action import RestoreGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.state import ExistingSource
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.history.records import Dispatched, JournalRecord
from qlop.model.ids import OrderId, StorageId, Upid
from qlop.model.observed.state import BackupContent, Observed, ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning

WEB = b.desired_guest()
VOLUME = b.backup().volume
CONTENT = BackupContent(
    kind=GuestKind.VM, config=b.config(b.mark(), disks=[b.disk("scsi0")], nics=[b.nic()])
)
HAVE = replace(b.observed(), backup_contents={VOLUME: Known(CONTENT)})
SHOP = b.guest(name="shop", config=b.config(hardware_id="uuid:shop"))
NEW_VMID = b.WEB_VMID + 1
REMAINS = b.guest(name="", power=Power.STOPPED, config=b.config(hardware_id="", options={}))


def journal() -> list[JournalRecord]:
    """Return the journal of a guest that has run and then vanished."""
    guest = b.guest(config=b.config(b.mark()))
    seen = planning.plan_of(b.desired(WEB), b.observed(guest)).seen
    assert seen is not None
    gone = planning.plan_of(b.desired(WEB), b.observed(), [seen]).seen
    assert gone is not None
    return [seen, gone]


LOST = journal()
INTENDED = b.intended(Verb.RESTORE)
FAILED = [
    *LOST,
    INTENDED,
    Dispatched(at=b.NOW, action=INTENDED.action, attempt=1, upid=Upid("UPID:pve1:1")),
    replace(b.finished(Verb.RESTORE, succeeded=False), at=b.NOW - timedelta(hours=1)),
]


def order(since: datetime = b.NOW, storage: str = "") -> Restore:
    return Restore(
        id=OrderId("r1"),
        at=b.NOW,
        by="ani",
        reason="",
        until=b.NOW + timedelta(days=1),
        service=b.WEB,
        index=1,
        volume=VOLUME,
        storage=storage,
        missing_since=since,
    )


def planned(
    have: Observed = HAVE, records: list[JournalRecord] = LOST, given: Restore | None = None
) -> Plan:
    return planning.plan_of(b.desired(WEB), have, records, [given or order()])


def restored(plan: Plan) -> RestoreGuest:
    action = planning.actions(plan)[0]
    assert isinstance(action, RestoreGuest)
    return action


def with_guest(guest: ObservedGuest) -> Observed:
    return replace(HAVE, guests={**HAVE.guests, guest.vmid: guest})


def test_missing_guest_is_restored_with_its_vmid_and_hardware_id() -> None:
    plan = planned()

    action = restored(plan)
    assert planning.verbs(plan) == ("restore", "start")
    assert (action.vmid, action.volume, action.storage) == (b.WEB_VMID, VOLUME, None)
    mark = parse_mark(action.params["description"])
    assert mark is not None
    assert mark.hardware_id == CONTENT.config.hardware_id
    assert action.params.keys() == {"description"}


def test_order_is_valid_for_one_disappearance() -> None:
    earlier = order(b.NOW - timedelta(days=1))

    assert planning.answer(planned(given=earlier)) is Hold.MISSING


def test_all_disks_go_to_the_storage_in_the_order() -> None:
    assert restored(planned(given=order(storage="nas"))).storage == StorageId("nas")


def test_unreadable_backup_is_not_restored() -> None:
    have = replace(HAVE, backup_contents={VOLUME: Unknown("nas is offline")})

    held = planning.held(planned(have))

    assert "could not be read: nas is offline" in held.message


@pytest.mark.parametrize("vmid", [None, b.WEB_VMID], ids=["chosen", "declared"])
@pytest.mark.parametrize("records", [LOST, FAILED], ids=["first-attempt", "after-a-failure"])
def test_guest_gets_a_new_vmid_if_another_guest_has_its_own(vmid, records) -> None:
    desired = b.desired(replace(WEB, vmid=vmid))

    action = restored(planning.plan_of(desired, with_guest(SHOP), records, [order()]))

    mark = parse_mark(action.params["description"])
    assert (action.vmid, action.over_remains) == (NEW_VMID, False)
    assert (mark.generation, mark.hardware_id) == (1, CONTENT.config.hardware_id)
    assert [(turn.vmid, turn.since) for turn in mark.line] == [
        (b.WEB_VMID, None),
        (NEW_VMID, b.NOW),
    ]


def test_guest_that_has_only_lost_its_mark_gets_no_twin_under_a_new_vmid() -> None:
    unmarked = b.guest(config=b.config(hardware_id=b.mark().hardware_id))

    assert planning.answer(planned(with_guest(unmarked))) is Hold.POSSIBLE_DUPLICATE


def test_second_attempt_overwrites_its_remains_under_the_new_vmid() -> None:
    records = [*LOST, replace(INTENDED, vmid=NEW_VMID), *FAILED[-2:]]
    guests = {b.WEB_VMID: SHOP, NEW_VMID: replace(REMAINS, vmid=NEW_VMID)}

    action = restored(planned(replace(HAVE, guests=guests), records))

    assert (action.vmid, action.over_remains) == (NEW_VMID, True)


@pytest.mark.parametrize("records", [FAILED, LOST], ids=["own-remains", "restored-by-root"])
def test_nobody_is_told_to_delete_an_unread_guest_with_the_vmid(
    records: list[JournalRecord],
) -> None:
    unread = b.guest(name="VM 10000", config=Unknown("timeout"))

    held = planning.held(planned(with_guest(unread), records))

    assert (held.reason, "Delete" in held.remedy) == (Hold.CONFIG_UNREAD, False)
    assert "The configuration of 10000 could not be read." in held.message


@pytest.mark.parametrize(
    ("records", "target"),
    [
        pytest.param(FAILED, (b.WEB_VMID, True), id="left-by-qlop"),
        pytest.param(LOST, (NEW_VMID, False), id="left-by-somebody-else"),
    ],
)
def test_only_the_remains_of_an_own_restore_are_overwritten(
    records: list[JournalRecord], target: tuple[int, bool]
) -> None:
    action = restored(planned(with_guest(REMAINS), records))

    assert (action.vmid, action.over_remains) == target


def test_restored_guest_is_not_replaced_if_its_source_has_changed() -> None:
    """The backup is older than the last change of the source in the manifest."""
    mark = replace(b.mark(), build="template:debian-11")
    old = replace(CONTENT, config=replace(CONTENT.config, mark=mark))

    action = restored(planned(replace(HAVE, backup_contents={VOLUME: Known(old)})))

    written = parse_mark(action.params["description"])
    assert written is not None
    assert written.build == ""


def test_adopted_guest_can_be_restored() -> None:
    adopted = replace(WEB, source=ExistingSource(), vmid=b.WEB_VMID)

    plan = planning.plan_of(b.desired(adopted), HAVE, LOST, [order()])

    assert planning.verbs(plan) == ("restore", "start")
