"""Removed guests are shut down, kept for a grace period with a tombstone, and then destroyed."""

from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime, timedelta

import pytest

from qlop.model.action.action import DestroyGuest, ShutdownGuest, StartGuest
from qlop.model.action.action_id import approval_key
from qlop.model.action.verb import Verb
from qlop.model.archives.archives import Verification
from qlop.model.desired.site_policy import BackupNeed, Policy, Prune, Pruning
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.history.by_hand import Watched
from qlop.model.history.records import (
    Failure,
    GuestsSeen,
    History,
    JournalRecord,
    TombstoneCleared,
)
from qlop.model.ids import GuestName, NodeName, VmId
from qlop.model.observed.state import Observed, ObservedBackup, ObservedGuest
from qlop.model.orders.orders import Approve, Order
from qlop.model.plan.plan import Plan
from qlop.model.reading import Known, Reading, Unknown
from qlop.model.verdict import Hold
from qlop.rules.ownership.marks import config_of, mark_of
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner.test_existing_guest import task
from tests.rules.ownership.test_ownership import journal_of_clone

NAME = GuestName("web")
ON, OFF = b.guest(), b.guest(power=Power.STOPPED)
GRACE = timedelta(days=7)
LONG_AGO = b.NOW - GRACE
AFTER_SHUTDOWN = LONG_AGO + timedelta(hours=1)
SHUTDOWN = ShutdownGuest(
    subject=NAME,
    vmid=b.WEB_VMID,
    kind=GuestKind.VM,
    node=b.PVE1,
    grace_s=180,
    force_stop=False,
)
DESTROY = DestroyGuest(subject=NAME, vmid=b.WEB_VMID, kind=GuestKind.VM, node=b.PVE1)
START = StartGuest(subject=NAME, vmid=b.WEB_VMID, kind=GuestKind.VM, node=b.PVE1)
TOMBSTONE = b.tombstone(at=LONG_AGO)
BACKUP = b.backup(taken_at=AFTER_SHUTDOWN)
BACKUP_REQUIRED = Pruning(mode=Prune.DESTROY, grace=GRACE)
NO_BACKUP_NEEDED = replace(BACKUP_REQUIRED, backup=BackupNeed.NOT_NEEDED)


def planned(
    prune: Prune | Pruning,
    have: Observed | ObservedGuest,
    history: Iterable[JournalRecord] = (),
    orders: Iterable[Order] = (),
) -> Plan:
    seen = have if isinstance(have, Observed) else b.observed(have)
    pruning = prune if isinstance(prune, Pruning) else Pruning(mode=prune)
    return planning.plan_of(b.desired(policy=Policy(prune=pruning)), seen, history, orders)


def with_backups(
    guest: ObservedGuest, *backups: ObservedBackup, reading: Reading[tuple[ObservedBackup, ...]] | None = None
) -> Observed:  # fmt: skip
    return b.observed(guest, backups={guest.vmid: reading or Known(backups)})


@pytest.mark.parametrize("prune", [Prune.STOP, Prune.DESTROY])
def test_running_guest_is_shut_down_without_a_tombstone(prune: Prune) -> None:
    plan = planned(prune, ON)

    assert planning.actions(plan) == (SHUTDOWN,)
    assert (plan.on_guests[0].impact, plan.journal_notes) == (Impact.DOWNTIME, ())


def test_stopped_guest_gets_a_tombstone() -> None:
    plan = planned(Prune.DESTROY, OFF)

    assert (plan.on_guests, plan.journal_notes) == ((), (b.tombstone(),))
    held = planning.held(plan, NAME)
    assert (held.reason, held.until) == (Hold.TOMBSTONED, b.NOW + GRACE)
    assert plan.reconsider_at == b.NOW + GRACE


def test_guest_is_kept_in_its_grace_period() -> None:
    at = LONG_AGO + timedelta(seconds=1)

    plan = planned(NO_BACKUP_NEEDED, OFF, [b.tombstone(at=at)])

    assert (plan.on_guests, plan.journal_notes) == ((), ())
    held = planning.held(plan, NAME)
    assert (held.reason, held.until) == (Hold.TOMBSTONED, b.NOW + timedelta(seconds=1))
    assert "`qlop keep web`." in held.remedy


def test_guest_is_destroyed_after_its_grace_period() -> None:
    plan = planned(NO_BACKUP_NEEDED, OFF, [TOMBSTONE])

    assert planning.actions(plan) == (DESTROY,)
    (destroy,) = plan.on_guests
    assert destroy.impact is Impact.DATA_LOSS
    assert destroy.precondition == planning.precondition(b.mark(), Power.STOPPED)
    assert "destroy:pve1" in destroy.queues


def test_guest_with_a_backup_is_destroyed_after_its_grace_period() -> None:
    plan = planned(
        BACKUP_REQUIRED, with_backups(OFF, BACKUP, b.backup(taken_at=b.NOW)), [TOMBSTONE]
    )

    assert planning.verbs(plan) == ("protect-backup", "destroy")
    precondition = plan.on_guests[1].precondition
    assert precondition is not None
    assert precondition.backup == b.backup(taken_at=b.NOW)


@pytest.mark.parametrize("verification", [Verification.GOOD, Verification.NOT_OFFERED])
def test_backup_without_known_damage_is_accepted(verification: Verification) -> None:
    good = replace(BACKUP, verification=verification, is_protected=True)
    bad = b.backup(taken_at=b.NOW, verification=Verification.FAILED)

    assert planning.actions(
        planned(BACKUP_REQUIRED, with_backups(OFF, good, bad), [TOMBSTONE])
    ) == (DESTROY,)


EXCLUDED = b.guest(power=Power.STOPPED, config=b.config(b.mark(), disks=[b.disk(backup="0")]))
DETACHED = b.guest(
    power=Power.STOPPED, config=b.config(b.mark(), unused={"unused0": "nas:vm-10000-disk-9"})
)


@pytest.mark.parametrize(
    ("have", "hold", "text"),
    [
        pytest.param(
            with_backups(OFF), Hold.BACKUP_NEEDED, "The guest has no backup", id="no-backup"
        ),
        pytest.param(
            with_backups(OFF, b.backup(taken_at=LONG_AGO - timedelta(hours=1))),
            Hold.BACKUP_NEEDED,
            "the newest is of 2026-11-17 07:00 UTC",
            id="backup-older-than-the-shutdown",
        ),
        pytest.param(
            with_backups(OFF, b.backup(taken_at=LONG_AGO + timedelta(seconds=5))),
            Hold.BACKUP_NEEDED,
            "The guest has no backup",
            id="backup-within-the-clock-difference",
        ),
        pytest.param(
            with_backups(OFF, b.backup(taken_at=AFTER_SHUTDOWN, kind=GuestKind.CONTAINER)),
            Hold.BACKUP_NEEDED,
            "The guest has no backup",
            id="backup-of-a-container",
        ),
        pytest.param(
            with_backups(
                OFF, b.backup(taken_at=AFTER_SHUTDOWN, verification=Verification.PENDING)
            ),
            Hold.BACKUP_NEEDED,
            "is not verified yet",
            id="backup-not-verified-yet",
        ),
        pytest.param(
            with_backups(OFF, b.backup(taken_at=AFTER_SHUTDOWN, verification=Verification.FAILED)),
            Hold.BACKUP_NEEDED,
            "is damaged",
            id="backup-damaged",
        ),
        pytest.param(
            with_backups(
                OFF, b.backup(taken_at=AFTER_SHUTDOWN, verification=Verification.KEY_MISSING)
            ),
            Hold.BACKUP_NEEDED,
            "does not have its encryption key",
            id="backup-without-its-key",
        ),
        pytest.param(
            with_backups(OFF, reading=Unknown("nas: no answer")),
            Hold.OBSERVATION_INCOMPLETE,
            "nas: no answer",
            id="storage-did-not-answer",
        ),
        pytest.param(
            b.observed(OFF),
            Hold.OBSERVATION_INCOMPLETE,
            "have not been listed yet",
            id="backups-not-listed-yet",
        ),
        pytest.param(
            with_backups(EXCLUDED, BACKUP),
            Hold.BACKUP_NEEDED,
            "Backups of this guest do not include scsi0",
            id="disk-excluded-from-backups",
        ),
        pytest.param(
            with_backups(DETACHED, BACKUP),
            Hold.BACKUP_NEEDED,
            "Backups of this guest do not include nas:vm-10000-disk-9",
            id="detached-volume",
        ),
    ],
)
def test_guest_without_a_usable_backup_is_kept(have: Observed, hold: Hold, text: str) -> None:
    plan = planned(BACKUP_REQUIRED, have, [TOMBSTONE])

    assert plan.on_guests == ()
    assert planning.held(plan, NAME).reason is hold
    assert text in planning.held(plan, NAME).message


def test_mount_point_without_backup_option_counts_as_excluded() -> None:
    mark = b.container_mark()
    disks = [b.disk("rootfs"), b.disk("mp0", mp="/srv"), b.disk("mp1", mp="/a", backup="1")]
    guest = b.guest(
        kind=GuestKind.CONTAINER,
        power=Power.STOPPED,
        config=b.config(mark, disks=disks, nics=[b.container_nic()]),
    )
    backup = b.backup(taken_at=AFTER_SHUTDOWN, kind=GuestKind.CONTAINER)
    tombstone = b.tombstone(at=LONG_AGO, hardware_id=mark.hardware_id)

    plan = planned(BACKUP_REQUIRED, with_backups(guest, backup), [tombstone])

    assert "Backups of this guest do not include mp0" in planning.held(plan, NAME).message


def test_missing_backup_is_mentioned_in_the_grace_period() -> None:
    at = LONG_AGO + timedelta(hours=2)

    plan = planned(BACKUP_REQUIRED, with_backups(OFF), [b.tombstone(at=at)])

    assert planning.held(plan, NAME).reason is Hold.TOMBSTONED
    assert (
        "A backup is required first: The guest has no backup" in planning.held(plan, NAME).message
    )


@pytest.mark.parametrize(
    "tombstone",
    [
        pytest.param(replace(TOMBSTONE, digest="d0"), id="configuration-changed"),
        pytest.param(replace(TOMBSTONE, hardware_id="uuid:x"), id="other-hardware-id"),
        pytest.param(replace(TOMBSTONE, index=2), id="other-replica"),
    ],
)
def test_tombstone_of_another_guest_or_configuration_is_invalid(tombstone: JournalRecord) -> None:
    plan = planned(NO_BACKUP_NEEDED, OFF, [tombstone])

    assert plan.on_guests == ()
    assert plan.journal_notes[0] == b.tombstone()


def test_grace_period_begins_again_without_a_journal() -> None:
    assert planned(NO_BACKUP_NEEDED, OFF, []).journal_notes == (b.tombstone(),)


def reasons(plan: Plan) -> list[tuple[int, str]]:
    return [
        (one.vmid, one.reason) for one in plan.journal_notes if isinstance(one, TombstoneCleared)
    ]


@pytest.mark.parametrize(
    ("have", "prune", "why"),
    [
        pytest.param(
            b.observed(), NO_BACKUP_NEEDED, "the guest no longer exists", id="guest-destroyed"
        ),
        pytest.param(
            b.observed(b.guest(config=b.config(b.mark(), hardware_id="uuid:another"))),
            NO_BACKUP_NEEDED,
            "the guest was replaced by another one, or is no longer managed",
            id="vmid-reused",
        ),
        pytest.param(
            b.observed(ON), NO_BACKUP_NEEDED, "the guest was started", id="guest-started"
        ),
        pytest.param(
            b.observed(OFF),
            Pruning(mode=Prune.STOP),
            "the policy keeps the guest",
            id="policy-stop",
        ),
        pytest.param(b.observed(OFF), Pruning(), "the policy keeps the guest", id="policy-never"),
    ],
)
def test_tombstone_is_cancelled_with_a_reason(have: Observed, prune: Pruning, why: str) -> None:
    plan = planned(prune, have, [TOMBSTONE])

    assert reasons(plan) == [(b.WEB_VMID, why)]
    assert not any(isinstance(action, DestroyGuest) for action in planning.actions(plan))


def test_restored_manifest_cancels_the_tombstone_and_starts_the_guest() -> None:
    plan = planning.plan_of(
        b.desired(b.desired_guest(), policy=Policy(prune=NO_BACKUP_NEEDED)),
        b.observed(OFF),
        [TOMBSTONE],
    )

    assert reasons(plan) == [(b.WEB_VMID, "the guest is in the manifests again")]
    assert planning.actions(plan) == (START,)


@pytest.mark.parametrize(
    "have",
    [
        pytest.param(b.guest(config=Unknown("no answer"), power=Power.STOPPED), id="unreadable"),
        pytest.param(replace(OFF, power=Power.UNKNOWN), id="power-unknown"),
        pytest.param(replace(OFF, lock="backup"), id="locked"),
    ],
)
def test_tombstone_is_kept_while_the_guest_is_unknown(have: ObservedGuest) -> None:
    plan = planned(NO_BACKUP_NEEDED, have, [TOMBSTONE])

    assert (plan.on_guests, plan.journal_notes) == ((), ())


def test_undeleted_guest_is_started_and_loses_its_tombstone() -> None:
    plan = planned(NO_BACKUP_NEEDED, OFF, [TOMBSTONE], [b.undelete()])

    assert planning.actions(plan) == (START,)
    assert reasons(plan) == [(b.WEB_VMID, "root cancelled the deletion")]


def test_undeleted_guest_is_kept_until_the_order_ends() -> None:
    order = b.undelete()

    plan = planned(NO_BACKUP_NEEDED, ON, [], [order])

    assert (plan.on_guests, plan.journal_notes) == ((), ())
    held = planning.held(plan, NAME)
    assert (held.reason, held.until) == (Hold.ORPHANED, order.until)
    assert plan.reconsider_at == order.until


def test_expired_undelete_order_is_ignored() -> None:
    assert planning.actions(planned(NO_BACKUP_NEEDED, ON, [], [b.undelete(until=b.NOW)])) == (
        SHUTDOWN,
    )


def stopped_guest(index: int, node: str = "pve1") -> ObservedGuest:
    vmid = 10000 + index
    config = b.config(b.mark("web", index, vmid))
    guest = b.guest(vmid, name=f"web-{index}", power=Power.STOPPED, config=config)
    return replace(guest, node=NodeName(node))


def tombstones(*ages: int) -> list[JournalRecord]:
    return [
        b.tombstone(10000 + index, index=index, at=LONG_AGO - timedelta(days=age))
        for index, age in enumerate(ages, start=1)
    ]


def test_one_guest_of_a_node_is_destroyed_at_a_time_oldest_tombstone_first() -> None:
    have = b.observed(stopped_guest(1), stopped_guest(2), stopped_guest(3, "pve2"))

    plan = planned(NO_BACKUP_NEEDED, have, tombstones(1, 3, 2))

    assert [action.vmid for action in planning.actions(plan)] == [10002, 10003]
    assert planning.held(plan, "web-1").reason is Hold.BUDGET


def test_fuse_limits_how_many_guests_are_destroyed_at_once() -> None:
    nodes = [b.node(NodeName(f"pve{number}")) for number in range(1, 6)]
    have = b.observed(
        *(stopped_guest(number, f"pve{number}") for number in range(1, 6)), nodes=nodes
    )

    plan = planned(NO_BACKUP_NEEDED, have, tombstones(1, 2, 3, 4, 5))

    assert len(plan.on_guests) == 3


def test_no_guest_is_destroyed_while_another_is_shut_down() -> None:
    running = replace(stopped_guest(2), power=Power.RUNNING)

    plan = planned(NO_BACKUP_NEEDED, b.observed(stopped_guest(1), running), tombstones(1))

    assert planning.verbs(plan) == ("shutdown",)
    assert planning.held(plan, "web-1").reason is Hold.BUDGET


def test_no_guest_is_destroyed_while_another_is_being_destroyed() -> None:
    in_flight = b.intended(Verb.DESTROY, service="db", vmid=10009)

    plan = planned(NO_BACKUP_NEEDED, OFF, [TOMBSTONE, in_flight])

    assert planning.held(plan, NAME).reason is Hold.BUDGET


PROTECTED = b.guest(power=Power.STOPPED, config=b.config(b.mark(), options={"protection": "1"}))


@pytest.mark.parametrize(
    ("prune", "have", "hold"),
    [
        pytest.param(Prune.NEVER, b.observed(ON), Hold.ORPHANED, id="policy-never"),
        pytest.param(Prune.STOP, b.observed(OFF), Hold.ORPHANED, id="policy-stop"),
        pytest.param(NO_BACKUP_NEEDED, b.observed(PROTECTED), Hold.PROTECTED, id="protected"),
        pytest.param(
            Prune.NEVER, b.observed(PROTECTED), Hold.ORPHANED, id="protected-and-policy-never"
        ),
        pytest.param(
            NO_BACKUP_NEEDED, b.observed(replace(OFF, lock="backup")), Hold.LOCKED, id="locked"
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(OFF, tasks=(task(),)),
            Hold.TASK_RUNNING,
            id="task-is-running",
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(replace(OFF, template=True)),
            Hold.IS_TEMPLATE,
            id="template",
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(replace(OFF, ha_state="stopped")),
            Hold.HA_MANAGED,
            id="managed-by-ha",
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(replace(OFF, power=Power.UNKNOWN)),
            Hold.POWER_UNKNOWN,
            id="power-unknown",
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(replace(OFF, power=Power.PAUSED)),
            Hold.POWER_UNKNOWN,
            id="paused",
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(OFF, nodes=[b.node(b.PVE1, online=False)]),
            Hold.NODE_OFFLINE,
            id="node-is-offline",
        ),
        pytest.param(
            NO_BACKUP_NEEDED, b.observed(OFF, nodes=[]), Hold.NODE_OFFLINE, id="node-is-gone"
        ),
        pytest.param(
            NO_BACKUP_NEEDED,
            b.observed(OFF, b.guest(101, config=Unknown("no answer"))),
            Hold.CONFIG_UNREAD,
            id="another-guest-is-unreadable",
        ),
    ],
)
def test_removed_guest_is_held(prune: Prune | Pruning, have: Observed, hold: Hold) -> None:
    tombstone = b.tombstone(at=LONG_AGO)

    plan = planned(prune, have, [tombstone])

    assert plan.on_guests == ()
    assert planning.held(plan, NAME).reason is hold
    assert plan.verdicts[NAME].vmid == b.WEB_VMID


def test_guest_ignored_by_ha_is_destroyed() -> None:
    assert planning.actions(
        planned(NO_BACKUP_NEEDED, replace(OFF, ha_state="ignored"), [TOMBSTONE])
    ) == (DESTROY,)


def test_clone_without_a_hardware_id_of_its_own_is_not_destroyed() -> None:
    clone = b.guest(power=Power.STOPPED, config=b.config(b.mark(), hardware_id="uuid:pves"))

    plan = planned(NO_BACKUP_NEEDED, b.observed(clone), [*journal_of_clone(), TOMBSTONE])

    assert plan.on_guests == ()
    assert planning.held(plan, NAME).reason is Hold.IDENTITY_MISMATCH


@pytest.mark.parametrize(
    "guest",
    [
        pytest.param(b.guest(config=b.config(hardware_id="uuid:x")), id="without-a-mark"),
        pytest.param(b.guest(101, config=b.config(b.mark(), hardware_id="uuid:x")), id="copy"),
        pytest.param(
            b.guest(config=b.config(b.mark(), hardware_id="uuid:x")), id="other-hardware-id"
        ),
        pytest.param(b.guest(config=Unknown("no answer")), id="unreadable"),
    ],
)
def test_unmanaged_guest_is_not_removed(guest: ObservedGuest) -> None:
    plan = planned(NO_BACKUP_NEEDED, replace(guest, power=Power.STOPPED), [TOMBSTONE])

    assert (plan.on_guests, plan.verdicts) == ((), {})


def test_removed_guest_with_an_action_in_flight_is_held() -> None:
    """The action began while the guest was in the manifests, with another name."""
    plan = planned(NO_BACKUP_NEEDED, ON, [b.intended(Verb.START)])

    assert plan.on_guests == ()
    assert planning.held(plan, NAME).reason is Hold.IN_FLIGHT


def test_scaling_down_removes_the_last_replica() -> None:
    guests = [
        b.guest(10000 + index, config=b.config(b.mark("web", index, 10000 + index)))
        for index in (1, 2, 3)
    ]
    wants = [b.desired_guest(index=index, name=f"web-{index}") for index in (1, 2)]
    policy = Policy(prune=Pruning(mode=Prune.STOP))

    plan = planning.plan_of(b.desired(*wants, policy=policy), b.observed(*guests))

    assert [(action.subject, action.vmid) for action in planning.actions(plan)] == [
        ("web-3", VmId(10003))
    ]


def journal_of_creation(name: str) -> list[JournalRecord]:
    return [
        replace(b.intended(Verb.CREATE), subject=GuestName(name)),
        b.finished(Verb.CREATE),
    ]


@pytest.mark.parametrize(
    ("history", "pve_name", "name"),
    [
        pytest.param(journal_of_creation("web"), "renamed", "web", id="name-in-the-journal"),
        pytest.param(
            journal_of_creation("web-1"), "web", "web-1", id="replica-name-in-the-journal"
        ),
        pytest.param([], "web", "web", id="name-in-pve"),
        pytest.param([], "renamed", "web-1", id="service-and-index"),
    ],
)
def test_removed_guest_keeps_its_name(
    history: list[JournalRecord], pve_name: str, name: str
) -> None:
    plan = planned(Prune.NEVER, replace(ON, name=pve_name), history)

    assert list(plan.verdicts) == [name]


def test_removed_guest_with_the_name_of_another_gets_its_vmid_as_suffix() -> None:
    """Service ``web-1`` has one guest. Service ``web`` was removed."""
    other = b.guest(10005, config=b.config(b.mark("web-1", 1, 10005)))

    plan = planning.plan_of(
        b.desired(b.desired_guest("web-1")), b.observed(replace(ON, name="x"), other)
    )

    assert planning.answer(plan, "web-1") is None
    assert planning.held(plan, "web-1@10000").reason is Hold.ORPHANED


def after_days(days: float) -> datetime:
    return b.NOW + timedelta(days=days)


def test_guest_is_shut_down_kept_backed_up_and_destroyed() -> None:
    """Each plan starts from the result of the plan before."""
    want = b.desired(policy=Policy(prune=BACKUP_REQUIRED))
    tombstone = b.tombstone(at=after_days(0.1))
    answers = []
    for now, guest, records in (
        (after_days(0), ON, []),
        (after_days(0.1), OFF, []),
        (after_days(3), OFF, [tombstone]),
        (after_days(7.1), OFF, [tombstone]),
        (after_days(7.2), OFF, [tombstone]),
    ):
        backups = (b.backup(taken_at=after_days(7.15)),) if now > after_days(7.15) else ()
        source = replace(planning.source_of(want, with_backups(guest, *backups), records), now=now)
        plan = planning.audited(source)
        answers.append(planning.answer(plan, NAME))

    assert answers == [
        ("shutdown",),
        Hold.TOMBSTONED,
        Hold.TOMBSTONED,
        Hold.BACKUP_NEEDED,
        ("protect-backup", "destroy"),
    ]


@pytest.mark.parametrize(
    ("mode", "of_web", "verbs"),
    [
        pytest.param(Prune.DESTROY, Prune.NEVER, (), id="policy-never"),
        pytest.param(Prune.NEVER, Prune.STOP, ("shutdown",), id="stopped"),
    ],
)
def test_policy_of_a_service_takes_precedence_over_the_cluster(
    mode: Prune, of_web: Prune, verbs: tuple[str, ...]
) -> None:
    pruning = Pruning(mode=mode, services={b.WEB: of_web})

    assert planning.verbs(planned(pruning, ON)) == verbs


def test_guest_of_a_service_that_is_never_pruned_is_not_destroyed() -> None:
    pruning = replace(NO_BACKUP_NEEDED, services={b.WEB: Prune.NEVER})

    plan = planned(pruning, OFF, [TOMBSTONE])

    assert plan.on_guests == ()
    assert planning.held(plan, NAME).reason is Hold.ORPHANED


@pytest.mark.parametrize("prune", [Prune.STOP, Prune.DESTROY])
def test_retired_guest_does_not_start_with_its_node_until_it_returns(prune):
    have = config_of(OFF)
    booting = replace(OFF, config=Known(replace(have, options={**have.options, "onboot": "1"})))
    assert not planned(Prune.NEVER, booting).actions

    (off,) = planning.actions(planned(prune, booting))
    retired = replace(OFF, config=Known(replace(have, mark=parse_mark(off.set["description"]))))
    (on,) = planning.actions(planning.plan_of(b.desired(b.desired_guest()), b.observed(retired)))

    assert (off.set["onboot"], on.set["onboot"]) == ("0", "1")
    assert parse_mark(on.set["description"]) == mark_of(OFF)


@pytest.mark.parametrize(
    ("others", "records", "verbs"),
    [
        pytest.param([], [], ("configure",), id="due"),
        pytest.param([b.guest(500, config=Unknown("no answer"))], [], (), id="unread-guest"),
        pytest.param([], [b.tombstone()], (), id="grace-period-has-begun"),
    ],
)
def test_stopped_orphan_loses_onboot_only_when_that_is_harmless(others, records, verbs):
    policy = Policy(prune=replace(Policy().prune, mode=Prune.DESTROY))
    orphan = b.guest(power=Power.STOPPED, config=b.config(b.mark(), options={"onboot": "1"}))

    plan = planning.plan_of(b.desired(policy=policy), b.observed(orphan, *others), records)

    assert planning.verbs(plan) == verbs


def test_failed_write_of_onboot_does_not_delay_the_grace_period():
    desired = b.desired(policy=Policy(prune=replace(Policy().prune, mode=Prune.DESTROY)))
    orphan = b.guest(power=Power.STOPPED, config=b.config(b.mark(), options={"onboot": "1"}))
    (write,) = planning.plan_of(desired, b.observed(orphan)).actions
    failure = Failure(count=3, at=b.NOW, error="invalid", message="")

    plan = planning.plan_of(desired, b.observed(orphan), History(failures={write.id: failure}))

    assert planning.answer(plan) is Hold.TOMBSTONED


def as_gateway() -> list[JournalRecord]:
    watched = Watched(
        vmid=b.WEB_VMID, kind=GuestKind.VM, name=NAME, service=b.WEB, at=b.NOW, is_vpn=True
    )
    return [GuestsSeen(at=b.NOW, watched=(watched,))]


def test_gateway_of_a_deleted_vpn_is_shut_down_only_after_an_approval() -> None:
    plan = planned(Prune.NEVER, ON, as_gateway())
    (request,) = plan.awaiting_approval
    approval = Approve(**planning.ORDER, action=approval_key(SHUTDOWN))

    assert (plan.actions, request.action) == ((), SHUTDOWN)
    assert "peers still have access" in request.reason
    assert planning.actions(planned(Prune.NEVER, ON, as_gateway(), [approval])) == (SHUTDOWN,)


def test_removal_delay_holds_the_shutdown_of_a_gateway_but_not_the_question() -> None:
    source = planning.source_of(
        b.desired(policy=Policy(prune=Pruning(mode=Prune.NEVER))), b.observed(ON), as_gateway(), ()
    )
    source = replace(source, reads=replace(source.reads, busy="git is merging"))
    approval = Approve(**planning.ORDER, action=approval_key(SHUTDOWN))

    asked, approved = (
        planning.audited(source),
        planning.audited(planning.ordered(source, approval)),
    )

    assert [request.action for request in asked.awaiting_approval] == [SHUTDOWN]
    assert (approved.actions, approved.awaiting_approval) == ((), ())


def test_gateway_that_the_policy_keeps_by_name_is_no_question() -> None:
    plan = planned(Pruning(services={b.WEB: Prune.NEVER}), ON, as_gateway())

    assert (plan.actions, plan.awaiting_approval) == ((), ())
