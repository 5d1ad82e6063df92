"""The audit finds violations of safety rules, in plans that are written by hand."""

from collections.abc import Mapping
from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import audit, checked, dropped
from qlop.model.action import expect
from qlop.model.action.action import (
    CreateGuest,
    DestroyGuest,
    GuestAction,
    MigrateGuest,
    RebootGuest,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.action.verb import Verb
from qlop.model.archives.archives import Verification
from qlop.model.desired.site_policy import BackupNeed, Policy, Prune, Pruning
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import GuestKind, MigrationMode, OptionValue, Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import JournalRecord
from qlop.model.ids import ActionId, ClusterName, GuestName, Revision, ServiceName, VmId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.observed.state import Observed, ObservedBackup, ObservedGuest
from qlop.model.plan.plan import Plan, PlannedAction, Precondition
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold
from tests import builders as b
from tests.cycle.planner import planning

VM, NAME = GuestKind.VM, GuestName("web")
DESTROY = Pruning(mode=Prune.DESTROY, grace=timedelta(days=7), backup=BackupNeed.NOT_NEEDED)
WANT = b.desired(b.desired_guest())
REMOVED = b.desired(policy=Policy(prune=DESTROY))
OFF = b.guest(power=Power.STOPPED)
STOPPED = planning.precondition(b.mark(), Power.STOPPED)


def start(vmid: int = b.WEB_VMID) -> StartGuest:
    return StartGuest(subject=NAME, vmid=VmId(vmid), kind=VM, node=b.PVE1)


def destroy(vmid: int = b.WEB_VMID) -> DestroyGuest:
    return DestroyGuest(subject=NAME, vmid=VmId(vmid), kind=VM, node=b.PVE1)


def shutdown(vmid: int = b.WEB_VMID) -> ShutdownGuest:
    return ShutdownGuest(
        subject=NAME, vmid=VmId(vmid), kind=VM, node=b.PVE1, grace_s=1, force_stop=False
    )


def reboot(vmid: int = b.WEB_VMID) -> RebootGuest:
    return RebootGuest(subject=NAME, vmid=VmId(vmid), kind=VM, node=b.PVE1, grace_s=1)


def create(vmid: int = b.WEB_VMID) -> CreateGuest:
    return CreateGuest(
        subject=NAME, vmid=VmId(vmid), kind=VM, node=b.PVE1, params={}, storages=frozenset()
    )


def migrate(mode: MigrationMode) -> MigrateGuest:
    return MigrateGuest(
        subject=NAME,
        vmid=b.WEB_VMID,
        kind=VM,
        node=b.PVE1,
        target=b.PVE2,
        mode=mode,
        with_local_disks=False,
        grace_s=1,
    )


OWNED = planning.precondition(b.mark())


def planned(
    action: GuestAction,
    precondition: Precondition | None = OWNED,
    *,
    impact: Impact = Impact.HOT,
    after: tuple[str, ...] = (),
    number: int = 1,
    expects: Mapping[str, str] | None = None,
    hardware_id: str = "",
) -> PlannedAction:
    return PlannedAction(
        id=ActionId(str(number)),
        action=action,
        reason="",
        impact=impact,
        service=ServiceName("web"),
        index=1,
        precondition=precondition,
        hardware_id=hardware_id,
        expects=dict(expects or {}),
        after=tuple(ActionId(one) for one in after),
    )


def plan_with(*actions: PlannedAction) -> Plan:
    return Plan(revision=Revision("r1"), actions=actions, verdicts={})


def codes(
    want: Desired,
    have: Observed,
    *actions: PlannedAction,
    records: list[JournalRecord] | None = None,
) -> list[str]:
    found = audit(planning.source_of(want, have, records or []), plan_with(*actions))
    assert all(one.message for one in found)
    return [one.code.removeprefix("audit-") for one in found]


def test_safe_plan_has_no_findings() -> None:
    assert codes(WANT, b.observed(OFF), planned(start())) == []


def test_empty_plan_has_no_findings_without_quorum() -> None:
    assert codes(WANT, b.observed(quorate=Unknown("x"), complete=False)) == []


@pytest.mark.parametrize(
    ("have", "found"),
    [
        pytest.param(b.observed(OFF, quorate=Known(value=False)), ["no-quorum"], id="no-quorum"),
        pytest.param(b.observed(OFF, quorate=Unknown("x")), ["no-quorum"], id="quorum-unknown"),
        pytest.param(
            b.observed(OFF, complete=False), ["no-evidence"], id="incomplete-list-of-guests"
        ),
    ],
)
def test_actions_need_quorum_and_a_complete_list_of_guests(
    have: Observed, found: list[str]
) -> None:
    assert codes(WANT, have, planned(start())) == found


@pytest.mark.parametrize("name", ["web", "web-before-its-rename"])
def test_guest_with_action_in_flight_gets_no_other_action(name: str) -> None:
    in_flight = replace(b.intended(Verb.START), subject=GuestName(name))

    assert codes(WANT, b.observed(OFF), planned(start()), records=[in_flight]) == ["in-flight"]


OTHER = b.guest(power=Power.STOPPED, config=b.config(b.mark("db")))
CREATION = planned(create(10001), None, hardware_id="uuid:x")


@pytest.mark.parametrize(
    ("actions", "found"),
    [
        pytest.param([CREATION], [], id="free-vmid"),
        pytest.param(
            [planned(create(), None, hardware_id="uuid:x")], ["vmid-taken"], id="used-vmid"
        ),
        pytest.param(
            [CREATION, planned(create(10001), None, hardware_id="uuid:x", number=2)],
            ["vmid-twice"],
            id="same-vmid-twice",
        ),
        pytest.param([planned(create(10001), None)], ["unsigned"], id="no-hardware-id"),
    ],
)
def test_new_guest_needs_a_free_vmid_and_a_hardware_id(
    actions: list[PlannedAction], found: list[str]
) -> None:
    assert codes(WANT, b.observed(OTHER), *actions) == found


FOREIGN = replace(b.mark(), cluster=ClusterName("elsewhere"))
CLONE = b.guest(power=Power.STOPPED, config=b.config(b.mark(), hardware_id="uuid:from-pve"))
CLONED = Precondition(mark=b.mark(), hardware_id="uuid:from-pve")


@pytest.mark.parametrize(
    ("guest", "precondition", "found"),
    [
        pytest.param(None, OWNED, ["not-ours"], id="no-guest"),
        pytest.param(
            b.guest(config=Unknown("x")), OWNED, ["not-ours"], id="unreadable-configuration"
        ),
        pytest.param(b.guest(config=b.config()), OWNED, ["not-ours"], id="no-owner-mark"),
        pytest.param(OFF, None, ["not-ours"], id="no-precondition"),
        pytest.param(
            b.guest(config=b.config(FOREIGN)),
            OWNED,
            ["not-ours"],
            id="owner-mark-of-another-cluster",
        ),
        pytest.param(b.guest(config=b.config(b.mark(vmid=7))), OWNED, ["not-ours"], id="copy"),
        pytest.param(
            b.guest(config=b.config(b.mark(index=2))),
            OWNED,
            ["premise"],
            id="owner-mark-of-another-replica",
        ),
        pytest.param(
            b.guest(config=b.config(b.mark(), hardware_id="uuid:y")),
            OWNED,
            ["premise"],
            id="another-hardware-id",
        ),
        pytest.param(CLONE, CLONED, ["unsealed"], id="hardware-id-not-set-yet"),
    ],
)
def test_action_needs_a_guest_with_proven_owner(
    guest: ObservedGuest | None, precondition: Precondition | None, found: list[str]
) -> None:
    have = b.observed(*([guest] if guest is not None else []))

    assert codes(WANT, have, planned(start(), precondition)) == found


def test_clone_may_be_changed_after_its_hardware_id_is_set() -> None:
    first = planned(start(), CLONED, expects={expect.HARDWARE_ID.name: b.mark().hardware_id})

    assert codes(WANT, b.observed(CLONE), first, planned(start(), CLONED, number=2)) == []


def test_new_guest_may_be_started_before_its_owner_mark_is_seen() -> None:
    actions = [CREATION, planned(start(10001), None, number=2, after=("1",))]

    assert codes(WANT, b.observed(), *actions) == []


def stopped_guest(**options: OptionValue) -> Observed:
    config = b.config(b.mark(), options=options)
    return b.observed(b.guest(power=Power.STOPPED, config=config))


@pytest.mark.parametrize(
    ("want", "have", "action", "found"),
    [
        pytest.param(
            REMOVED,
            stopped_guest(),
            planned(destroy(), STOPPED, impact=Impact.DATA_LOSS),
            [],
            id="removed-guest",
        ),
        pytest.param(
            b.desired(policy=Policy(prune=replace(DESTROY, mode=Prune.STOP))),
            stopped_guest(),
            planned(destroy(), STOPPED),
            ["prune"],
            id="policy-only-stops-guests",
        ),
        pytest.param(
            replace(WANT, cluster=REMOVED.cluster),
            stopped_guest(),
            planned(destroy(), STOPPED),
            ["wanted"],
            id="guest-in-the-manifests",
        ),
        pytest.param(
            REMOVED,
            stopped_guest(protection="1"),
            planned(destroy(), STOPPED),
            ["protected"],
            id="protected-guest",
        ),
        pytest.param(
            REMOVED, stopped_guest(), planned(destroy()), ["running"], id="guest-may-be-running"
        ),
        pytest.param(
            WANT,
            stopped_guest(),
            planned(start(), impact=Impact.DATA_LOSS),
            ["data-loss"],
            id="start-that-would-lose-data",
        ),
    ],
)
def test_guest_is_destroyed_only_if_removed_stopped_and_unprotected(
    want: Desired, have: Observed, action: PlannedAction, found: list[str]
) -> None:
    assert codes(want, have, action, records=[TOMBSTONE]) == found


OLD = b.NOW - timedelta(days=7)
TOMBSTONE = b.tombstone(at=OLD)
WITH_BACKUP = b.desired(policy=Policy(prune=replace(DESTROY, backup=BackupNeed.REQUIRED)))
BACKUP = replace(b.backup(taken_at=b.NOW), is_protected=True)


def with_backup(backup: ObservedBackup) -> Observed:
    return b.observed(stopped_guest().guests[b.WEB_VMID], backups={b.WEB_VMID: Known((backup,))})


BACKED_UP = with_backup(BACKUP)
OLD_BACKUP = replace(b.backup(taken_at=OLD), is_protected=True)
DAMAGED = replace(b.backup(taken_at=b.NOW, verification=Verification.FAILED), is_protected=True)


def destruction(backup: ObservedBackup | None = None) -> PlannedAction:
    return planned(destroy(), replace(STOPPED, backup=backup), impact=Impact.DATA_LOSS)


@pytest.mark.parametrize(
    ("want", "have", "history", "action", "found"),
    [
        pytest.param(
            REMOVED, stopped_guest(), [TOMBSTONE], destruction(), [], id="all-conditions"
        ),
        pytest.param(
            REMOVED, stopped_guest(), [], destruction(), ["no-tombstone"], id="no-tombstone"
        ),
        pytest.param(
            REMOVED,
            stopped_guest(),
            [replace(TOMBSTONE, digest="x")],
            destruction(),
            ["other-tombstone"],
            id="configuration-changed-since",
        ),
        pytest.param(
            REMOVED,
            stopped_guest(),
            [replace(TOMBSTONE, index=2)],
            destruction(),
            ["other-tombstone"],
            id="tombstone-of-another-replica",
        ),
        pytest.param(
            REMOVED,
            stopped_guest(),
            [b.tombstone(at=OLD + timedelta(seconds=1))],
            destruction(),
            ["grace"],
            id="within-the-grace-period",
        ),
        pytest.param(
            WITH_BACKUP, BACKED_UP, [TOMBSTONE], destruction(BACKUP), [], id="good-backup"
        ),
        pytest.param(
            WITH_BACKUP,
            BACKED_UP,
            [TOMBSTONE],
            destruction(),
            ["no-backup"],
            id="no-backup-in-the-precondition",
        ),
        pytest.param(
            WITH_BACKUP,
            stopped_guest(),
            [TOMBSTONE],
            destruction(BACKUP),
            ["no-backup"],
            id="backup-is-not-listed",
        ),
        pytest.param(
            WITH_BACKUP,
            replace(stopped_guest(), backups={b.WEB_VMID: Known((OLD_BACKUP,))}),
            [TOMBSTONE],
            destruction(OLD_BACKUP),
            ["no-backup"],
            id="backup-is-too-old",
        ),
        pytest.param(
            WITH_BACKUP,
            with_backup(DAMAGED),
            [TOMBSTONE],
            destruction(DAMAGED),
            ["bad-backup"],
            id="backup-is-damaged",
        ),
    ],
)
def test_destruction_needs_tombstone_grace_period_and_backup(
    want: Desired,
    have: Observed,
    history: list[JournalRecord],
    action: PlannedAction,
    found: list[str],
) -> None:
    assert codes(want, have, action, records=history) == found


def test_undeleted_guest_is_not_destroyed() -> None:
    source = planning.source_of(REMOVED, stopped_guest(), [TOMBSTONE], [b.undelete()])

    assert [one.code for one in audit(source, plan_with(destruction()))] == ["audit-undeleted"]


@pytest.mark.parametrize("make", [shutdown, reboot, destroy])
@pytest.mark.parametrize(("number", "found"), [(3, []), (4, ["fuse"])])
def test_fuse_stops_plan_that_interrupts_too_many_guests(
    make: object, number: int, found: list[str]
) -> None:
    assert callable(make)
    vmids = range(10000, 10000 + number)
    marks = {vmid: b.mark("web", vmid - 9998, vmid) for vmid in vmids}
    have = b.observed(
        *(b.guest(vmid, power=Power.STOPPED, config=b.config(marks[vmid])) for vmid in vmids)
    )
    actions = [
        planned(make(vmid), planning.precondition(marks[vmid], Power.STOPPED), number=vmid)
        for vmid in vmids
    ]
    tombstones = [b.tombstone(vmid, at=OLD, hardware_id=marks[vmid].hardware_id) for vmid in vmids]

    assert codes(REMOVED, have, *actions, records=[*tombstones]) == found


REPLICAS = [b.desired_guest(index=index, name=f"web-{index}") for index in (1, 2)]


@pytest.mark.parametrize(
    "action",
    [
        pytest.param(planned(shutdown()), id="shutdown"),
        pytest.param(planned(reboot()), id="reboot"),
        pytest.param(planned(migrate(MigrationMode.RESTART)), id="migration-with-restart"),
        pytest.param(planned(start(), impact=Impact.DOWNTIME), id="change-with-downtime"),
    ],
)
@pytest.mark.parametrize(
    ("budget", "other", "found"),
    [
        pytest.param(1, Power.RUNNING, [], id="within-budget"),
        pytest.param(0, Power.RUNNING, ["budget"], id="budget-is-zero"),
        pytest.param(1, Power.STOPPED, ["budget"], id="budget-used-by-stopped-guest"),
        pytest.param(2, Power.STOPPED, [], id="budget-allows-two"),
    ],
)
def test_action_with_downtime_needs_budget(
    action: PlannedAction, budget: int, other: Power, found: list[str]
) -> None:
    second = b.guest(10001, power=other, config=b.config(b.mark("web", 2, 10001)))
    want = b.desired(*REPLICAS, max_unavailable=budget)

    assert codes(want, b.observed(b.guest(), second), action) == found


@pytest.mark.parametrize(
    ("action", "have"),
    [
        pytest.param(
            planned(migrate(MigrationMode.ONLINE)), b.observed(b.guest()), id="live-migration"
        ),
        pytest.param(planned(start()), b.observed(OFF), id="guest-is-already-down"),
    ],
)
def test_action_without_downtime_needs_no_budget(action: PlannedAction, have: Observed) -> None:
    assert codes(b.desired(*REPLICAS, max_unavailable=0), have, action) == []


def test_action_in_flight_uses_the_budget() -> None:
    second = b.guest(10001, config=b.config(b.mark("web", 2, 10001)))
    in_flight = replace(b.intended(vmid=10001, index=2), subject=GuestName("web-2"))
    have = b.observed(b.guest(), second)

    found = codes(b.desired(*REPLICAS), have, planned(reboot()), records=[in_flight])

    assert found == ["budget"]


def test_action_is_planned_once_and_after_those_it_depends_on() -> None:
    have = b.observed(OFF)

    assert codes(WANT, have, planned(start()), planned(start())) == ["twice"]
    assert codes(WANT, have, planned(start(), after=("2",))) == ["order"]
    assert codes(WANT, have, planned(start()), planned(start(), number=2, after=("1",))) == []


TWO = b.desired(*REPLICAS)
BOTH_OFF = b.observed(
    OFF, b.guest(10001, power=Power.STOPPED, config=b.config(b.mark("web", 2, 10001)))
)


def test_refused_action_holds_only_its_own_guest() -> None:
    source = planning.source_of(TWO, BOTH_OFF)
    plan = planner.plan(source)
    first, second = plan.on_guests
    unsafe = replace(first, impact=Impact.DATA_LOSS)

    allowed = checked(source, replace(plan, actions=(unsafe, second)))

    assert allowed.actions == (second,)
    assert planning.held(allowed, "web-1").reason is Hold.AUDIT
    assert planning.held(allowed, "web-1").message.endswith(f"{first.id} would lose data.")
    assert allowed.verdicts[GuestName("web-2")] == plan.verdicts[GuestName("web-2")]
    assert [(one.code, one.action) for one in allowed.findings] == [("audit-data-loss", first.id)]


def test_plan_that_changes_an_unmanaged_guest_is_dropped() -> None:
    source = planning.source_of(TWO, BOTH_OFF)
    plan = planner.plan(source)
    unmanaged = b.guest(10001, power=Power.STOPPED, config=b.config())
    other = planning.source_of(TWO, b.observed(OFF, unmanaged))

    allowed = checked(other, plan)

    assert allowed.actions == ()
    assert {planning.held(allowed, name).reason for name in ("web-1", "web-2")} == {Hold.AUDIT}
    assert "audit-not-ours" in {one.code for one in allowed.findings}


def test_safe_plan_is_returned_unchanged() -> None:
    source = planning.source_of(TWO, BOTH_OFF)
    plan = planner.plan(source)

    assert checked(source, plan) is plan


def test_held_guest_keeps_its_reason_when_the_plan_is_dropped() -> None:
    source = planning.source_of(WANT, b.observed(b.guest(), quorate=Unknown("x")))
    plan = planner.plan(source)

    assert dropped(plan, (Finding(severity=Severity.ERROR, code="x", message="y"),)) == plan


def test_guest_is_not_started_with_the_mac_of_a_running_guest() -> None:
    nic = b.nic(mac="BC:24:11:00:00:07")
    off = b.guest(power=Power.STOPPED, config=b.config(b.mark(), nics=[nic]))
    other = b.guest(500, name="shop", config=b.config(hardware_id="uuid:shop", nics=[nic]))

    assert codes(WANT, b.observed(off, other), planned(start())) == ["address"]
