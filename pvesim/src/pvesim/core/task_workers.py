"""Run tasks: start a worker, run it step by step, record how it ended.

A guest can vanish between any two steps, because a person deletes or moves its configuration file.
A worker that has locked or loaded this guest then gets the error of PVE's ``load_config`` instead
of its next step, and cleans up as after any other error.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace

from pvesim.core.engine import World, locked_vmid
from pvesim.core.faults import Effect
from pvesim.core.state import Guest, Task, Worker
from pvesim.messages import ApiError, TaskError

_FIRST_STEP_S = 0.01
"""Time from the start of a worker to its first step. The caller gets the UPID before that."""

_SECONDS_PER_TICK = 0.01


def fork(
    world: World,
    *,
    node: str,
    kind: str,
    subject: str,
    user: str,
    work: Callable[[Task], Worker],
) -> str:
    """Start a worker on ``node`` and return its UPID.

    ``kind`` and ``subject`` are the UPID's type and id (``qmstart``, ``101``). ``user`` includes
    the token's id. ``work`` yields seconds. If it raises a ``TaskError``, the text is the exit
    status.
    """
    host = world.nodes[node]
    pid = world.new_pid(node)
    pstart = max(1, int((world.now - host.boot_at) / _SECONDS_PER_TICK))
    upid = f"UPID:{node}:{pid:08X}:{pstart:08X}:{world.stamp():08X}:{kind}:{subject}:{user}:"
    task = Task(
        upid=upid,
        node=node,
        pid=pid,
        pstart=pstart,
        start_at=world.stamp(),
        type=kind,
        id=subject,
        user=user,
    )
    world.tasks[upid] = task
    world.forget_old_tasks()
    world.note(node, user, f"starting task {upid}", pid=pid)
    task.worker = work(task)
    _apply_faults(world, task)
    world.schedule(_FIRST_STEP_S, lambda: _step(world, task))
    return upid


def alive(world: World, upids: Iterable[str]) -> list[str]:
    """Return the tasks that have not ended."""
    return [upid for upid in upids if world.tasks[upid].end_at is None]


def _step(world: World, task: Task) -> None:
    if task.end_at is not None or task.worker is None or task.stopped:
        return
    if not world.nodes[task.node].up:
        _end(world, task, "unexpected status")
        return
    if task.fails_at is not None and world.now >= task.fails_at:
        kill(world, task, "interrupted by signal", exit_status=task.fails_with)
        return
    try:
        with world.seen_from(task.node):
            wait_s = _resume(world, task, task.worker)
    except StopIteration:
        _end(world, task, f"WARNINGS: {task.warnings}" if task.warnings else "OK")
    except (TaskError, ApiError) as error:
        _end(world, task, str(error))
    else:
        world.schedule(wait_s, lambda: _step(world, task))


def need_guest(world: World, task: Task, guest: Guest) -> None:
    """Load a guest that was found before the task began, and that it does not lock.

    Raises:
        TaskError: the guest has vanished since.
    """
    if not _has(world, task, guest):
        raise _missing(task, guest)
    world.load(task, guest)


def _resume(world: World, task: Task, worker: Worker) -> float:
    """Run the next step of a task, and return the time until the one after it.

    The step fails if the file of a loaded guest was moved or deleted. On a real PVE, the task
    fails only when it reads that file again.
    """
    loaded = world.loaded.get(task.upid, {}).values()
    gone = next((guest for guest in loaded if not _has(world, task, guest)), None)
    wait_s = next(worker) if gone is None else worker.throw(_missing(task, gone))
    # The step may have created, moved or deleted guests itself.
    vmids = [*world.loaded.get(task.upid, ()), *sorted(map(locked_vmid, task.held))]
    guests = (world.guests[vmid] for vmid in vmids if vmid in world.guests)
    world.loaded[task.upid] = {one.vmid: one for one in guests if one.node == task.node}
    return wait_s


def _has(world: World, task: Task, guest: Guest) -> bool:
    return world.guests.get(guest.vmid) is guest and guest.node == task.node


def _missing(task: Task, guest: Guest) -> TaskError:
    path = replace(guest, node=task.node).conf_path
    return TaskError(f"Configuration file '{path}' does not exist")


def kill(world: World, task: Task, text: str, *, exit_status: str = "") -> None:
    """Interrupt a running worker. It cleans up, and ends with ``text`` or an error of its own.

    ``exit_status``, if given, is the exit status in any case.
    """
    if task.end_at is not None or task.worker is None:
        return
    task.stopped = True
    try:
        task.worker.throw(TaskError(text))
    except StopIteration:
        _end(world, task, exit_status or "OK")
    except (TaskError, ApiError) as error:
        _end(world, task, exit_status or str(error))
    else:
        task.worker.close()
        _end(world, task, exit_status or text)


def lose(world: World, node: str) -> None:
    """Stop all workers of a node that fails. They clean up nothing."""
    for task in list(world.tasks.values()):
        if task.node == node and task.end_at is None:
            lose_one(world, task)


def lose_one(world: World, task: Task) -> None:
    """Stop a worker as SIGKILL does. It cleans up nothing."""
    if task.worker is not None:
        world.lost.append(task.worker)
    _end(world, task, "unexpected status")


def _end(world: World, task: Task, text: str) -> None:
    if text == "OK" and task.spoiled_with:
        text = task.spoiled_with
    task.end_at = world.stamp()
    task.exit = text
    task.worker = None
    world.loaded.pop(task.upid, None)
    for key in list(task.held):
        world.release_lock(task, key)
    is_good = text == "OK" or text.startswith("WARNINGS: ")
    if text == "OK":
        task.log.append("TASK OK")
    elif text.startswith("WARNINGS: "):
        task.log.append(f"TASK {text}")
    elif text != "unexpected status":
        task.say(f"TASK ERROR: {text}")
    if world.nodes[task.node].up:
        priority = 6 if is_good else 3
        world.note(
            task.node, task.user, f"end task {task.upid} {text}", priority=priority, pid=task.pid
        )


def _apply_faults(world: World, task: Task) -> None:
    """Let active faults decide whether and when a new task will fail."""
    for fault in world.faults:
        if fault.effect not in {Effect.TASK, Effect.SPOIL}:
            continue
        if not fault.match.affects_task(task.type, task.id, task.node):
            continue
        if not fault.draws(world.random.random() if fault.share < 1 else 0.0):
            continue
        if fault.effect is Effect.SPOIL:
            task.spoiled_with = fault.text
        else:
            task.fails_at = world.now + fault.seconds
            task.fails_with = fault.text
