"""A disk moves only after an approval, into enough room, and one at a time."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.safety.audit import audit
from qlop.model.action import expect
from qlop.model.action.action_id import approval_key
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.history.moved_disk import FailedMove, MovedDisk
from qlop.model.history.records import Failure, History, Repetition
from qlop.model.ids import StorageId
from qlop.model.observed.move_facts import MoveFacts
from qlop.model.observed.replication import ReplicationJob
from qlop.model.orders.orders import Approve
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known, Unknown
from qlop.model.units import GIB
from qlop.model.verdict import Converged, Hold
from tests import builders as b
from tests.cycle.planner import planning

VM, CT = GuestKind.VM, GuestKind.CONTAINER
SOURCE = "nas:vm-10000-disk-0"
FACTS = MoveFacts(running_machine="pc-i440fx-10.0+pve1", release=(9, 1, 5))
OPTIONS = {b.LOCAL: frozenset(), StorageId("nas"): frozenset()}


def situation(kind: GuestKind = VM, *, target=b.LOCAL, config=None, **guest) -> PlanInput:
    """Return a guest with a disk on nas, whose manifest names ``target`` and allows all changes."""
    slot = "scsi0" if kind is VM else "rootfs"
    mark, nics = (b.mark(), []) if kind is VM else (b.container_mark(), [b.container_nic()])
    have = b.config(mark, **{"disks": [b.disk(slot)], "nics": nics, **(config or {})})
    disks = (DesiredDisk(slot=slot, size_bytes=3 * GIB, storage=target),)
    want = planning.permitted(b.desired_guest(kind=kind, disks=disks))
    observed = b.observed(b.guest(kind=kind, config=have, **guest))
    observed = replace(observed, replication=Known({}), move_facts={b.WEB_VMID: FACTS})
    observed = replace(observed, storage_options=OPTIONS)
    return planning.source_of(b.desired(want), observed)


def seeing(source: PlanInput, **fields) -> PlanInput:
    return replace(source, observed=replace(source.observed, **fields))


def with_target(source: PlanInput, **fields) -> PlanInput:
    storages, place = source.observed.storages, (b.LOCAL, b.PVE1)
    return seeing(source, storages={**storages, place: replace(storages[place], **fields)})


def with_neighbour(source: PlanInput, config) -> PlanInput:
    other = b.guest(500, name="other", config=config)
    return seeing(source, guests={**source.observed.guests, other.vmid: other})


@pytest.mark.parametrize(
    ("kind", "verbs"), [(VM, ("move-disk",)), (CT, ("shutdown", "move-disk"))]
)
def test_move_asks_whatever_the_policy_allows(kind, verbs):
    source = situation(kind)

    assert planning.answer(planning.audited(source)) is Hold.APPROVAL
    assert planning.verbs(planning.audited(planning.approved(source))) == verbs


@pytest.mark.parametrize(
    ("kind", "protection", "release", "hold"),
    [
        (CT, "1", (9, 3, 1), Hold.UNSUPPORTED_CHANGE),
        (CT, "1", (9, 2, 11), Hold.APPROVAL),
        (CT, "1", None, Hold.CONFIG_UNREAD),
        (CT, "0", (9, 3, 1), Hold.APPROVAL),
        (VM, "1", (9, 3, 1), Hold.APPROVAL),
    ],
)
def test_protection_holds_only_a_move_that_pve_refuses(kind, protection, release, hold):
    source = situation(kind, config={"options": {"protection": protection}})
    source = seeing(source, move_facts={b.WEB_VMID: replace(FACTS, release=release)})

    assert planning.answer(planning.audited(source)) is hold


def test_question_names_the_stop_and_the_losses():
    disks = [b.disk("rootfs", volume="nas:base-9000-disk-0/vm-10000-disk-0.qcow2")]
    source = with_target(situation(CT, config={"disks": disks}), plugin="lvm")

    (asked,) = planning.audited(source).awaiting_approval

    for loss in (
        "is shut down",
        "no snapshots",
        "raw instead of qcow2",
        "thin",
        "shared",
        "linked",
    ):
        assert loss in asked.reason


@pytest.mark.parametrize(("plugin", "expected"), [("nfs", "qcow2"), ("btrfs", "raw")])
def test_format_keeps_snapshots_possible(plugin, expected):
    (asked,) = planning.audited(with_target(situation(), plugin=plugin)).awaiting_approval

    assert asked.action.format == expected


def test_one_approval_covers_all_disks_and_the_stop_for_the_tpm_comes_last():
    slots = ("tpmstate0", "efidisk0", "scsi0")
    source = situation(
        config={"disks": [b.disk(one, volume=f"nas:vm-10000-{one}") for one in slots]}
    )
    disks = tuple(DesiredDisk(slot=one, size_bytes=None, storage=b.LOCAL) for one in slots)
    source = replace(source, desired=b.desired(b.desired_guest(disks=disks)))

    steps = planning.actions(planning.audited(planning.approved(source)))

    order = [getattr(step, "slot", "shutdown") for step in steps]
    assert order == ["scsi0", "efidisk0", "shutdown", "tpmstate0"]


def refused(source: PlanInput, basis: str = "", text: str = "no") -> PlanInput:
    failed = FailedMove(storage=b.LOCAL, was_live=True, basis=basis, error="invalid", message=text)
    return replace(source, history=History(failed_moves={(b.WEB_VMID, SOURCE): (failed,)}))


def test_refused_live_move_of_a_vm_in_ha_is_held_and_can_be_tried_again():
    source = refused(with_target(situation(ha_state="started"), shared=True))

    plan = planning.audited(source)

    assert plan.awaiting_approval == ()
    assert planning.held(plan).message.endswith("while the guest was running: no.")
    order = Approve(**planning.ORDER, action=approval_key(plan.offers[0].action))
    assert planning.verbs(planning.audited(planning.ordered(source, order))) == ("move-disk",)


@pytest.mark.parametrize(("basis", "with_stop"), [("", True), ("other settings", False)])
def test_refusal_ends_with_other_settings_of_the_disk(basis, with_stop):
    text = "Source and target image have different sizes"
    (asked,) = planning.audited(refused(situation(), basis, text)).awaiting_approval

    assert asked.action.with_stop is with_stop


def test_crashed_vm_starts_before_its_move():
    plan = planning.audited(planning.approved(situation(power=Power.STOPPED)))

    assert planning.verbs(plan) == ("start",)


def test_container_is_not_stopped_twice_for_one_approval():
    source = planning.approved(situation(CT))
    shutdown = planning.audited(source).actions[0]

    plan = planning.audited(replace(source, history=History(tried={shutdown.id: b.NOW})))

    assert plan.actions == ()
    assert "already stopped once" in planning.held(plan).message


def test_ignored_storage_is_no_move():
    source = situation()
    (want,) = source.desired.guests.values()
    policy = replace(want.change_policy, fields={"scsi0.storage": ChangeMode.IGNORE})
    source = replace(source, desired=b.desired(replace(want, change_policy=policy)))

    assert planning.verdict(planning.audited(source)) == Converged()


def test_disk_grows_after_its_move():
    source = situation()
    larger = (DesiredDisk(slot="scsi0", size_bytes=30 * GIB, storage=b.LOCAL),)
    (want,) = source.desired.guests.values()
    source = replace(source, desired=b.desired(replace(want, disks=larger)))

    plan = planning.audited(source)

    assert plan.actions == ()
    assert "grows to 30GiB" in plan.awaiting_approval[0].reason
    assert planning.verbs(planning.audited(planning.approved(source))) == ("move-disk",)
    held = planning.held(planning.audited(with_target(source, active=False)))
    assert "grows to 30GiB" in held.message
    assert "grow now, write nas" in held.remedy
    after = replace(moved(), desired=source.desired)
    assert planning.verbs(planning.audited(after)) == ("resize",)


def only_on_its_node() -> PlanInput:
    source = with_target(situation(ha_state="started"), shared=True)
    found = source.observed.storages.items()
    kept = {place: one for place, one in found if place[0] != b.LOCAL or place[1] == b.PVE1}
    return seeing(source, storages=kept)


JOB = ReplicationJob(id="10000-0", vmid=b.WEB_VMID, target=b.PVE2, schedule="*/15")
UNSAFE = {
    "full": (lambda one: with_target(one, used_bytes=998 * GIB), Hold.NO_CAPACITY),
    "unknown-room": (lambda one: with_target(one, total_bytes=0), Hold.NO_CAPACITY),
    "inactive": (lambda one: with_target(one, active=False), Hold.NO_STORAGE),
    "replicated": (
        lambda one: seeing(one, replication=Known({b.WEB_VMID: (JOB,)})),
        Hold.UNSUPPORTED_CHANGE,
    ),
    "unread-jobs": (lambda one: seeing(one, replication=Unknown("timeout")), Hold.CONFIG_UNREAD),
    "ha": (lambda _: situation(ha_state="started"), Hold.HA_MANAGED),
    "snapshot": (
        lambda _: situation(config={"options": {"parent": "before"}}),
        Hold.UNSUPPORTED_CHANGE,
    ),
    "shared-disk": (
        lambda one: with_neighbour(one, b.config(disks=[b.disk()])),
        Hold.UNSUPPORTED_CHANGE,
    ),
}
OTHER = {
    "content": (lambda one: with_target(one, content=frozenset({"iso"})), Hold.NO_STORAGE),
    "no-such-storage": (lambda _: situation(target=StorageId("fast")), Hold.NO_STORAGE),
    "no-size": (
        lambda _: situation(config={"disks": [b.disk(size_gib=None)]}),
        Hold.UNSUPPORTED_CHANGE,
    ),
    "ha-and-storage-of-one-node": (lambda _: only_on_its_node(), Hold.HA_MANAGED),
    "unread-settings": (
        lambda one: seeing(with_target(one, plugin="nfs"), storage_options={}),
        Hold.CONFIG_UNREAD,
    ),
    "unread-machine": (
        lambda one: seeing(
            with_target(one, plugin="lvm"),
            move_facts={b.WEB_VMID: replace(FACTS, running_machine=None)},
        ),
        Hold.CONFIG_UNREAD,
    ),
    "ha-container": (lambda _: situation(CT, ha_state="started"), Hold.HA_MANAGED),
}


@pytest.mark.parametrize("name", [*UNSAFE, *OTHER])
def test_obstacle_holds_the_move_without_a_question(name):
    change, hold = (UNSAFE | OTHER)[name]

    plan = planning.audited(change(situation()))

    assert (plan.actions, plan.awaiting_approval) == ((), ())
    assert planning.held(plan).reason is hold
    assert "write nas in the manifest" in planning.held(plan).remedy


@pytest.mark.parametrize("name", UNSAFE)
def test_audit_refuses_an_unsafe_move(name):
    source = planning.approved(situation())
    plan = planning.audited(source)

    codes = {one.code for one in audit(seeing_as(source, UNSAFE[name][0](source)), plan)}

    assert codes & {"audit-move-room", "audit-disk-move"}


def seeing_as(source: PlanInput, other: PlanInput) -> PlanInput:
    return replace(source, observed=other.observed)


@pytest.mark.parametrize("kind", [VM, CT])
def test_audit_refuses_a_move_without_an_approval(kind):
    plan = planning.audited(planning.approved(situation(kind)))

    assert {one.code for one in audit(situation(kind), plan)} == {"audit-consent"}


def test_audit_refuses_a_move_without_the_last_check_of_room():
    source = planning.approved(situation())
    plan = planning.audited(source)
    (move,) = plan.on_guests
    assert expect.ROOM.read(move) == {b.LOCAL: 3 * GIB}

    unchecked = replace(plan, actions=(replace(move, expects={}),))

    assert [one.code for one in audit(source, unchecked)] == ["audit-move-room"]


def moved(kind: GuestKind = VM, doubt: str = "", **guest) -> PlanInput:
    """Return the guest after its move, with the source as an unused disk."""
    slot = "scsi0" if kind is VM else "rootfs"
    disks = [b.disk(slot, volume="local-lvm:vm-10000-disk-0", backup="0" if kind is VM else "1")]
    source = situation(kind, config={"disks": disks, "unused": {"unused0": SOURCE}}, **guest)
    at = b.NOW - timedelta(hours=1)
    record = MovedDisk(slot=slot, source=SOURCE, storage=b.LOCAL, at=at, doubt=doubt)
    return replace(source, history=History(moved_disks={(b.WEB_VMID, SOURCE): record}))


def test_source_is_offered_and_deleted_only_after_an_approval():
    plan = planning.audited(moved())
    (offer,) = plan.offers
    assert (plan.actions, plan.awaiting_approval) == ((), ())
    assert "has not compared the data" in offer.reason

    source = planning.ordered(
        moved(), Approve(**planning.ORDER, action=approval_key(offer.action))
    )
    deletion = planning.audited(source)

    assert planning.verbs(deletion) == ("delete-old-disk",)
    assert [one.code for one in audit(moved(), deletion)] == ["audit-consent"]
    for unsafe in (moved(doubt="it was full"), moved(power=Power.STOPPED)):
        found = audit(replace(unsafe, orders=source.orders), deletion)
        assert [one.code for one in found] == ["audit-old-disk"]


def test_offer_names_the_storage_that_has_the_disk_after_a_further_move():
    source = moved()
    ((key, record),) = source.history.moved_disks.items()
    history = History(moved_disks={key: replace(record, storage=StorageId("between"))})

    (offer,) = planning.audited(replace(source, history=history)).offers

    assert offer.reason.startswith("scsi0 has moved to local-lvm.")


def test_source_of_a_guest_that_is_down_is_not_offered():
    assert planning.audited(moved(power=Power.STOPPED)).offers == ()


def test_container_does_not_start_unasked_on_a_doubtful_copy():
    source = moved(CT, "local-lvm was full after the copy", power=Power.STOPPED)

    plan = planning.audited(source)

    assert (plan.actions, plan.offers) == ((), ())
    assert planning.held(plan).reason is Hold.DATA_LOSS
    assert planning.verbs(planning.audited(planning.approved(source))) == ("start",)


@pytest.mark.parametrize("has_started", [False, True])
def test_container_that_has_not_started_since_its_move_is_shown_the_old_disk(has_started):
    source = moved(CT, power=Power.STOPPED)
    (start,) = planning.audited(source).actions
    failure = Failure(count=1, at=b.NOW, error="task-failed", message="mount failed")
    history = replace(source.history, failures={start.id: failure})
    if has_started:
        history = replace(
            history, repetitions={start.id: Repetition(count=1, at=b.NOW - timedelta(minutes=9))}
        )

    plan = planning.audited(replace(source, history=history))

    assert (SOURCE in planning.held(plan).message) is not has_started
    is_forbidden = any("Do not attach" in one.detail for one in plan.old_disks)
    assert is_forbidden is has_started


def test_source_that_a_person_has_removed_is_forgotten():
    assert not planning.audited(moved()).seen.left_sources

    plan = planning.audited(seeing_as(moved(), situation()))

    assert plan.seen.left_sources == ((b.WEB_VMID, SOURCE),)


def test_source_does_not_hold_a_new_disk():
    source = moved()
    (want,) = source.desired.guests.values()
    disks = (*want.disks, DesiredDisk(slot="scsi1", size_bytes=GIB, storage=b.LOCAL))

    plan = planning.audited(replace(source, desired=b.desired(replace(want, disks=disks))))

    assert planning.actions(plan)[0].set.keys() == {"scsi1"}
