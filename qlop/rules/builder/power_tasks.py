"""Read from PVE's task lists who has started and stopped a guest. Times are those of the cluster."""

from collections.abc import Collection, Iterable, Sequence
from datetime import timedelta

from qlop.model.action.traits import kept_running
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.observed.users import is_qlop
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan

STARTS = frozenset({"qmstart", "vzstart", "qmresume", "vzresume"})
SHUTDOWNS = frozenset({"qmshutdown", "vzshutdown"})
REBOOTS = frozenset({"qmreboot", "vzreboot"})
POWER_AFTER = {
    **dict.fromkeys((*STARTS, "hastart"), Power.RUNNING),
    **dict.fromkeys((*SHUTDOWNS, "qmstop", "vzstop", "hastop"), Power.STOPPED),
    "qmpause": Power.PAUSED,
    "qmsuspend": Power.SUSPENDED,
}
HA_REQUESTS = frozenset({"hastart", "hastop"})
"""PVE HA carries these requests out with tasks of root, which are no person's."""
SWITCHES = frozenset(POWER_AFTER) - HA_REQUESTS

LAG = timedelta(minutes=1)
"""After this time, PVE's list of guests shows what a task has done."""
LIST_LAGS = timedelta(seconds=20)
"""The usual delay of PVE's list of guests. Alarms wait for this time, and not for ``LAG``."""
SLOW_SHUTDOWN = timedelta(hours=1)
"""How long a guest may go on shutting down after its task has timed out, as Windows does with
updates (``_do_vm_stop`` in PVE/QemuServer.pm only stops waiting)."""
IGNORED_AFTER = timedelta(minutes=5)
"""A guest whose checks pass for so long after that timeout is not shutting down."""


def is_person(facts: PlanFacts, user: str) -> bool:
    """Return whether a user is known not to be qlop."""
    return bool(facts.inputs.caller and user) and not is_qlop(user, facts.inputs.caller)


def recent(facts: PlanFacts, guest: ObservedGuest) -> Sequence[ObservedTask]:
    """Return the tasks of a guest in the list of the cluster, which has 25 of each node."""
    return _by_guest(facts).get(guest.vmid, ())


def known(facts: PlanFacts, guest: ObservedGuest) -> Sequence[ObservedTask]:
    """Return the recent tasks of a guest, and the older ones if they were read."""
    older = facts.inputs.observed.guest_tasks.get(guest.vmid)
    past = facts.inputs.observed.past_by_node.values() if facts.inputs.absence else ()
    own = (task for tasks in past for task in tasks if task.vmid == guest.vmid)
    return _without_clean_ups(
        [*recent(facts, guest), *(older.value if isinstance(older, Known) else ()), *own]
    )


def _without_clean_ups(tasks: Sequence[ObservedTask]) -> list[ObservedTask]:
    """Leave out the stop on the target of a migration that has failed (PVE/QemuMigrate.pm)."""
    moves = [task for task in tasks if task.verb == "qmigrate"]
    return [
        task
        for task in tasks
        if task.verb != "qmstop"
        or not any(
            move.node != task.node
            and move.started_at <= task.started_at <= (move.ended_at or task.started_at)
            for move in moves
        )
    ]


def has_succeeded(task: ObservedTask) -> bool:
    """Return whether a task has ended well."""
    return task.exit_status.startswith(("OK", "WARN"))


def newest(tasks: Iterable[ObservedTask], verbs: Collection[str]) -> ObservedTask | None:
    """Return the last of these tasks that had an effect, or that was a start."""
    done = (task for task in tasks if task.verb in verbs)
    done = (task for task in done if has_succeeded(task) or "start" in task.verb)
    return max(done, key=lambda task: (task.started_at, task.upid), default=None)


def ha_stop(tasks: Iterable[ObservedTask]) -> ObservedTask | None:
    """Return the request that PVE HA stops a guest, unless a start has followed."""
    request = newest(tasks, STARTS | HA_REQUESTS)
    return request if request is not None and request.verb == "hastop" else None


def was_just_started(facts: PlanFacts, guest: ObservedGuest) -> bool:
    """Return whether PVE's list may still show the time before the last start."""
    start = newest(recent(facts, guest), STARTS)
    return (
        start is not None and facts.inputs.cluster_now < (start.ended_at or start.started_at) + LAG
    )


def slow_shutdown(
    facts: PlanFacts, guest: ObservedGuest, within: timedelta = SLOW_SHUTDOWN
) -> ObservedTask | None:
    """Return the shutdown or reboot that has timed out, if the guest may still follow it."""
    tasks = known(facts, guest)
    last = newest(tasks, SWITCHES | REBOOTS | {"qmreset"})
    ignored = (
        task
        for task in tasks
        if task.verb in SHUTDOWNS | REBOOTS
        and kept_running(task.exit_status)
        and facts.inputs.cluster_now < (task.ended_at or task.started_at) + within
        and (last is None or last.started_at <= task.started_at)
    )
    return max(ignored, key=lambda task: task.started_at, default=None)


def outlived_stop(builder: PlanBuilder, guest: ObservedGuest) -> ObservedTask | None:
    """Return the last stop of a guest that runs again without a task for its start.

    A backup and the rollback of a snapshot start a VM in that way. A healthy guest may also have
    ignored the stop. The stop explains no later one.
    """
    inputs, tasks = builder.inputs, recent(builder, guest)
    if guest.power is not Power.RUNNING or not tasks:
        return None
    ignored, health = slow_shutdown(builder, guest), inputs.observed.health.get(guest.vmid)
    task, node = ignored or newest(tasks, SWITCHES), inputs.observed.nodes.get(guest.node)
    is_healthy = health is not None and health.condition is Condition.HEALTHY
    if (
        task is None
        or task.verb in STARTS
        or node is None
        or not node.online
        or (ignored and not is_healthy)
    ):
        return None
    certain_at = max(
        (task.ended_at or task.started_at)
        + (IGNORED_AFTER if ignored else LAG)
        - inputs.cluster_ahead,
        inputs.now
        + LAG
        - timedelta(seconds=node.uptime_s),  # The list may be from before the boot.
    )
    if builder.inputs.now < certain_at:
        builder.replan_at(certain_at)
        return None
    return task


def bulk_of(facts: PlanFacts, task: ObservedTask) -> ObservedTask | None:
    """Return the task on all guests of the node to which a start or a shutdown belongs."""
    verb = "startall" if POWER_AFTER[task.verb] is Power.RUNNING else "stopall"
    found = (
        bulk
        for bulk in facts.node_tasks
        if (bulk.verb, bulk.node) == (verb, task.node) or bulk.verb == "bulk-shutdown"
        if bulk.user == task.user
        and bulk.started_at <= task.started_at <= (bulk.ended_at or task.started_at)
    )
    return next(found, None)


@once_per_plan
def _by_guest(facts: PlanFacts) -> dict[VmId, list[ObservedTask]]:
    found: dict[VmId, list[ObservedTask]] = {}
    for task in facts.inputs.observed.tasks:
        if task.vmid is not None:
            found.setdefault(task.vmid, []).append(task)
    return found
