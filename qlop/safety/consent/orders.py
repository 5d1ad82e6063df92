"""Check that a plan respects orders, approvals and maintenance windows.

This uses only the orders, the manifests and the clock, not the results of ``planner.gates``.
"""

from collections.abc import Collection, Iterator
from dataclasses import replace

from qlop.model.action.action import (
    BackUpGuest,
    ConfigureGuest,
    Creation,
    DeleteSnapshot,
    EditObject,
    MarkForReplacement,
    MigrateGuest,
    ProvisionGuest,
    RebootGuest,
    RunAction,
    ShutdownGuest,
    WriteFile,
)
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.action.traits import nodes_of
from qlop.model.action.verb import Verb
from qlop.model.archives import backup_job
from qlop.model.archives.retention import RetentionApproved, is_scheduled
from qlop.model.desired.change_policy import (
    PLACEMENT,
    POWER,
    PROVISION,
    REPLACE,
    ChangeMode,
    strictest,
)
from qlop.model.desired.site_policy import Disruption
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import BackupMode
from qlop.model.guest.guest_run import RunKind
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.history.by_hand import Watched
from qlop.model.history.trial import TrialRole
from qlop.model.ids import GuestName, ServiceName, VmId
from qlop.model.messages.finding import Finding
from qlop.model.orders.active_orders import Orders, in_force
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.plan.relocation import is_agreed_replacement
from qlop.model.times.schedule import pve_calendar_event
from qlop.model.times.windows import is_open
from qlop.safety.changes import writes
from qlop.safety.consent import cut_off, limit_cuts
from qlop.safety.finding import broken, refused
from qlop.safety.identity import restores
from qlop.safety.managed_guests import is_on_template, known_config, managed_guests

_POWER_VERBS = frozenset({Verb.SHUTDOWN, Verb.START, Verb.RESUME, Verb.REBOOT, Verb.ROLLBACK})


def _only_releases(orders: Orders, plan: Plan) -> bool:
    """Return whether each action only writes the notes and the tags of a released guest."""
    return all(
        isinstance(action := planned.action, ConfigureGuest)
        and action.vmid in orders.releases
        and {*action.set, *action.delete} <= {"description", "tags"}
        for planned in plan.actions
    )


def check_orders(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield the actions that an order forbids, or that lack an approval."""
    orders = in_force(source.orders, source.now)
    if any(not (one.is_leaving and _only_releases(orders, plan)) for one in orders.freezes):
        yield broken("frozen", "actions are planned although everything is frozen")
    marked = {
        planned.action.vmid
        for planned in plan.on_guests
        if isinstance(planned.action, MarkForReplacement)
    }
    reboots = writes.last_reboots(plan)
    seen = plan.seen.watched if plan.seen is not None else ()
    watched = {**source.history.watched, **{one.vmid: one for one in seen}}
    for planned in plan.on_guests:
        subject, nodes = planned.action.subject, nodes_of(planned.action)
        is_exempt = orders.passes_suspension(planned.action)
        for order in orders.suspensions:
            if order.scope.covers(subject, planned.service, nodes) and not is_exempt:
                yield refused(
                    planned, "suspended", f"changes {order.scope.text()}, which is suspended"
                )
        if is_on_template(planned):
            continue  # Such a VM has no users.
        if isinstance(planned.action, RunAction) or _completes_update(source, planned):
            is_allowed = _is_run_allowed(source, orders, planned)
        elif _prunes_a_schedule(planned) or _forces_a_stop(source, planned):
            is_allowed = is_approved(source, orders, planned)
        else:
            vmid = planned.action.vmid
            is_allowed = _undoes_as_approved(source, orders, planned, watched.get(vmid))
            is_allowed |= _is_allowed(source, orders, planned, marked, reboots.get(vmid))
        if not is_allowed:
            yield refused(planned, "consent", "lacks a required approval or maintenance window")


def check_fuse(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield a finding if the plan affects more guests than the fuse allows."""
    orders = in_force(source.orders, source.now)
    fuse, total = source.desired.cluster.policy.fuse, len(managed_guests(source))
    acknowledged = {action for order in orders.acknowledged for action in order.actions}
    confirmed = {key: one for key, one in orders.approvals.items() if one.passes_fuse}
    acknowledged |= confirmed.keys()
    disrupted: dict[Disruption, set[VmId]] = {}
    later = replace(
        orders, approvals={key: one for key, one in orders.approvals.items() if one.since}
    )
    timed = [one for one in plan.on_guests if later.approvals and is_approved(source, later, one)]
    for planned in plan.on_guests:
        disruption = None if is_agreed_replacement(source, planned) else planned.disruption
        if any(
            one is planned or (planned.prepares and one.action.vmid == planned.action.vmid)
            for one in timed
            if planned.impact is not Impact.DATA_LOSS
            or is_approved(source, replace(orders, approvals=confirmed), one)
        ):
            continue  # `qlop approve` has asked about the number.
        if disruption is None or planned.id in acknowledged or _is_emergency(orders, planned):
            continue
        disrupted.setdefault(disruption, set()).add(planned.action.vmid)
    for cut in (one for one in plan.on_objects if one.id not in acknowledged):
        service, scopes = ServiceName(cut.action.about.name), [o.scope for o in orders.emergencies]
        disrupted.setdefault(Disruption.DISCONNECT, set()).update(
            guest.vmid
            for guest in cut.disconnected(source.observed)
            if not any(one.covers(GuestName(guest.name), service, (guest.node,)) for one in scopes)
        )
        disrupted.setdefault(Disruption.SHORTEN, set()).update(cut.shortens)
    for note in _shorter_retentions(plan):
        if note.approval not in acknowledged:
            owners = (key.partition("/")[2] for key in note.keys if not key.startswith("dump/"))
            disrupted.setdefault(Disruption.SHORTEN, set()).update(
                VmId(int(one)) for one in owners
            )
    rest = {vmid for kind, vmids in disrupted.items() if kind not in fuse.kinds for vmid in vmids}
    if len(rest) > max(fuse.guests, int(fuse.share * total)) or any(
        len(disrupted.get(kind, ())) > limit.of(total) for kind, limit in fuse.kinds.items()
    ):
        number = len({vmid for vmids in disrupted.values() for vmid in vmids})
        yield broken(
            "fuse", f"{number} of {total} guests would be interrupted, more than the fuse allows"
        )


def _shorter_retentions(plan: Plan) -> list[RetentionApproved]:
    return [
        one for one in plan.journal_notes if isinstance(one, RetentionApproved) and one.approval
    ]


def _is_allowed(
    source: PlanInput,
    orders: Orders,
    planned: PlannedAction,
    marked: Collection[VmId],
    reboot: PlannedAction | None,
) -> bool:
    """Return whether the manifest or a person allows an action.

    ``marked`` are guests whose replacement begins with this plan. New guests need no approval,
    because nobody uses them yet. For writes, only policies about whole fields are checked here.
    """
    want = source.desired.guests.get(planned.action.subject)
    guest = source.observed.guests.get(planned.action.vmid)
    if want is None or guest is None or isinstance(planned.action, Creation):
        return True
    if _is_already_approved(source, planned):
        return True
    reserved = source.history.reservations.get((planned.service, planned.index))
    if reserved is not None and not reserved.ran:
        return True
    config = known_config(guest)
    mark = config.mark if config is not None else None
    if config is not None and (mark is None or mark.hardware_id != config.hardware_id):
        return True
    is_replaced = guest.vmid in marked or (mark is not None and bool(mark.next_build))
    mode = _mode(source, want, planned, is_replaced=is_replaced)
    if isinstance(write := planned.action, ConfigureGuest) and config is not None:
        if reboot is None and not want.change_policy.writes_ahead:  # Any start would apply these.
            keys = (one.field for one in planned.changes if one.impact is Impact.REBOOT)
            pending = (key for key in keys if writes.left_pending(write, config, key))
            mode = strictest(mode, *(want.change_policy.of(key, Impact.REBOOT) for key in pending))
        elif reboot and mode is ChangeMode.ASK and _is_named_by(reboot, planned):
            mode = ChangeMode.DO if is_approved(source, orders, reboot) else mode
    if isinstance(planned.action, ShutdownGuest) and _was_shut_down(source, planned):
        mode = want.change_policy.of_field(POWER) or ChangeMode.DO
    if _needs_a_person(source, orders, want, planned, None if guest.vmid in marked else mark):
        mode = strictest(mode, ChangeMode.ASK)
    return _has_consent(source, orders, want, planned, mode)


def _undoes_as_approved(
    source: PlanInput, orders: Orders, planned: PlannedAction, watched: Watched | None
) -> bool:
    """Return whether a write only undoes changes made in PVE, and a person has approved that.

    The approval has the name of the last step, such as a reboot, and includes the steps before it.
    """
    if watched is None or not isinstance(planned.action, ConfigureGuest):
        return False
    allowed = {
        one.field.partition(".")[0]
        for one in watched.open
        if one.approval is not None
        and (given := orders.approvals.get(one.approval)) is not None
        and one.asked_at <= given.at
        and (given.since or source.now) <= source.now
    }
    written = {one.field.partition(".")[0] for one in planned.changes} - {"owner mark"}
    return bool(written) and written <= allowed and planned.impact is not Impact.DATA_LOSS


def _is_named_by(reboot: PlannedAction, write: PlannedAction) -> bool:
    """Return whether the approval of a reboot has the values of a write that loses no data."""
    applies = reboot.action.applies if isinstance(reboot.action, RebootGuest) else ()
    named = {applied.partition("=")[0] for applied in applies}
    return write.impact <= Impact.DISCONNECT and all(one.field in named for one in write.changes)


def _has_consent(
    source: PlanInput, orders: Orders, want: DesiredGuest, planned: PlannedAction, mode: ChangeMode
) -> bool:
    if mode is ChangeMode.DO:
        return True
    if mode not in {ChangeMode.WINDOW, ChangeMode.ASK}:
        return False
    if planned.impact is not Impact.DATA_LOSS and _is_emergency(orders, planned):
        return True
    if mode is ChangeMode.WINDOW:
        blackouts = source.desired.cluster.policy.blackouts
        return is_open(want.windows, blackouts, source.cluster_now)
    return is_approved(source, orders, planned)


def _needs_a_person(
    source: PlanInput,
    orders: Orders,
    want: DesiredGuest,
    planned: PlannedAction,
    mark: OwnerMark | None,
) -> bool:
    """Return whether an action needs an approval because of its values or its time."""
    action, policy, now = planned.action, want.change_policy, source.now
    if isinstance(action, ConfigureGuest):
        return any(
            is_approved(source, orders, planned)  # It may have been a cut when it was approved.
            or (
                is_cut and ChangeMode.DO not in {policy.of(one, Impact.DOWNTIME) for one in fields}
            )
            for fields, is_cut in limit_cuts.lowered_fields(source, action)
        )
    if isinstance(action, BackUpGuest) and action.mode is not BackupMode.SNAPSHOT:
        backup = source.desired.services[want.service].backup
        times = pve_calendar_event(backup.schedule.cron) if backup else ""
        options = {backup_job.MODE: action.mode.value, backup_job.SCHEDULE: times}
        edit = EditObject(about=backup_job.job_of(want.service), options=options)
        given = source.orders.approvals.get(approval_key(edit))
        is_given = given is not None and (given.since or now) <= now
        return not is_given and policy.of_impact(Impact.DOWNTIME) is not ChangeMode.DO
    if not isinstance(action, ShutdownGuest) or mark is None or not mark.next_build:
        return False
    marking = MarkForReplacement(
        subject=action.subject, vmid=action.vmid, kind=action.kind, node=action.node,
        digest="", writes={}, build=mark.next_build, moved_disks=mark.moved_disks,
    )  # fmt: skip
    given = source.orders.approvals.get(approval_key(marking))
    given = given or next(source.orders.approvals_before_rename(marking), None)
    mode = policy.of(REPLACE, Impact.DOWNTIME)
    if mode is ChangeMode.WINDOW or policy.of(REPLACE, Impact.DATA_LOSS) is not ChangeMode.ASK:
        return False
    return not (given.since or now) <= now < given.until if given else mode is ChangeMode.ASK


def _prunes_a_schedule(planned: PlannedAction) -> bool:
    """Return whether a scheduled snapshot is deleted for another reason than its retention."""
    action = planned.action
    is_loss = planned.impact is Impact.DATA_LOSS
    return is_loss and isinstance(action, DeleteSnapshot) and is_scheduled(action.snapshot)


def _forces_a_stop(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether a guest is stopped by force, although its manifest does not allow that."""
    action, want = planned.action, source.desired.guests.get(planned.action.subject)
    is_forced = isinstance(action, ShutdownGuest) and action.force_stop
    return is_forced and want is not None and not want.may_stop


def _completes_update(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action is the one reboot after an update of packages."""
    trial = source.history.trials.get((planned.service, planned.index))
    run = trial.run if trial is not None and isinstance(planned.action, RebootGuest) else None
    return run is not None and run.kind is RunKind.UPDATE and not run.is_rebooted


def _is_run_allowed(source: PlanInput, orders: Orders, planned: PlannedAction) -> bool:
    """Return whether a run may begin. ``runs`` checks that only checks and new guests lack an impact."""
    want = source.desired.guests.get(planned.action.subject)
    if want is None or planned.undoes:
        return _has_failed_trial(source, planned)
    if planned.impact is Impact.NONE or is_approved(source, orders, planned):
        return True
    if isinstance(planned.action, ProvisionGuest):
        mode = want.change_policy.of(PROVISION, planned.impact)
        can_wait = mode in {ChangeMode.WINDOW, ChangeMode.ASK}
        if mode is ChangeMode.DO or (can_wait and _is_emergency(orders, planned)):
            return True
        windows = want.windows if mode is ChangeMode.WINDOW else ()
    else:
        updates = source.desired.services[want.service].os_updates
        is_wanted = updates and (updates.may_reboot or not isinstance(planned.action, RebootGuest))
        windows = updates.windows if updates and is_wanted else ()
    blackouts = source.desired.cluster.policy.blackouts
    return is_open(windows, blackouts, source.cluster_now)


def _is_already_approved(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an earlier decision includes this action.

    The approval of a change includes its undoing. The order to restore a guest includes the steps
    of its replacement.
    """
    if planned.role is TrialRole.UNDO:
        return _has_failed_trial(source, planned)
    is_step = isinstance(planned.action, MarkForReplacement | ShutdownGuest)
    return is_step and restores.is_ordered_swap(source, planned)


def is_approved(source: PlanInput, orders: Orders, planned: Planned) -> bool:
    """Return whether an action has an approval that is valid now and was not used yet."""
    key = approval_key(planned.action)
    given = [orders.approvals.get(name) for name in {planned.id, key}]
    for approval in (*given, *orders.approvals_before_rename(planned.action)):
        if approval is None or (approval.since is not None and source.now < approval.since):
            continue
        names = {approval.action} if approval in given else {approval.action, key}
        tries = (source.history.tried.get(name) for name in names)
        if all(tried is None or tried < approval.at for tried in tries):
            return True
    return False


def _was_shut_down(source: PlanInput, planned: PlannedAction) -> bool:
    """Return whether qlop shut down the guest, and has not started it since."""
    ended = []
    for action, done in source.history.repetitions.items():
        name = action_name(action)
        if name.subject == planned.action.subject and name.verb in _POWER_VERBS:
            ended.append((done.at, name.word))
    return bool(ended) and max(ended)[1] == Verb.SHUTDOWN.value


def _has_failed_trial(source: PlanInput, planned: PlannedAction) -> bool:
    trial = source.history.trials.get((planned.service, planned.index))
    return (
        trial is not None and trial.bad is not None and trial.vmid in {None, planned.action.vmid}
    )


def _mode(
    source: PlanInput, want: DesiredGuest, planned: PlannedAction, *, is_replaced: bool
) -> ChangeMode:
    """Return what the manifest requires for an action: nothing, a window, or an approval."""
    policy, action = want.change_policy, planned.action
    match action:
        case RebootGuest():
            fields = [applied.partition("=")[0] for applied in action.applies]
            modes = {policy.of(name, Impact.REBOOT) for name in fields}
            modes |= {policy.of(change.field, change.impact) for change in planned.changes}
            return strictest(ChangeMode.DO, *(modes - {ChangeMode.WARN, ChangeMode.IGNORE}))
        case WriteFile():
            cuts_off = cut_off.write_cuts_off(source, want.service, action)
            return ChangeMode.ASK if cuts_off else policy.hot
        case MigrateGuest():
            return policy.of(PLACEMENT, planned.impact)
        case ShutdownGuest() if is_replaced:  # Its replacement was approved before.
            is_window = policy.of(REPLACE, planned.impact) is ChangeMode.WINDOW
            return ChangeMode.WINDOW if is_window else ChangeMode.DO
        case ShutdownGuest():
            return policy.of(POWER, planned.impact)
        case MarkForReplacement():
            return policy.of(REPLACE, planned.impact)
        case _:
            dotted = {name.partition(".")[0] for name in policy.fields if "." in name}
            return strictest(
                ChangeMode.DO,
                *(
                    policy.of_write(change.field, change.impact)
                    for change in planned.changes
                    if change.field.partition(".")[0] not in dotted
                    and change.field not in {"owner mark", "smbios1"}
                ),
            )


def _is_emergency(orders: Orders, planned: PlannedAction) -> bool:
    subject, nodes = planned.action.subject, nodes_of(planned.action)
    return any(order.scope.covers(subject, planned.service, nodes) for order in orders.emergencies)
