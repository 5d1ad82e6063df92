"""Find who has changed a guest, in PVE's cluster log and task lists. qlop never guesses a user.

PVE logs each change of a VM's options with its user (``update_vm_api`` in PVE/API2/Qemu.pm), and
none of a container's. Starts, shutdowns and the growth of a disk are tasks, for both kinds.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.builder.plan_facts import PlanFacts, once_per_plan
from qlop.guests.changes.power import is_ha_managed
from qlop.guests.data.backup_jobs import known_jobs
from qlop.guests.reverts.fields import key_of
from qlop.model import backup_job
from qlop.model.guest.guest import Power
from qlop.model.history.by_hand import SIZE
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest, ObservedTask
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown

_ROOT = "root@pam"
_POWER = {
    **dict.fromkeys(("qmstart", "vzstart", "qmresume", "vzresume"), Power.RUNNING),
    **dict.fromkeys(("qmstop", "vzstop", "qmshutdown", "vzshutdown"), Power.STOPPED),
    "qmpause": Power.PAUSED,
    "qmsuspend": Power.SUSPENDED,
}
_POWER_LAG = timedelta(minutes=1)
"""After this time, PVE's list of guests shows what a task has done."""
_POWER_IN_HA = {"hastart": Power.RUNNING, "hastop": Power.STOPPED}
"""PVE HA carries these requests out with tasks of root, which are no person's."""


def is_person(builder: PlanBuilder, user: str) -> bool:
    """Return whether a user is not qlop. A standby has another token of the same user."""
    caller = builder.source.caller
    owner = caller.partition("!")[0]
    is_own = user == caller or (owner != _ROOT and user.startswith(f"{owner}!"))
    return bool(caller and user) and not is_own


def of_field(
    builder: PlanBuilder, guest: ObservedGuest, name: str, since: datetime
) -> tuple[str, datetime] | None:
    """Return who wrote an option after ``since``, and when. None unless it was exactly one user."""
    source, key = builder.source, key_of(name)
    found = [
        (one.user, one.at)
        for one in source.observed.edits
        if one.vmid == guest.vmid and key in one.keys
    ]
    if name.endswith(SIZE):
        tasks = _tasks(builder).get(guest.vmid, ())
        found = [(one.user, one.started_at) for one in tasks if one.verb == "resize"]
    first = (since + source.cluster_ahead).replace(microsecond=0)
    found = [(user, at) for user, at in found if at >= first and is_person(builder, user)]
    if len({user for user, _ in found}) != 1:
        return None
    user, at = max(found)
    return user, at - source.cluster_ahead


def of_power(
    builder: PlanBuilder, guest: ObservedGuest, *, must_know: bool
) -> ObservedTask | Unknown | None:
    """Return the task with which a person gave a guest its power state, None if nobody did.

    The list of the cluster has only 25 tasks of each node. With ``must_know``, the nodes are asked
    for older ones.
    """
    verbs = _POWER_IN_HA if is_ha_managed(guest) else _POWER
    task = _newest(_tasks(builder).get(guest.vmid, ()), verbs)
    if task is None and must_know:
        builder.ask(Questions(deleted=frozenset({guest.vmid})))
        older = builder.source.observed.guest_tasks.get(guest.vmid)
        if not isinstance(older, Known):
            return older if isinstance(older, Unknown) else Unknown("they were not read yet")
        task = _newest(older.value, verbs)
    if task is None or verbs[task.verb] is not guest.power or not is_person(builder, task.user):
        return None
    if task.user == _ROOT and (
        _is_with_node(builder, task) or _is_in_backup(builder, guest, task)
    ):
        return None
    return task


def has_started_since(builder: PlanBuilder, guest: ObservedGuest, since: datetime) -> bool:
    """Return whether a person has started a guest that is off now. It has crashed, or can't start."""
    task = _newest(_tasks(builder).get(guest.vmid, ()), _POWER)
    if task is None or guest.power is not Power.STOPPED or _POWER[task.verb] is not Power.RUNNING:
        return False
    is_later = task.started_at - builder.source.cluster_ahead > since
    return is_later and is_person(builder, task.user)


def outlived_stop(builder: PlanBuilder, guest: ObservedGuest) -> ObservedTask | None:
    """Return the last stop of a guest that runs again without a task for its start.

    A backup and the rollback of a snapshot start a VM in that way. The stop explains no later one.
    """
    task = _newest(_tasks(builder).get(guest.vmid, ()), _POWER)
    if task is None or guest.power is not Power.RUNNING or _POWER[task.verb] is Power.RUNNING:
        return None
    certain_at = (task.ended_at or task.started_at) + _POWER_LAG - builder.source.cluster_ahead
    if builder.source.now < certain_at:
        builder.replan_at(certain_at)
        return None
    return task


def _newest(tasks: Iterable[ObservedTask], verbs: Iterable[str]) -> ObservedTask | None:
    """Return the last task that had an effect. A shutdown that has failed leaves the guest running."""
    done = (
        one
        for one in tasks
        if one.verb in verbs
        and (one.exit_status.startswith(("OK", "WARN")) or "start" in one.verb)
    )
    return max(done, key=lambda one: (one.started_at, one.upid), default=None)


def _is_with_node(builder: PlanBuilder, task: ObservedTask) -> bool:
    """Return whether a task of root may belong to the shutdown or the boot of its node."""
    source = builder.source
    node = source.observed.nodes.get(task.node)
    uptime = timedelta(seconds=node.uptime_s if node is not None else 0)
    if uptime and task.started_at < source.cluster_now - uptime:
        return True
    return any(
        one.verb in {"stopall", "startall"}
        and (one.node, one.user) == (task.node, _ROOT)
        and one.started_at <= task.started_at <= (one.ended_at or task.started_at)
        for one in builder.node_tasks
    )


def _is_in_backup(builder: PlanBuilder, guest: ObservedGuest, task: ObservedTask) -> bool:
    """Return whether a backup in the mode ``stop`` has shut a VM down (``stop_vm`` of vzdump).

    It does so once, and keeps the VM locked meanwhile. So an unlocked VM that is off during the
    backup, or after a second shutdown, was shut down by a person.
    """
    observed, jobs = builder.source.observed, known_jobs(builder)
    own = jobs.value.selecting(guest.vmid, guest.pool) if isinstance(jobs, Known) else ()
    has_job = any(one.found.options.get(backup_job.MODE) == "stop" for one in own)
    older = observed.guest_tasks.get(guest.vmid)
    tasks = (*observed.tasks, *(older.value if isinstance(older, Known) else ()))
    starts = [
        one.started_at for one in tasks if (one.verb, one.vmid) == ("qmshutdown", guest.vmid)
    ]
    return task.verb == "qmshutdown" and any(
        (one.verb, one.node) == ("vzdump", task.node)
        and (one.vmid == guest.vmid or (one.vmid is None and has_job))
        and one.ended_at is not None
        and one.started_at <= task.started_at <= one.ended_at
        and not any(one.started_at <= at < task.started_at for at in starts)
        for one in tasks
    )


@once_per_plan
def _tasks(facts: PlanFacts) -> dict[VmId, list[ObservedTask]]:
    found: dict[VmId, list[ObservedTask]] = {}
    for task in facts.source.observed.tasks:
        if task.vmid is not None:
            found.setdefault(task.vmid, []).append(task)
    return found
