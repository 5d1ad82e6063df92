"""Find the result of an action whose answer was lost.

An action is never repeated blindly. Either the cluster shows its task or its effect, or enough
time has passed that neither can appear any more. Only then qlop assumes that the request did
not arrive.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Effect
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import ENABLE, HA_MODE
from qlop.model.guest import source_file
from qlop.model.guest.guest import Power
from qlop.model.guest.guest_run import RunState
from qlop.model.guest.source_file import planned_id
from qlop.model.history.folds import software
from qlop.model.history.records import Inflight, Intended, ObjectIntended, Outcome
from qlop.model.ids import NodeName, Upid, VmId
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.reading import Known
from qlop.model.secrets.masking import without_queries
from qlop.model.subject import SubjectKind, parse_subject

SETTLE = timedelta(seconds=60)
"""How long after a lost answer the request may still take effect.

pveproxy waits up to 30 s for another node (``PVE/APIServer/AnyEvent.pm``). The worker there may
wait 10 s for the lock of the configuration, and 10 s for the lock of the cluster.

The time begins when the answer was known to be lost, not with the journal entry. Between them
qlop checks the guest, which takes long on a slow node.
"""

HA_SETTLE = timedelta(minutes=3)
"""How long PVE HA may take to show a new maintenance mode."""

SKEW = timedelta(seconds=5)
"""How much the clock of a node may be behind the clock of qlop."""

SEEN = "the answer was lost, but the change has taken effect"
NOT_ARRIVED = "the request did not arrive"

_REPEATED = "it is unknown whether it was done; repeating it does no harm"
"""The message for an action without a visible effect: the update of a cloud-init drive. PVE creates
the drive only from the configuration (``vmconfig_update_cloudinit_drive`` in PVE/QemuServer.pm,
PVE/QemuServer/Cloudinit.pm)."""


_FILE_NOT_SEEN = "the answer was lost, and the new file was not found in the guest"
_UNKNOWN_RESTART = "it is unknown whether the unit was restarted; the health check shows it"
"""The restart counts as a step, so it is not simply repeated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class FollowTask:
    """The task of the action was found. Its end is the result."""

    upid: Upid


@dataclass(frozen=True, slots=True, kw_only=True)
class Settled:
    """The result of the action is known."""

    outcome: Outcome
    message: str
    may_have_effect: bool = False
    """The action counts as failed, but nothing shows whether it was carried out."""


def settle(in_flight: Inflight, observed: Observed, now: datetime) -> FollowTask | Settled | None:
    """Return the result of an action with a lost answer, None if it is not known yet."""
    intended = in_flight.intended
    if observed.quorate != Known(True) or not observed.complete:
        return None
    if TRAITS[intended.verb].effect is Effect.RUN:
        return _settle_run(in_flight, observed, now)
    return _settle_call(in_flight, observed, now)


def _settle_call(
    in_flight: Inflight, observed: Observed, now: datetime
) -> FollowTask | Settled | None:
    intended = in_flight.intended
    guest = observed.guests.get(intended.vmid)
    tasks = _tasks_of(intended, observed)
    # PVE HA carries out a request with a task of its own.
    tasks = tuple(task for task in tasks if task.verb.startswith("ha")) or tasks
    running = [task for task in tasks if not task.exit_status]
    if intended.verb in {Verb.CREATE, Verb.RESTORE} and len(running) == 1:
        # A container has its owner mark before it is complete (`create_vm` in PVE/API2/LXC.pm).
        return FollowTask(upid=running[0].upid)
    if has_taken_effect(intended, observed):
        return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
    if len(tasks) == 1:
        return FollowTask(upid=tasks[0].upid)
    lost_at = in_flight.doubtful_since or intended.at
    if min(now, observed.taken_at) - lost_at < SETTLE:
        return None
    if TRAITS[intended.verb].is_creation and guest is not None:
        return _failed_creation(guest, observed) if not running else None
    if tasks or _may_have_unlisted_task(intended, observed):
        return None
    if intended.verb is Verb.RESTART_UNIT:
        return Settled(outcome=Outcome.FAILED, message=_UNKNOWN_RESTART)
    if intended.verb is Verb.WRITE_FILE:
        return Settled(outcome=Outcome.FAILED, message=_FILE_NOT_SEEN)
    is_visible = TRAITS[intended.verb].effect is not Effect.NOTHING
    return Settled(outcome=Outcome.FAILED, message=NOT_ARRIVED if is_visible else _REPEATED)


def _may_have_unlisted_task(intended: Intended, observed: Observed) -> bool:
    """Return whether the guest is on an offline node. PVE does not list the tasks of that node."""
    guest = observed.guests.get(intended.vmid)
    has_task = bool(TRAITS[intended.verb].tasks)
    return has_task and guest is not None and not observed.is_online(guest.node)


def has_taken_effect(intended: Intended, observed: Observed) -> bool:
    """Return whether the cluster proves that an action was carried out."""
    return (
        _is_effect_seen(intended, observed.guests.get(intended.vmid))
        or _has_servers(intended, observed)
        or _is_disk_moved(intended, observed)
        or _is_file_written(intended, observed)
    )


def settle_object(
    in_flight: Inflight[ObjectIntended], observed: Observed, now: datetime
) -> Settled | None:
    """Return the result of an action on an object, None if it is not known yet."""
    intended = in_flight.intended
    lost_at = in_flight.doubtful_since or intended.at
    subject = parse_subject(intended.subject)
    if subject is not None and subject.kind is SubjectKind.NODE:
        node = observed.nodes.get(NodeName(subject.name))
        if node is not None and node.maintenance == (intended.options[HA_MODE] == ENABLE):
            return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
        is_over = observed.complete and min(now, observed.taken_at) - lost_at >= HA_SETTLE
        return Settled(outcome=Outcome.FAILED, message=NOT_ARRIVED) if is_over else None
    if subject is not None and subject.kind is SubjectKind.IMAGE:
        return _settle_image(intended, observed, lost_at)
    objects = observed.objects.get(subject.kind) if subject is not None else None
    if objects is None or not isinstance(objects.found, Known) or objects.read_at < lost_at:
        return None
    have = objects.found.value.get(intended.subject)
    if TRAITS[intended.verb].effect is Effect.DELETED:
        is_done = have is None
    else:
        is_done = have is not None and all(
            have.options.get(key, "") == value for key, value in intended.options.items()
        )
    if is_done:
        return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
    if min(now, objects.read_at) - lost_at < SETTLE:
        return None
    return Settled(outcome=Outcome.FAILED, message=NOT_ARRIVED)


def _settle_image(
    intended: ObjectIntended, observed: Observed, lost_at: datetime
) -> Settled | None:
    """Return the result of an action on a file, when no task can be writing it."""
    node, volume = (
        NodeName(intended.options[source_file.NODE]),
        intended.options[source_file.VOLUME],
    )
    tasks = [
        one
        for one in observed.tasks
        if source_file.may_write(one.upid, volume) and one.started_at >= intended.at - SKEW
    ]
    if observed.images is None or any(not task.exit_status for task in tasks):
        return None
    since, files = observed.images.read_at - lost_at, observed.images.on_node.get(node)
    if volume.partition(":")[0] != observed.images.storage:
        return Settled(outcome=Outcome.FAILED, message="imageStorage has changed")
    if not isinstance(files, Known) or since < SETTLE:
        return None
    failed = [task for task in tasks if task.exit_status != "OK" and intended.verb is Verb.ADD]
    uploads = [task for task in failed if task.verb == "imgcopy"]
    errors = [without_queries(task.exit_status) for task in failed if task not in uploads]
    # The task of an upload names no file. One without an API token is certainly not qlop's.
    errors += (
        f"an upload of that time failed on {task.node}: {task.exit_status}"
        for task in uploads
        if "!" in task.upid
    )
    if (planned_id(volume) in files.value) is not (intended.verb is Verb.ADD):
        return Settled(outcome=Outcome.FAILED, message=next(iter(errors), NOT_ARRIVED))
    if uploads:
        message = "; ".join(["the upload may be incomplete", *errors[-1:]])
        return Settled(outcome=Outcome.FAILED, message=message)
    return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)


def _has_servers(intended: Intended, observed: Observed) -> bool:
    found = observed.load_balancers.get(intended.vmid)
    if intended.verb is not Verb.SET_SERVERS or not isinstance(found, Known):
        return False
    return found.value.servers_digest == expect.FILE.get(intended)


def _settle_run(in_flight: Inflight, observed: Observed, now: datetime) -> Settled | None:
    """Return the result in the record of the guest. A silent guest must be free for healing."""
    intended = in_flight.intended
    found = observed.guest_runs.get(intended.vmid)
    run = found.value.get(software.kind_of(intended)) if isinstance(found, Known) else None
    if run is not None and run.id == software.run_id(intended):
        if run.state is RunState.SUCCEEDED:
            return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
        if run.state is RunState.FAILED:
            return Settled(outcome=Outcome.FAILED, message=run.error)
    if min(now, observed.taken_at) - (in_flight.doubtful_since or intended.at) < SETTLE:
        return None
    return Settled(outcome=Outcome.FAILED, message="the guest has not reported a result")


def _failed_creation(guest: ObservedGuest, observed: Observed) -> Settled | None:
    """Return the result of a creation whose VMID another or an incomplete guest has."""
    if not isinstance(guest.config, Known):
        return None
    if not guest.lock:
        return Settled(
            outcome=Outcome.FAILED, message=f"VMID {guest.vmid} was given to another guest"
        )
    is_busy = any(task.vmid == guest.vmid and not task.exit_status for task in observed.tasks)
    if not observed.is_online(guest.node) or is_busy:
        return None
    return Settled(
        outcome=Outcome.FAILED,
        message=f"it was interrupted: guest {guest.vmid} is still locked ({guest.lock}),"
        " and no task is working on it",
    )


def _tasks_of(intended: Intended, observed: Observed) -> tuple[ObservedTask, ...]:
    """Return the tasks that may belong to an action.

    The task of a clone has the VMID of the template, so the tasks of several clones look the same.
    The task that moves a disk has the slot and both VMIDs, because several disks of one guest may
    move within seconds.
    """
    slot, successor = expect.SLOT.get(intended), expect.SUCCESSOR.get(intended)
    move = "" if successor is None else f":{intended.vmid}-{slot}>{successor}-{slot}:"
    vmid = intended.source if intended.verb is Verb.CLONE else intended.vmid
    return tuple(
        task
        for task in observed.tasks
        if move in task.upid
        and task.verb in TRAITS[intended.verb].tasks
        and task.vmid == vmid
        and task.started_at >= intended.at - SKEW
    )


def _is_effect_seen(intended: Intended, guest: ObservedGuest | None) -> bool:
    """Return whether the state of the guest proves that an action was carried out."""
    effect = TRAITS[intended.verb].effect
    if guest is None:
        return effect is Effect.DELETED
    match effect:
        case Effect.CREATED:
            return not guest.lock and _has_our_mark(intended, guest)
        case Effect.CONFIGURED if expect.HARDWARE_ID.is_in(intended):
            return _has_hardware_id(guest, expect.HARDWARE_ID.read(intended))
        case Effect.CONFIGURED:
            before = expect.DIGEST.get(intended) or ""
            config = guest.config
            return bool(before) and isinstance(config, Known) and config.value.digest != before
        case Effect.RUNNING:
            return guest.power is Power.RUNNING
        case Effect.STOPPED:
            return guest.power is Power.STOPPED
        case Effect.MOVED:
            return guest.node == intended.target and not guest.lock
        case (
            Effect.TASK
            | Effect.NOTHING
            | Effect.FILE
            | Effect.RUN
            | Effect.OPTIONS
            | Effect.SERVERS
            | Effect.DELETED
            | Effect.DISK_MOVED
        ):
            return False


def _is_disk_moved(intended: Intended, observed: Observed) -> bool:
    """Return whether an action has moved its disk to the successor."""
    if intended.verb is not Verb.HAND_OVER:
        return False
    slot = expect.SLOT.get(intended) or ""
    successor = expect.SUCCESSOR.get(intended) or VmId(0)
    old, new = observed.guests.get(intended.vmid), observed.guests.get(successor)
    return (
        old is not None
        and new is not None
        and isinstance(old.config, Known)
        and isinstance(new.config, Known)
        and slot not in old.config.value.disks
        and slot in new.config.value.disks
    )


def _has_hardware_id(guest: ObservedGuest, hardware_id: str) -> bool:
    """Return whether the guest and its mark have the hardware id that the action has written.

    The digest is not enough, because a write by somebody else changes it too.
    """
    if not isinstance(guest.config, Known):
        return False
    config = guest.config.value
    return config.mark is not None and config.hardware_id == config.mark.hardware_id == hardware_id


def _has_our_mark(intended: Intended, guest: ObservedGuest) -> bool:
    if not isinstance(guest.config, Known):
        return False
    mark = guest.config.value.mark
    return (
        mark is not None
        and (mark.service, mark.index) == (intended.service, intended.index)
        and mark.vmid == guest.vmid
    )


def _is_file_written(intended: Intended, observed: Observed) -> bool:
    """Return whether the guest has the new file. Its digest also depends on its path."""
    return TRAITS[intended.verb].effect is Effect.FILE and any(
        isinstance(found, Known) and found.value.version == expect.FILE.get(intended)
        for file, found in observed.guest_files.items()
        if file.vmid == intended.vmid
    )
