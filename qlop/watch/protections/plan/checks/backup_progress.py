"""Find the running backups that make no progress. Only the log of a task shows that."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from typing import Final

from qlop.adapters.pve.calls.protections.backups import whole_log
from qlop.adapters.pve.parsers.parse_protections.backup_log import parse_backup_log
from qlop.model.features.protections.backup_log import BackupLog, Phase
from qlop.model.features.protections.report import FoundFault, Protection, ProtectionResult
from qlop.model.ids import NodeName, Upid
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import short
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.reading import Known, Unknown
from qlop.model.status.problem import DOWN
from qlop.model.value_class import value_class
from qlop.watch.protections.plan.backup_tasks import guest_names
from qlop.watch.protections.plan.check_context import CheckContext, Read, hidden

FIRST_READ_AFTER: Final = timedelta(minutes=3)
READ_EVERY: Final = timedelta(minutes=10)
WAITING_READ_EVERY: Final = timedelta(hours=1)
SLOWEST_BYTES_PER_S: Final = 2 * 1024**2
SILENCE_MIN: Final = {
    Phase.WAITS: timedelta.max,  # A backup that waits for another one is never reported.
    Phase.COPIES_VM: timedelta(minutes=30),
    Phase.UPLOADS: timedelta(hours=2),
    Phase.SILENT_COPY: timedelta(hours=6),
    Phase.BETWEEN_GUESTS: timedelta(hours=12),
}

_PROGRESS: Final = Protection.BACKUP_PROGRESS


@value_class
class _Step:
    """The last progress of a task, and when it was first read."""

    log: BackupLog
    at: datetime
    is_first: bool = False
    is_steady: bool = False
    """One percent after hours of silence is no recovery. It would end the problem each time."""


class BackupProgress:
    """Compares the log of each long backup with its earlier state."""

    def __init__(self) -> None:
        self._steps: dict[Upid, _Step] = {}

    def __call__(self, context: CheckContext) -> Iterator[ProtectionResult]:
        """Yield a result for each node."""
        observed = context.inputs.observed
        running = [
            task for task in observed.tasks if task.verb == "vzdump" and not task.exit_status
        ]
        if observed.has_tasks:
            for upid in self._steps.keys() - {task.upid for task in running}:
                del self._steps[upid]
        for node in observed.nodes:
            if observed.has_tasks and context.can_ask(node):
                yield self._result(context, node, [task for task in running if task.node == node])
            else:
                yield hidden(_PROGRESS, node, None)

    def _result(
        self, context: CheckContext, node: NodeName, running: Sequence[ObservedTask]
    ) -> ProtectionResult:
        stalled = {part for fault in context.before.faults_of(_PROGRESS) for part in fault.parts}
        undecided: set[str] = {task.upid for task in running}
        faults = []
        unread = ""
        for task in _worth_reading(context, node, running):
            known = self._steps.get(task.upid)
            every = WAITING_READ_EVERY if known and known.log.phase is Phase.WAITS else READ_EVERY
            read = Read(call=whole_log(node, task.upid), parse=parse_backup_log, every=every)
            answer = context.answers.to(read)
            read_at = context.answers.time_of(read)
            if isinstance(answer, Unknown):
                unread = answer.reason
            if not isinstance(answer, Known) or read_at is None:
                continue
            log = answer.value
            guest = context.inputs.observed.guests.get(log.current) if log.current else None
            limit = longest_silence(log, guest)
            step = self._steps[task.upid] = _next_step(known, log, read_at, limit)
            if read_at - step.at >= limit:
                faults.append(_fault(context, task, step.log, guest))
            elif step.is_steady:
                undecided.discard(task.upid)
        return ProtectionResult(
            protection=_PROGRESS,
            node=node,
            faults=tuple(faults),
            working=frozenset(stalled - undecided),
            undecided=frozenset(undecided),
            unread=unread,
        )


def _worth_reading(
    context: CheckContext, node: NodeName, running: Sequence[ObservedTask]
) -> list[ObservedTask]:
    """Return the long tasks that may be at work. A node runs one backup, and the others wait."""
    before = context.inputs.cluster_now - FIRST_READ_AFTER
    long = sorted((task for task in running if task.started_at <= before), key=_start_of)
    if len(long) <= 1:
        return long
    guests = context.inputs.observed.guests.values()
    locked = {guest.vmid for guest in guests if guest.node == node and guest.lock == "backup"}
    return [task for task in long if task is long[0] or task.vmid is None or task.vmid in locked]


def _start_of(task: ObservedTask) -> tuple[datetime, str]:
    return task.started_at, task.upid


def _next_step(known: _Step | None, log: BackupLog, at: datetime, limit: timedelta) -> _Step:
    if known is None:
        return _Step(log=log, at=at, is_first=True)
    new_lines = log.steps - known.log.steps
    if not new_lines:
        return known
    is_in_time = not known.is_first and at - known.at < limit
    return _Step(log=log, at=at, is_steady=is_in_time or new_lines > 1)


def longest_silence(log: BackupLog, guest: ObservedGuest | None) -> timedelta:
    """Return for how long a slow backup that works may write no line."""
    size = 0
    if guest is not None and isinstance(guest.config, Known):
        size = sum(disk.size_bytes or 0 for disk in guest.config.value.attached.values())
    between_lines = {Phase.COPIES_VM: size // 100, Phase.SILENT_COPY: size}.get(log.phase, 0)
    speed = min(SLOWEST_BYTES_PER_S, log.limit_bytes_per_s // 2 or SLOWEST_BYTES_PER_S)
    return max(SILENCE_MIN[log.phase], timedelta(seconds=between_lines / speed))


def _fault(
    context: CheckContext, task: ObservedTask, log: BackupLog, guest: ObservedGuest | None
) -> FoundFault:
    name = guest_names(context)[guest.vmid] if guest else task.node
    what = f"The backup of {name}" if guest else f"A backup on {name}"
    place = f"storage {log.storage}" if log.storage else "its storage"
    stop = command("pvesh", "delete", f"/nodes/{task.node}/tasks/{task.upid}")
    return FoundFault(
        subject=name,
        cause="stalled",
        parts=frozenset({task.upid}),
        title=f"{what} makes no progress.",
        message=f"Other backups on {task.node} have to wait for it. The last line of its log is:"
        f" {short(log.last_line, 160)}",
        remedy=Remedy(
            f"Check {place}. If the backup does not go on, stop its task as root: ",
            stop,
            ". Then make the backup again.",
        ),
        node=task.node,
        guests=(guest.vmid,) if guest else (),
        other_names=(guest.name, str(guest.vmid)) if guest else (),
        part_of=(f"{DOWN}{name}", f"{DOWN}vmid/{guest.vmid}") if guest else (),
    )
