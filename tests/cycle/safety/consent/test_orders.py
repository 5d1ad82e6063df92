"""The audit refuses what an order forbids, and what lacks its approval or its window."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.action import expect
from qlop.model.action.action import (
    BackUpGuest,
    CheckSoftware,
    ConfigureGuest,
    CreateGuest,
    DeleteSnapshot,
    EditObject,
    MarkForReplacement,
    MigrateGuest,
    ProvisionGuest,
    RebootGuest,
    RestartGuest,
    ShutdownGuest,
    UpdatePackages,
    WriteFile,
)
from qlop.model.action.action_id import approval_key
from qlop.model.archives import backup_job
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.features.backups import BackupMode
from qlop.model.features.files import DesiredFile
from qlop.model.features.software import DesiredProvision, OsUpdates
from qlop.model.guest.guest import FileLocation, MigrationMode
from qlop.model.guest.guest_run import RunKind
from qlop.model.guest.impact import Impact
from qlop.model.history.by_hand import HandChange, Watched
from qlop.model.history.records import GuestsSeen, Repetition
from qlop.model.history.trial import RunOnTrial, TrialRole
from qlop.model.observed.state import ObservedSnapshot
from qlop.model.orders.orders import (
    EVERYTHING,
    Approve,
    BreakGlass,
    Freeze,
    Release,
    Rename,
    Restart,
    Scope,
    ScopeKind,
    Suspend,
)
from qlop.model.plan.plan import Change
from qlop.model.reading import Absent, Known
from qlop.model.times.schedule import pve_calendar_event
from qlop.model.times.windows import Blackout
from tests import builders as b
from tests.cycle.safety.backups import BACKUP
from tests.cycle.safety.cases import (
    CLOSED,
    EARLIER,
    OPEN,
    SECOND,
    UNREAD,
    A,
    B,
    Case,
    assert_refusals,
    mark,
    marked,
    on_trial,
    order,
    planned_action,
    reserved,
    step,
    vm,
    want,
)
from tests.cycle.safety.one_action import on_guest

DO, WINDOW, ASK, WARN = ChangeMode.DO, ChangeMode.WINDOW, ChangeMode.ASK, ChangeMode.WARN
EMERGENCY = order(BreakGlass, scope=EVERYTHING)
ELSEWHERE = order(BreakGlass, scope=Scope(kind=ScopeKind.NODE, name="pve3"))
TODAY = {"blackouts": (Blackout(first=b.NOW.date(), last=b.NOW.date(), zone="UTC", reason=""),)}


def policy(mode, *windows, **fields):
    """The manifest with this mode for every change that is not named."""
    return [want(modes={"hot": mode, "fields": fields}, windows=windows)]


def changes(*fields, impact=Impact.HOT):
    return tuple(Change(field=one, old="", new="", impact=impact) for one in fields)


WRITE = Case(steps=[step(ConfigureGuest, changes=changes("cores"))])


def test_order_stops_changes():
    assert_refusals(
        frozen=WRITE.but("frozen", orders=[order(Freeze)]),
        freeze_has_ended=WRITE.but(orders=[order(Freeze, until=b.NOW)]),
        suspended=WRITE.but("suspended", orders=[order(Suspend, scope=EVERYTHING)]),
        other_node_is_suspended=WRITE.but(orders=[order(Suspend, scope=ELSEWHERE.scope)]),
        target_is_suspended=WRITE.but(
            "suspended",
            orders=[order(Suspend, scope=ELSEWHERE.scope)],
            steps=[step(MigrateGuest, mode=MigrationMode.ONLINE, target=b.PVE3)],
        ),
    )


ASKS = WRITE.but("consent", wants=policy(ASK, OPEN))
SNAPSHOTS = tuple(
    ObservedSnapshot(name=one, taken_at=b.NOW, ours=True, with_memory=False)
    for one in ("mine", "qlop-auto-20261124-0100")
)
LOSS = Case(
    guests=[replace(vm(), snapshots=Known(SNAPSHOTS))],
    steps=[
        step(DeleteSnapshot, snapshot="mine", impact=Impact.DATA_LOSS, changes=changes("snapshot"))
    ],
    wants=policy(ASK),
)
UNDO = ASKS.but(last={"role": TrialRole.UNDO}, history=on_trial(failed=True, vmid=A))


def test_change_needs_what_its_manifest_says():
    assert_refusals(
        allowed=WRITE,
        asks=ASKS,
        window_is_open=WRITE.but(wants=policy(WINDOW, OPEN)),
        window_is_closed=WRITE.but("consent", wants=policy(WINDOW, CLOSED)),
        window_by_the_clock_of_the_cluster=WRITE.but(
            wants=policy(WINDOW, CLOSED), source={"cluster_ahead": timedelta(hours=1)}
        ),
        blackout=WRITE.but("consent", wants=policy(WINDOW, OPEN), policy=TODAY),
        emergency=ASKS.but(orders=[ELSEWHERE, EMERGENCY]),
        emergency_elsewhere=ASKS.but("consent", orders=[ELSEWHERE]),
        emergency_opens_the_window=WRITE.but(wants=policy(WINDOW), orders=[EMERGENCY]),
        emergency_does_not_change_what_only_warns=WRITE.but(
            "consent", wants=policy(WARN), orders=[EMERGENCY]
        ),
        emergency_loses_no_data=LOSS.but("consent", orders=[EMERGENCY]),
        no_manifest=ASKS.but(wants=[]),
        creation=ASKS.but(steps=[step(CreateGuest, B, changes=changes("cores"))], guests=[]),
        new_guest=ASKS.but(history=reserved()),
        new_guest_has_run=ASKS.but("consent", history=reserved(ran=True)),
        clone_gets_its_hardware_id=ASKS.but(
            guests=[vm(hardware_id="uuid:new")],
            last={"expects": {expect.HARDWARE_ID.name: "uuid:new"}},
        ),
        unread_guest=ASKS.but("consent not-ours", guests=[b.guest(config=UNREAD)]),
        undo=UNDO,
        undo_of_a_trial_without_vmid=UNDO.but(history=on_trial(failed=True)),
        undo_on_another_guest=UNDO.but("consent", history=on_trial(failed=True, vmid=B)),
        undo_of_a_good_change=UNDO.but("consent", history=on_trial(vmid=A)),
        undo_without_a_trial=UNDO.but("consent", history={}),
    )


def key_of(case, **more):
    return approval_key(planned_action(case.steps[-1] | more).action)


KEY, OLD_KEY = key_of(ASKS), key_of(ASKS, subject="shop")
APPROVED = ASKS.but(orders=[order(Approve, action=KEY)])
RENAMED = ASKS.but(
    orders=[order(Approve, action=OLD_KEY), order(Rename, old="shop", new="web", guests={})]
)
BY_ID = ASKS.but(orders=[order(Approve, action="1")], last={"id": "1"})
SCHEDULED = LOSS.but("consent", wants=policy(DO), last={"snapshot": "qlop-auto-20261124-0100"})


def test_approval_counts_once_and_in_its_time():
    assert_refusals(
        approved=APPROVED,
        by_its_id=BY_ID,
        id_is_approved_after_a_try_by_key=BY_ID.but(history={"tried": {KEY: b.NOW}}),
        other_action=ASKS.but("consent", orders=[order(Approve, action=key_of(ASKS, vmid=B))]),
        expired=ASKS.but("consent", orders=[order(Approve, action=KEY, until=b.NOW)]),
        from_now=ASKS.but(orders=[order(Approve, action=KEY, since=b.NOW)]),
        for_later=ASKS.but("consent", orders=[order(Approve, action=KEY, since=b.NOW + SECOND)]),
        used=APPROVED.but("consent", history={"tried": {KEY: EARLIER}}),
        given_after_the_last_try=APPROVED.but(history={"tried": {KEY: EARLIER - SECOND}}),
        under_the_old_name=RENAMED,
        used_under_the_old_name=RENAMED.but("consent", history={"tried": {OLD_KEY: b.NOW}}),
        used_under_the_new_name=RENAMED.but("consent", history={"tried": {KEY: b.NOW}}),
        scheduled_snapshot=SCHEDULED,
        approved_scheduled_snapshot=SCHEDULED.but(
            orders=[order(Approve, action=key_of(SCHEDULED))]
        ),
        scheduled_snapshot_past_its_retention=SCHEDULED.but(last={"impact": Impact.NONE}),
        other_snapshot=SCHEDULED.but(last={"snapshot": "mine"}),
    )


def ended(*actions):
    """The history in which these actions ended, one after the other."""
    return {
        "repetitions": {
            f"{one}/f00d": Repetition(count=1, at=EARLIER + n * SECOND)
            for n, one in enumerate(actions)
        }
    }


REBOOT = Case(steps=[step(RebootGuest, applies=("args=a=b",))])
MIGRATE = Case(steps=[step(MigrateGuest, mode=MigrationMode.ONLINE)])
SHUTDOWN = Case(steps=[step(ShutdownGuest)], wants=policy(ASK), expected="consent")
MARK = step(
    MarkForReplacement,
    build="x",
    moved_disks=(),
    writes=marked(build="empty", next_build="x"),
    impact=Impact.DATA_LOSS,
)
REPLACED = SHUTDOWN.but(guests=[vm(next_build="x")])
MARKED_NOW = Case(
    steps=[MARK, step(ShutdownGuest)], guests=[vm(build="empty")], wants=policy(ASK, replace=DO)
)
FILE = DesiredFile(path="/etc/motd", content="")
FILE_WRITE = Case(
    steps=[step(WriteFile, file=FILE, digest="")],
    service={"files": (FILE,)},
    observed={"guest_files": {FileLocation(vmid=A, node=b.PVE1, path=FILE.path): Absent()}},
)


def test_each_kind_of_action_has_its_own_mode():
    assert_refusals(
        reboot=REBOOT.but(wants=policy(ASK, args=DO)),
        reboot_for_a_field_that_asks=REBOOT.but("consent", wants=policy(DO, args=ASK)),
        reboot_with_a_change_that_asks=REBOOT.but(
            "consent", wants=policy(DO, cores=ASK), last={"changes": changes("cores")}
        ),
        reboot_with_both=REBOOT.but(
            "consent", wants=policy(DO, args=ASK), last={"changes": changes("cores")}
        ),
        reboot_with_fields_that_are_not_enforced=REBOOT.but(
            wants=policy(DO, args=WARN, cores=ChangeMode.IGNORE),
            last={"changes": changes("cores")},
        ),
        migration=MIGRATE.but(wants=policy(ASK, placement=DO)),
        migration_asks=MIGRATE.but("consent", wants=policy(DO, placement=ASK)),
        file=FILE_WRITE,
        file_asks=FILE_WRITE.but("consent", wants=policy(ASK)),
        shutdown=SHUTDOWN.but(wants=policy(ASK, power=DO)),
        shutdown_of_an_unread_guest=SHUTDOWN.but(
            "consent not-ours", guests=[b.guest(config=UNREAD)]
        ),
        shutdown_asks=SHUTDOWN,
        shutdown_again=SHUTDOWN.but(
            history=ended("web/start", "web/shutdown", "web/snapshot", "db/start")
        ),
        shutdown_again_asks=SHUTDOWN.but(
            "consent", history=ended("web/shutdown"), wants=policy(DO, power=ASK)
        ),
        shutdown_after_a_start=SHUTDOWN.but("consent", history=ended("web/shutdown", "web/start")),
        write_after_a_shutdown=ASKS.but("consent", history=ended("web/shutdown")),
        shutdown_of_a_replaced_guest=REPLACED.but(wants=policy(ASK, replace=DO)),
        approval_of_the_replacement_is_gone=REPLACED.but("consent"),
        shutdown_of_a_replaced_guest_waits=REPLACED.but(
            "consent", wants=policy(DO, replace=WINDOW)
        ),
        shutdown_after_the_mark=MARKED_NOW,
        replacement_asks=MARKED_NOW.but("consent", steps=[MARK], wants=policy(DO, replace=ASK)),
        owner_mark_and_hardware_id=ASKS.but(last={"changes": changes("owner mark", "smbios1")}),
        field_with_modes_for_its_parts=ASKS.but(
            wants=policy(ASK, **{"net0.tag": DO}), last={"changes": changes("net0.rate")}
        ),
        field_that_asks=WRITE.but("consent", wants=policy(DO, cores=ASK)),
    )


PLAYBOOK = DesiredProvision(digest="new")
RUNS = {"guest_runs": {A: Known({})}}
PROVISION = Case(
    steps=[
        step(
            ProvisionGuest,
            run=RunKind.PROVISION,
            basis="new",
            provision=PLAYBOOK,
            impact=Impact.DOWNTIME,
        )
    ],
    service={"provision": PLAYBOOK, "os_updates": OsUpdates(windows=(OPEN,))},
    observed=RUNS,
    wants=policy(DO, OPEN, provision=ASK),
)


def updates(window, **more):
    return {"os_updates": OsUpdates(windows=(window,), **more)}


def after_run(kind=RunKind.UPDATE, **more):
    return on_trial(run=RunOnTrial(kind=kind, id="r", ends_by=b.NOW, **more))


UPDATE = Case(
    steps=[step(UpdatePackages, run=RunKind.UPDATE, impact=Impact.DOWNTIME)],
    service=updates(OPEN),
    observed=RUNS,
)
COMPLETION = REBOOT.but(service=updates(OPEN), history=after_run(), wants=policy(ASK))


def test_run_waits_for_its_window_or_approval():
    assert_refusals(
        provisioning_asks=PROVISION.but("consent"),
        approved_provisioning=PROVISION.but(orders=[order(Approve, action=key_of(PROVISION))]),
        allowed_provisioning=PROVISION.but(wants=policy(DO)),
        provisioning_in_the_window=PROVISION.but(wants=policy(WINDOW, OPEN)),
        provisioning_outside_the_window=PROVISION.but("consent", wants=policy(WINDOW, CLOSED)),
        emergency=PROVISION.but(orders=[EMERGENCY]),
        emergency_opens_the_window=PROVISION.but(orders=[EMERGENCY], wants=policy(WINDOW)),
        emergency_does_not_run_what_only_warns=PROVISION.but(
            "consent", orders=[EMERGENCY], wants=policy(WARN)
        ),
        undo=PROVISION.but(last={"role": TrialRole.UNDO}, history=on_trial(failed=True)),
        undo_without_a_trial=PROVISION.but(
            "consent", last={"role": TrialRole.UNDO}, wants=policy(DO)
        ),
        no_manifest=UPDATE.but("consent unwanted", wants=[]),
        check=UPDATE.but(
            steps=[step(CheckSoftware, run=RunKind.UPDATE_CHECK, impact=Impact.NONE)],
            service=updates(CLOSED),
        ),
        update=UPDATE,
        update_without_reboot=UPDATE.but(service=updates(OPEN, may_reboot=False)),
        update_outside_its_window=UPDATE.but("consent", service=updates(CLOSED)),
        update_in_a_blackout=UPDATE.but("consent", policy=TODAY),
        reboot_after_an_update=COMPLETION,
        reboot_is_forbidden=COMPLETION.but("consent", service=updates(OPEN, may_reboot=False)),
        updates_are_no_longer_declared=COMPLETION.but("consent", service={}),
        second_reboot=COMPLETION.but("consent", history=after_run(is_rebooted=True)),
        reboot_after_provisioning=COMPLETION.but("consent", history=after_run(RunKind.PROVISION)),
        shutdown_after_an_update=COMPLETION.but("consent", steps=[step(ShutdownGuest)]),
    )


def test_freeze_of_a_team_that_leaves_allows_only_releases():
    leaving = order(Freeze, is_leaving=True)
    released = order(Release, vmid=A)
    release = Case(steps=[step(ConfigureGuest, delete=("tags",))], orders=[leaving, released])
    assert_refusals(
        release=release,
        ordinary_freeze=release.but("frozen", orders=[order(Freeze), released]),
        guest_is_not_released=release.but("frozen", orders=[leaving]),
        sets_another_option=release.but("frozen", last={"set": {"onboot": "1"}}),
        deletes_another_option=release.but("frozen", last={"delete": ("onboot",)}),
        other_action=release.but("frozen", steps=[step(RebootGuest)]),
    )


def test_write_that_stays_pending_needs_the_consent_for_its_reboot():
    write = step(
        ConfigureGuest, set={"cores": "4"}, changes=changes("cores", impact=Impact.REBOOT)
    )
    reboot = step(RebootGuest, id="reboot", applies=("cores=4",))
    alone = Case(steps=[write], wants=[want(modes={"reboot": ASK})])
    pending = replace(vm().config.value, pending=frozenset({"cores"}))
    both = Case(
        steps=[write, reboot],
        wants=policy(DO, cores=ASK),
        orders=[order(Approve, action="reboot")],
    )
    assert_refusals(
        without_a_reboot=alone.but("consent"),
        writes_ahead=alone.but(wants=[want(modes={"reboot": ASK, "writes_ahead": True})]),
        pending_already=alone.but(guests=[b.guest(config=pending)]),
        approved_reboot=both,
        reboot_is_not_approved=both.but("consent consent", orders=[]),
        reboot_for_another_field=both.but("consent", last={"applies": ("sockets=2",)}),
        write_is_downtime=both.but("consent", steps=[write | {"impact": Impact.DOWNTIME}, reboot]),
        restart_names_no_values=both.but(
            "consent",
            steps=[write, step(RestartGuest, id="reboot", order="r")],
            orders=[*both.orders, order(Restart, id="r", vmid=A)],
        ),
        restart_asks_for_no_change=alone.but(
            "consent",
            steps=[write, step(RestartGuest, id="reboot", order="r")],
            orders=[order(Restart, id="r", vmid=A)],
        ),
        restart_asks_for_the_change=alone.but(
            steps=[write, step(RestartGuest, id="reboot", order="r")],
            orders=[order(Restart, id="r", vmid=A, changes=("cpu.cores 2 -> 4",))],
        ),
        field_only_warns=both.but("consent", wants=policy(DO, cores=WARN)),
    )


def test_approval_to_undo_a_change_by_hand_covers_only_that_option():
    def by_hand(approval="undo", noticed_at=EARLIER):
        change = HandChange(
            field="cores",
            before="1",
            after="2",
            at=EARLIER,
            noticed_at=noticed_at,
            approval=approval,
        )
        return Watched(
            vmid=A, kind=vm().kind, name="web", service=b.WEB, at=b.NOW, changes=(change,)
        )

    undo = ASKS.but(history={"watched": {A: by_hand()}}, orders=[order(Approve, action="undo")])
    assert_refusals(
        approved=undo,
        with_the_owner_mark=undo.but(last={"changes": changes("cores", "owner mark")}),
        with_another_option=undo.but("consent", last={"changes": changes("cores", "memory")}),
        loses_data=undo.but("consent data-loss", last={"impact": Impact.DATA_LOSS}),
        no_write=undo.but("consent", steps=[step(RebootGuest, changes=changes("cores"))]),
        revoked=undo.but("consent", orders=[]),
        for_later=undo.but(
            "consent", orders=[order(Approve, action="undo", since=b.NOW + SECOND)]
        ),
        changed_again=undo.but("consent", history={"watched": {A: by_hand(noticed_at=b.NOW)}}),
        plan_knows_better=undo.but(
            "consent", plan={"seen": GuestsSeen(at=b.NOW, watched=(by_hand(approval=None),))}
        ),
    )


def test_backup_that_interrupts_needs_the_approval_of_its_job():
    options = {
        backup_job.MODE: "stop",
        backup_job.SCHEDULE: pve_calendar_event(BACKUP.schedule.cron),
    }
    key = approval_key(EditObject(about=backup_job.job_of(b.WEB), options=options))

    def backup(mode):
        return [on_guest(BackUpGuest, mark(), storage=b.NAS, mode=mode, notes="", due="")]

    stops = Case(
        steps=backup(BackupMode.STOP),
        wants=[want(modes={"downtime": ASK})],
        service={"backup": BACKUP},
    )
    assert_refusals(
        not_approved=stops.but("consent"),
        approved=stops.but(orders=[order(Approve, action=key)]),
        for_later=stops.but("consent", orders=[order(Approve, action=key, since=b.NOW + SECOND)]),
        downtime_is_allowed=stops.but(wants=[want()]),
        guest_keeps_running=stops.but(steps=backup(BackupMode.SNAPSHOT)),
    )


def test_replaced_guest_is_shut_down_only_in_the_time_of_the_approval():
    def approval(**more):
        return [order(Approve, action=approval_key(planned_action(MARK).action), **more)]

    only_loss_asks = REPLACED.but(wants=[want(modes={"data_loss": ASK})])
    assert_refusals(
        in_time=REPLACED.but(orders=approval(since=b.NOW)),
        too_early=REPLACED.but("consent", orders=approval(since=b.NOW + SECOND)),
        too_late=REPLACED.but("consent", orders=approval(until=b.NOW)),
        needed_no_approval=only_loss_asks,
        approved_loss_is_too_late=only_loss_asks.but("consent", orders=approval(until=b.NOW)),
        window_decides=REPLACED.but(
            wants=[want(modes={"downtime": WINDOW, "data_loss": ASK}, windows=(OPEN,))],
            orders=approval(until=b.NOW),
        ),
    )


def test_forced_stop_and_cut_of_a_limit_need_an_explicit_word():
    forced = Case(steps=[step(ShutdownGuest, force_stop=True)])
    cut = Case(
        steps=[step(ConfigureGuest, set={"cpuunits": "24"})], wants=[want(modes={"downtime": ASK})]
    )
    assert_refusals(
        forced=forced.but("consent"),
        manifest_allows_force=forced.but(wants=[want(may_stop=True)]),
        approved_force=forced.but(orders=[order(Approve, action=key_of(forced))]),
        cut=cut.but("consent"),
        only_lower=cut.but(last={"set": {"cpuunits": "25"}}),
        field_may_be_cut=cut.but(wants=policy(ASK, cpuunits=DO)),
        approved_cut=cut.but(orders=[order(Approve, action=key_of(cut))]),
    )
