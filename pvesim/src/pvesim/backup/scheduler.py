"""Run backup jobs when they are due, as ``pvescheduler`` does on every node.

It follows ``run_jobs`` in ``PVE/Jobs.pm`` (pve-manager), which runs once a minute. A new, changed
or newly enabled job is scheduled from the first run that sees it. Every node backs up its own
guests in a task of ``root@pam``, and starts no second task while the first one runs. VMIDs without
a guest fail on every node. A node that was off runs missed jobs only with ``repeat-missed``.
"""

from collections.abc import Mapping
from functools import lru_cache

from pvesim.backup import vzdump
from pvesim.core import calendar_event
from pvesim.core.access import Identity
from pvesim.core.call import Call
from pvesim.core.engine import World
from pvesim.core.state import JobState
from pvesim.messages import ApiError
from pvesim.schema.schema import Route

_MINUTE_S = 60

_NOT_VZDUMP = {"schedule", "enabled", "comment", "repeat-missed", "starttime"}
"""Options of a job that are not passed to ``vzdump``."""


def begin(world: World, route: Route) -> None:
    """Run at every full minute. ``route`` is the API method of ``vzdump``."""
    rest_s = _MINUTE_S - world.now % _MINUTE_S
    world.schedule(rest_s, lambda: _look(world, route))


def _look(world: World, route: Route) -> None:
    begin(world, route)
    for name, node in world.nodes.items():
        if "pvescheduler" in node.stopped_units:
            continue
        with world.seen_from(name):
            if node.up and (world.jobs or world.job_states) and world.is_quorate():
                _run_due(world, route, name)


def _run_due(world: World, route: Route, node: str) -> None:
    for key in [key for key in world.job_states if key[1] not in world.jobs]:
        del world.job_states[key]
    for job_id, job in sorted(world.jobs.items()):
        if job.get("node", node) == node and _is_due(world, node, job_id, job):
            state = world.job_states[node, job_id]
            state.last_run, state.upid = world.stamp(), _run(world, route, job_id, node)


def _is_due(world: World, node: str, job_id: str, job: Mapping[str, str]) -> bool:
    """Return whether a node has to run a job now, and update its state of the job."""
    now = world.stamp()
    boot_at = max(world.nodes[node].boot_at, world.nodes[node].scheduler_at)
    schedule, enabled = job["schedule"], job.get("enabled", "1")
    state = world.job_states.get((node, job_id))
    is_missed = state is not None and state.boot_at != boot_at and job.get("repeat-missed") != "1"
    if state is None or is_missed or (state.schedule, state.enabled) != (schedule, enabled):
        state = JobState(last_run=now, schedule=schedule, enabled=enabled, boot_at=boot_at)
        world.job_states[node, job_id] = state
        return False
    state.boot_at = boot_at
    task = world.tasks.get(state.upid)
    if enabled == "0" or (task is not None and task.end_at is None):
        return False
    due = _next_run(schedule, state.last_run)
    return due is not None and now >= due


@lru_cache
def _next_run(schedule: str, last_run: float) -> float | None:
    return calendar_event.parse(schedule).after(last_run)


def _run(world: World, route: Route, job_id: str, node: str) -> str:
    """Run a job, and return the UPID of its task. Empty: the node has nothing to do."""
    options = {key: value for key, value in world.jobs[job_id].items() if key not in _NOT_VZDUMP}
    call = Call(
        world=world,
        route=route,
        params={**options, "quiet": "1", "job-id": job_id, "node": node},
        who=Identity(user="root@pam"),
        node=node,
        contacted=node,
    )
    try:
        upid = str(vzdump.vzdump(call))
    except ApiError:  # For example: the pool of the job was deleted.
        return ""
    return "" if upid == "OK" else upid
