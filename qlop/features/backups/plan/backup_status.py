"""Find out how well each guest is backed up."""

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from itertools import takewhile
from statistics import median_low

from qlop.features.backups.plan import (
    backup_jobs,
    backup_list,
    daily_backups,
    first_run,
    foreign_jobs,
    holdings,
    paused_container,
)
from qlop.features.backups.plan.foreign_jobs import Judgement
from qlop.model.archives.archives import (
    Archive,
    disabled_text,
    locked_out,
    no_key_text,
    refused_in,
    unread_text,
)
from qlop.model.archives.backup_job import job_of
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.backups import (
    VERIFY_AGAIN,
    BackupMode,
    BackupPolicy,
    BackupState,
    BackupStatus,
    Holdings,
    MissingKey,
    missing_keys_text,
    only_of,
)
from qlop.model.guest.guest import Power
from qlop.model.hold_table import STOPS_ROUTINE_CARE, ends_with_task
from qlop.model.ids import StorageId, VmId
from qlop.model.messages.text import after_colon
from qlop.model.observed.job_coverage import Jobs, jobs_in
from qlop.model.observed.state import BackupContent, ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.text.duration import age_text
from qlop.model.times.local_time import local_text
from qlop.model.units import counted, rounded_size
from qlop.model.value_class import value_class
from qlop.model.verdict import Converged, Held, Hold, held_in
from qlop.rules.adoption import lost_mark
from qlop.rules.builder import schedule_times
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.creation import root_restore
from qlop.rules.data.judged_backup import Judged
from qlop.rules.data.storage_homes import Homes, homes_of
from qlop.rules.lost_answers import SKEW
from qlop.rules.preconditions import suspend
from qlop.rules.removal.backup_check import is_in_backups

COMPARED_MAX = 7
"""The newest backup is compared with this many earlier ones."""

COMPARED_MIN = 3
"""With fewer earlier backups, a smaller one is not unusual."""

SMALL_SHARE = 0.5
"""A backup is unusually small below this share of the median. A database that was emptied, or a
disk that is no longer included, gives such backups."""

_LACKING = frozenset({BackupState.MISSING, BackupState.LATE})
_NOTHING = Holdings()
_MOMENT = timedelta(microseconds=1)
_STOPPING = STOPS_ROUTINE_CARE | {Hold.NO_QUORUM}


def backups(
    inputs: PlanInput, plan: Plan, *, is_listing: bool = False
) -> tuple[BackupStatus, ...]:
    """Return the backups of each guest in the manifests. Empty if nobody has asked for them.

    ``is_listing``: they are read for the status, also if the plan does not need them.
    """
    inputs = holdings.for_status(inputs)
    is_declared = any(service.backup for service in inputs.desired.services.values())
    if inputs.observed.archives is None and not (is_declared or is_listing):
        return ()
    builder = PlanBuilder(inputs)
    others, jobs = foreign_jobs.judged(builder), jobs_in(inputs.observed)
    found = (
        _status(
            builder, plan, want, others.get(name), jobs.value if isinstance(jobs, Known) else None
        )
        for name, want in sorted(inputs.desired.guests.items())
    )
    return tuple(filter(None, found))


def _needs_root(inputs: PlanInput, guest: ObservedGuest) -> tuple[str, ...]:
    if not isinstance(guest.config, Known):
        return ()
    content = BackupContent(kind=guest.kind, config=guest.config.value)
    return tuple(root_restore.reasons(content, lambda: inputs.observed.token_rights))


@value_class
class _Found:
    """The backups that count for a guest, with damaged ones. A restore prefers the last one."""

    backups: tuple[Archive, ...]
    doubt: str
    """Why newer backups may exist, empty if none can."""
    predecessor: VmId | None = None

    @property
    def usable(self) -> tuple[Archive, ...]:
        return tuple(backup for backup in self.backups if backup.is_usable)


def _status(
    builder: PlanBuilder,
    plan: Plan,
    want: DesiredGuest,
    others: Judgement | None,
    jobs: Jobs | None,
) -> BackupStatus | None:
    """Return the state of the backups of a guest, None if the guest was not created yet."""
    inputs, judged = builder.inputs, backup_list.judged(builder, plan, want)
    if judged is None:
        return None
    service, verdict = inputs.desired.services[want.service], plan.verdicts.get(want.name)
    is_missing = want.replica in inputs.history.vanished
    vmid = verdict.vmid if verdict is not None and not is_missing else None
    guest = inputs.observed.guests.get(vmid) if vmid is not None else None
    possible, disabled = (
        holdings.possible(inputs.observed, judged),
        _disabled(builder, want, guest, jobs),
    )
    policy, found = service.backup, _find(builder, want, possible, vmid, disabled)
    own = [one for one in possible if one.vmid == vmid]
    kept = holdings.summed_up(inputs.observed, own) if own else _NOTHING
    is_own = guest is not None and backup_jobs.is_made_by_qlop_itself(
        builder, service, guest.vmid, plan
    )
    former = next((one.vmid for one in found.usable[-1:] if guest and one.vmid != vmid), None)
    keys = sorted(
        {MissingKey(storage=one.storage, fingerprint=one.key) for one in locked_out(found.backups)}
    )
    if former is not None:  # Its backups lack all that users have written since.
        found = replace(found, backups=(), predecessor=former)
    if not found.backups and (hidden := backup_list.hidden_by_pve(inputs, plan, want)):
        found = _Found(backups=(), doubt=hidden)
    usual = _usual_size(found.usable)
    state, message = BackupState.UNDECLARED, found.doubt
    awaits_first = False
    if policy is not None:
        cause = _cause(builder, plan, want, guest, policy) if guest and is_own else ""
        state, message = _judge(builder, policy, found, usual, cause)
        if guest is not None and is_own and not cause and state in _LACKING:
            awaits_first = first_run.is_awaited(builder, plan, guest, policy)
        if awaits_first and state is BackupState.LATE:
            state = BackupState.MISSING
            message = f"no recent backup exists; {_next_text(policy, inputs.cluster_now)}"
    newest = found.usable[-1] if found.usable else None
    unverified = ""
    if state is BackupState.GOOD and newest is not None:
        chosen = next(one for one in possible if one.backup is newest)
        unverified = chosen.unverified_test
        state, message = _objection(builder, plan, want, chosen) or (state, message)
    state, message = _with_damage(state, message, kept.damaged)
    state, message = _with_keys(state, message, keys)
    if others is not None:
        state, message = _with_other_jobs(state, message, others)
    if state is BackupState.GOOD and unverified:
        state = BackupState.NOT_VERIFIED
        message = f"its restore test ended {unverified}"
    if is_missing and (lost := lost_mark.hold(builder, want)):
        is_missing, message = False, f"{lost.message} {lost.remedy} {message}".rstrip()
    return BackupStatus(
        guest=want.name,
        state=state,
        message=message,
        newest_at=newest.taken_at if newest is not None else None,
        storage=newest.storage if newest is not None else None,
        size_bytes=newest.size_bytes if newest is not None else 0,
        usual_bytes=usual,
        holdings=kept,
        is_lost_with_node=guest is not None
        and holdings.are_lost_with_node(
            inputs.observed,
            _homes(builder),
            guest,
            [(one.storage, one.node) for one in kept.newest],
        )
        and not found.doubt,
        is_expected=(state is BackupState.MISSING and awaits_first)
        or (state is BackupState.UNKNOWN and _is_off_between_runs(inputs, policy)),
        pause=_pause(inputs, guest, policy),
        left_out=tuple(holdings.left_out(guest, kept)) if guest is not None else (),
        data_loss_max=policy.data_loss_max if policy is not None else None,
        is_guest_missing=is_missing,
        needs_root=_needs_root(inputs, guest) if guest is not None else (),
        needs_qlop=is_own,
        is_running=guest is not None and guest.power is Power.RUNNING,
        is_needed=service.needs_backup,
        predecessor=former,
        shared_storage=policy.storage if policy and policy.storage in _saved_on(guest) else "",
        missing_keys=tuple(keys),
        jobs=_saving(jobs, guest) if policy is None else None,
    )


def _pause(inputs: PlanInput, guest: ObservedGuest | None, policy: BackupPolicy | None) -> str:
    if guest is None or policy is None or policy.mode is BackupMode.STOP:
        return ""
    return paused_container.pause_text(inputs.observed, guest, policy.storage)


@once_per_plan
def _homes(facts: PlanFacts) -> Homes:
    return homes_of(facts.inputs)


def _saving(jobs: Jobs | None, guest: ObservedGuest | None) -> tuple[str, ...] | None:
    """Return the ids of the jobs that save a guest, None if they are unknown."""
    if jobs is None or guest is None:
        return None
    return tuple(one.job.id for one in jobs.covering(guest.vmid, guest.node, guest.pool))


def _with_keys(
    state: BackupState, message: str, keys: Sequence[MissingKey]
) -> tuple[BackupState, str]:
    """Return the state and the message with the keys that it does not name yet."""
    others = [one for one in keys if no_key_text(one.storage, one.fingerprint) not in message]
    if state is BackupState.GOOD and others:
        state, text = BackupState.AT_RISK, missing_keys_text(others, "older backups need")
    else:
        text = missing_keys_text(others)
    return state, "; ".join(filter(None, (message, text)))


def _with_other_jobs(
    state: BackupState, message: str, others: Judgement
) -> tuple[BackupState, str]:
    """Return the state and the message with what else in PVE deletes the backups, or may."""
    if not others.threats:
        is_unproven = state is BackupState.GOOD and others.doubt
        return (BackupState.UNKNOWN, others.doubt) if is_unproven else (state, message)
    threat = others.threats[0]
    text = f"{threat.cause} deletes backups that the manifest keeps"
    message = "; ".join(filter(None, (message, text, f"see `qlop explain {threat.subject}`")))
    return BackupState.AT_RISK if state is BackupState.GOOD else state, message


def _cause(
    builder: PlanBuilder,
    plan: Plan,
    want: DesiredGuest,
    guest: ObservedGuest,
    policy: BackupPolicy,
) -> str:
    """Return the hold that keeps qlop from making a backup, empty if none does. PVE has no task then."""
    held = held_in(plan.verdicts[want.name].verdict)
    if held is not None and _stops_backups(builder, held):
        message = held.message
    elif suspension := suspend.hold_of_guest(builder.orders, want, (guest.node,)):
        why = daily_backups.why_waiting(builder, guest, policy.storage, policy.schedule)
        message = why and f"{suspension.message} {why}"
    else:
        message = ""
    return message and f"qlop makes none now: {after_colon(message).rstrip('.')}"


def _stops_backups(builder: PlanBuilder, held: Held) -> bool:
    if held.reason is Hold.FROZEN:
        return any(freeze.is_leaving for freeze in builder.orders.freezes)
    return held.reason in _STOPPING and not ends_with_task(held.reason)


def _saved_on(guest: ObservedGuest | None) -> set[str | None]:
    """Return the storages of the disks that are in backups."""
    if guest is None or not isinstance(guest.config, Known):
        return set()
    disks = guest.config.value.disks.values()
    return {one.storage for one in disks if not one.is_cdrom and is_in_backups(guest.kind, one)}


def _disabled(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest | None, jobs: Jobs | None
) -> list[StorageId]:
    """Return the disabled storages that get the backups of a guest, or may have got them."""
    names = builder.inputs.observed.disabled
    if not names:
        return []
    if policy := builder.inputs.desired.services[want.service].backup:
        return [name for name in names if name == policy.storage]
    covering = jobs.covering(guest.vmid, guest.node, guest.pool) if guest and jobs else ()
    used = {one.storage for one in covering}
    return [name for name in builder.catalogue.disabled if not used or name in used]


def _is_off_between_runs(inputs: PlanInput, policy: BackupPolicy | None) -> bool:
    return policy is not None and inputs.observed.is_off_between_runs(
        policy.storage, needed_since(policy, inputs.cluster_now), inputs.cluster_ahead
    )


def _find(
    builder: PlanBuilder,
    want: DesiredGuest,
    possible: Sequence[Judged[Archive]],
    vmid: VmId | None,
    disabled: Sequence[StorageId],
) -> _Found:
    """Return the backups up to the newest one that a restore accepts, and newer damaged ones.

    qlop opens only the newest backups. So a doubt about an older one does not speak against it.
    """
    observed = builder.inputs.observed
    usable = (one for one in possible if vmid in {None, one.vmid} and not one.damage)
    doubts = ((one.backup.volume, holdings.doubt_of(observed, one)) for one in usable)
    doubtful, doubt = dict(takewhile(lambda pair: pair[1], doubts)), ""
    if disabled:
        doubt = disabled_text(", ".join(disabled))
    elif unread := backup_list.unread_storages(builder, want):
        doubt = unread_text(unread, refused_in(observed.archives))
    elif observed.archives is None:
        doubt = "the storages have not answered yet"
    elif doubtful:
        volume, why = next(iter(doubtful.items()))
        doubt = f"{volume} may be of another guest: {why}"
    backups = (one.backup for one in reversed(possible) if one.backup.volume not in doubtful)
    return _Found(backups=tuple(backups), doubt=doubt)


def _with_damage(
    state: BackupState, message: str, damaged: Sequence[Archive]
) -> tuple[BackupState, str]:
    """Return the state and the message of declared backups, of which some are damaged."""
    if not damaged or state in {BackupState.UNDECLARED, BackupState.UNKNOWN}:
        return state, message
    worse = {BackupState.GOOD: BackupState.AT_RISK, BackupState.MISSING: BackupState.DAMAGED}
    text = f"{counted(len(damaged), 'backup')} failed the verification. {VERIFY_AGAIN}"
    return worse.get(state, state), "; ".join(filter(None, (message, text.rstrip("."))))


def _usual_size(usable: Sequence[Archive]) -> int:
    """Return the median size of the backups before the newest one, on the same storage."""
    earlier = [
        backup.size_bytes for backup in usable[:-1] if backup.storage == usable[-1].storage
    ][-COMPARED_MAX:]
    return median_low(earlier) if len(earlier) >= COMPARED_MIN else 0


def _judge(
    builder: PlanBuilder, policy: BackupPolicy, found: _Found, usual: int, cause: str
) -> tuple[BackupState, str]:
    """Return the state of a guest's backups, and what is wrong."""
    newest = found.usable[-1] if found.usable else None
    now = builder.inputs.cluster_now
    since = needed_since(policy, now)
    is_late = newest is None or newest.taken_at + SKEW < since
    if is_late and policy.data_loss_max is None:
        # During a suspension, qlop makes only one backup a day, and that backup is enough.
        is_late = not daily_backups.is_enough(builder, found.usable, policy.schedule, since)
    if found.backups and (last := found.backups[-1]).lacks_key:
        why = no_key_text(last.storage, last.key)
        return BackupState.DAMAGED, f"the newest backup can't be restored: {why}"
    if is_late and found.doubt:
        return BackupState.UNKNOWN, found.doubt
    if newest is None:
        what = only_of(found.predecessor) if found.predecessor else "no usable backup exists"
        return BackupState.MISSING, f"{what}; {cause or _next_text(policy, now)}"
    if is_late:
        age = age_text(now - newest.taken_at)
        advice = cause or "look at the backup tasks in PVE"
        return BackupState.LATE, f"the newest backup is {age} old; {advice}"
    last = found.backups[-1]
    if last != newest:
        what = "failed its verification" if last.size_bytes else "is empty"
        return BackupState.DAMAGED, f"{last.volume} {what}; make a new backup"
    if newest.size_bytes < usual * SMALL_SHARE:
        sizes = f"{rounded_size(newest.size_bytes)} instead of {rounded_size(usual)}"
        return BackupState.SMALL, f"the newest backup has {sizes}; check the data of the guest"
    return BackupState.GOOD, found.doubt


def _next_text(policy: BackupPolicy, now: datetime) -> str:
    following = schedule_times.next_due(policy.schedule, now)
    at = f" at {local_text(following, policy.schedule.zone)}" if following else ""
    return f"the next one is scheduled{at}"


def _objection(
    builder: PlanBuilder, plan: Plan, want: DesiredGuest, judged: Judged[Archive]
) -> tuple[BackupState, str] | None:
    """Return why a recent backup is not good: it can't be restored, or its job is held."""
    inputs, newest = builder.inputs, judged.backup
    if judged.failed_test:
        return BackupState.DAMAGED, f"{newest.volume} failed its restore test; make a new backup"
    observed = inputs.observed
    if not any(
        store.active and observed.is_online(node) and (store.shared or node == newest.node)
        for (name, node), store in observed.storages.items()
        if name == newest.storage
    ):
        return BackupState.UNKNOWN, f"storage {newest.storage} does not answer"
    job = plan.object_verdicts.get(job_of(want.service).object_id)
    if job is None or isinstance(job.verdict, Converged):
        return None
    held, is_retry = held_in(job.verdict), job.subject in backup_jobs.tried_in_vain(builder)
    if not is_retry and (held is None or ends_with_task(held.reason)):
        return None
    return BackupState.HELD, (
        f"its job does not match the manifest yet; see `qlop explain {job.subject}`"
    )


def needed_since(policy: BackupPolicy, now: datetime) -> datetime:
    """Return the time after which a backup must have been made.

    Without a limit in the manifest it is the scheduled time before the last one, because the last
    backup may still be running.
    """
    if policy.data_loss_max is not None:
        return now - policy.data_loss_max
    last = schedule_times.last_due(policy.schedule, now)
    before = schedule_times.last_due(policy.schedule, last - _MOMENT) if last else None
    return before or now - timedelta(days=366)
