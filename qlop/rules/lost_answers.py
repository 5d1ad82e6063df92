"""Find the result of an action whose answer was lost.

An action is never repeated blindly. Either the cluster shows its task or its effect, or enough
time has passed that neither can appear any more. Only then qlop assumes that the request did
not arrive.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Boot, Effect
from qlop.model.action.verb import Verb
from qlop.model.cluster.cluster_object import ENABLE, HA_MODE, ObservedObject
from qlop.model.guest import source_file
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.guest_run import RunState
from qlop.model.guest.source_file import planned_id
from qlop.model.history.folds import software
from qlop.model.history.records import AnyIntended, Inflight, Intended, ObjectIntended, Outcome
from qlop.model.ids import NodeName, Upid
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.reading import Known
from qlop.model.secrets.masking import without_queries
from qlop.model.subject import SubjectKind, parse_subject
from qlop.model.value_class import value_class
from qlop.rules.proven_effects import has_taken_effect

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


@value_class
class FollowTask:
    """The task of the action was found. Its end is the result."""

    upid: Upid


@value_class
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
        return None  # A guest that is only hidden would count as destroyed, or as never created.
    # A playbook, script or update leaves a record in the guest, and has no task in PVE.
    if TRAITS[intended.verb].effect is Effect.RUN:
        return _settle_run(in_flight, observed, now)
    return _settle_call(in_flight, observed, now)


def _settle_call(
    in_flight: Inflight, observed: Observed, now: datetime
) -> FollowTask | Settled | None:
    """Return the result of a request, judged by its effect, its task, or the time that has passed."""
    intended = in_flight.intended
    tasks = _tasks_of(intended, observed)
    running = [task for task in tasks if not task.exit_status]
    if intended.verb in {Verb.CREATE, Verb.RESTORE} and len(running) == 1:
        # A container has its owner mark before it is complete (`create_vm` in PVE/API2/LXC.pm).
        return FollowTask(upid=running[0].upid)
    if intended.verb is Verb.MOVE_DISK and len(tasks) == 1:
        return FollowTask(upid=tasks[0].upid)  # After its task, the target is read.
    if has_taken_effect(intended, observed):
        return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
    if in_flight.dispatched and _is_container_reboot(intended):
        # Following its shutdown sends the start again, unless that has a task.
        starts = _tasks_of(replace(intended, verb=Verb.START), observed)
        if not starts and _waited(in_flight, observed.taken_at, now) < SETTLE:
            return None
    if len(tasks) == 1:
        return FollowTask(upid=tasks[0].upid)
    if _waited(in_flight, observed.taken_at, now) < SETTLE:
        return None  # The request may still take effect.

    guest = observed.guests.get(intended.vmid)
    # A guest has the new VMID, but it is not the finished guest that qlop asked for.
    if TRAITS[intended.verb].is_creation and guest is not None:
        if running:
            return None
        return _failed_creation(guest, observed)

    if tasks:
        return None  # Several tasks match, and any of them may be that of this request.
    if _may_have_unlisted_task(intended, observed):
        return None
    return Settled(outcome=Outcome.FAILED, message=_message_without_trace(intended.verb))


def _is_container_reboot(intended: Intended) -> bool:
    is_reboot = TRAITS[intended.verb].boot is Boot.IN_NEW_PROCESS
    return is_reboot and intended.kind is GuestKind.CONTAINER


def _waited(in_flight: Inflight[AnyIntended], read_at: datetime, now: datetime) -> timedelta:
    """Return how long after the loss of an answer the cluster was read."""
    # If the clock was set back, the read seems to be in the future, and would end the wait early.
    return min(now, read_at) - _lost_at(in_flight)


def _lost_at(in_flight: Inflight[AnyIntended]) -> datetime:
    return in_flight.doubtful_since or in_flight.intended.at


def _may_have_unlisted_task(intended: Intended, observed: Observed) -> bool:
    """Return whether the guest is on an offline node. PVE does not list the tasks of that node."""
    if not TRAITS[intended.verb].tasks:
        return False
    guest = observed.guests.get(intended.vmid)
    return guest is not None and not observed.is_online(guest.node)


def _message_without_trace(verb: Verb) -> str:
    """Return why an action counts as failed if the cluster shows neither its task nor its effect."""
    if verb is Verb.RESTART_UNIT:
        return _UNKNOWN_RESTART
    if verb is Verb.WRITE_FILE:
        return _FILE_NOT_SEEN
    if TRAITS[verb].effect is Effect.NOTHING:
        return _REPEATED
    return NOT_ARRIVED


def _settle_run(in_flight: Inflight, observed: Observed, now: datetime) -> Settled | None:
    """Return the result of a playbook, script or update from its record in the guest."""
    intended = in_flight.intended
    runs = observed.guest_runs.get(intended.vmid)
    if isinstance(runs, Known):
        run = runs.value.get(software.kind_of(intended))
        if run is not None and run.id == software.run_id(intended):
            if run.state is RunState.SUCCEEDED:
                return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
            if run.state is RunState.FAILED:
                return Settled(outcome=Outcome.FAILED, message=run.error)

    if _waited(in_flight, observed.taken_at, now) < SETTLE:
        return None
    # If the run stayed in flight, a silent guest would never be healed.
    return Settled(outcome=Outcome.FAILED, message="the guest has not reported a result")


def _failed_creation(guest: ObservedGuest, observed: Observed) -> Settled | None:
    """Return why a creation has failed although a guest has its VMID, None if that is not certain.

    The caller has found that this is not the finished guest that qlop asked for.
    """
    if not isinstance(guest.config, Known):
        return None
    if not guest.lock:
        return Settled(
            outcome=Outcome.FAILED, message=f"VMID {guest.vmid} was given to another guest"
        )
    is_busy = any(task.vmid == guest.vmid and not task.exit_status for task in observed.tasks)
    if not observed.is_online(guest.node) or is_busy:
        return None  # The lock may be that of a creation that still runs.
    return Settled(
        outcome=Outcome.FAILED,
        message=f"it was interrupted: guest {guest.vmid} is still locked ({guest.lock}),"
        " and no task is working on it",
    )


def _tasks_of(intended: Intended, observed: Observed) -> list[ObservedTask]:
    """Return the tasks that may belong to an action. If some are requests to PVE HA, only those."""
    tasks = [task for task in observed.tasks if _may_be_task_of(intended, task)]
    # PVE HA carries out a request with a second task, which would make the match ambiguous.
    ha_requests = [task for task in tasks if task.verb.startswith("ha")]
    return ha_requests or tasks


def _may_be_task_of(intended: Intended, task: ObservedTask) -> bool:
    if task.verb not in TRAITS[intended.verb].tasks:
        return False
    if task.started_at < intended.at - SKEW:
        return False

    successor = expect.SUCCESSOR.get(intended)
    if successor is not None:
        # Several disks of one guest may move within seconds. Only the slot tells their tasks apart.
        slot = expect.SLOT.get(intended)
        if f":{intended.vmid}-{slot}>{successor}-{slot}:" not in task.upid:
            return False

    if intended.verb is Verb.CLONE:
        # The task has the VMID of the template, so the tasks of several clones look the same.
        return task.vmid == intended.source
    return task.vmid == intended.vmid


def settle_object(
    in_flight: Inflight[ObjectIntended], observed: Observed, now: datetime
) -> Settled | None:
    """Return the result of an action on an object, None if it is not known yet."""
    intended = in_flight.intended
    subject = parse_subject(intended.subject)
    if subject is None:
        return None
    if subject.kind is SubjectKind.NODE:
        return _settle_ha_mode(in_flight, NodeName(subject.name), observed, now)
    if subject.kind is SubjectKind.IMAGE:
        return _settle_image(intended, observed, _lost_at(in_flight))

    objects = observed.objects.get(subject.kind)
    if objects is None or not isinstance(objects.found, Known):
        return None
    if objects.read_at < _lost_at(in_flight):
        return None  # This list may be from before the request.
    if _is_as_intended(objects.found.value.get(intended.subject), intended):
        return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
    if _waited(in_flight, objects.read_at, now) < SETTLE:
        return None
    return Settled(outcome=Outcome.FAILED, message=NOT_ARRIVED)


def _is_as_intended(have: ObservedObject | None, intended: ObjectIntended) -> bool:
    if TRAITS[intended.verb].effect is Effect.DELETED:
        return have is None
    if have is None:
        return False
    return all(have.options.get(key, "") == value for key, value in intended.options.items())


def _settle_ha_mode(
    in_flight: Inflight[ObjectIntended], name: NodeName, observed: Observed, now: datetime
) -> Settled | None:
    """Return the result of a request that switches the maintenance mode of a node."""
    node = observed.nodes.get(name)
    if node is not None:
        wants_maintenance = in_flight.intended.options[HA_MODE] == ENABLE
        if node.maintenance == wants_maintenance:
            return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
    if not observed.complete:
        return None
    if _waited(in_flight, observed.taken_at, now) < HA_SETTLE:
        return None
    return Settled(outcome=Outcome.FAILED, message=NOT_ARRIVED)


def _settle_image(
    intended: ObjectIntended, observed: Observed, lost_at: datetime
) -> Settled | None:
    """Return the result of adding or removing a file on a storage, None if it is not known yet."""
    node = NodeName(intended.options[source_file.NODE])
    volume = intended.options[source_file.VOLUME]
    images = observed.images
    if images is None:
        return None

    recent_tasks = [task for task in observed.tasks if task.started_at >= intended.at - SKEW]
    writers = [task for task in recent_tasks if source_file.may_write(task.upid, volume)]
    if any(not task.exit_status for task in writers):
        return None  # The file may still be incomplete.
    if volume.partition(":")[0] != images.storage:
        # The former storage is no longer read, so the action would stay in flight for ever.
        return Settled(outcome=Outcome.FAILED, message="imageStorage has changed")
    files = images.on_node.get(node)
    if not isinstance(files, Known):
        return None
    if images.read_at - lost_at < SETTLE:
        return None  # The request may have taken effect after this list was read.

    is_listed = planned_id(volume) in files.value
    if intended.verb is Verb.ADD:
        return _settle_added_image(writers, is_listed=is_listed)
    if is_listed:
        return Settled(outcome=Outcome.FAILED, message=NOT_ARRIVED)
    return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)


def _settle_added_image(writers: list[ObservedTask], *, is_listed: bool) -> Settled:
    """Return the result of adding a file. ``writers`` are the ended tasks that may have done it."""
    failed = [task for task in writers if task.exit_status != "OK"]
    failed_downloads = [task for task in failed if task.verb != "imgcopy"]
    failed_uploads = [task for task in failed if task.verb == "imgcopy"]

    errors = [without_queries(task.exit_status) for task in failed_downloads]
    for task in failed_uploads:
        # The task of an upload names no file. One without an API token is certainly not qlop's.
        has_token = "!" in task.upid
        if has_token:
            errors.append(f"an upload of that time failed on {task.node}: {task.exit_status}")

    if not is_listed:
        message = errors[0] if errors else NOT_ARRIVED
        return Settled(outcome=Outcome.FAILED, message=message)
    if failed_uploads:
        message = "the upload may be incomplete"
        if errors:
            message += f"; {errors[-1]}"
        return Settled(outcome=Outcome.FAILED, message=message)
    return Settled(outcome=Outcome.SUCCEEDED, message=SEEN)
