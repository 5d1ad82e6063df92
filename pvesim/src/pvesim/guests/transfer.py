"""Copy volumes to the target of a migration, which may fail at any time.

Volumes go through SSH (``storage_migrate`` in ``PVE/Storage.pm``, or the tunnel of a mirror). The
connection has no timeout, so the task hangs until a failed target is back.
"""

import re

from pvesim.core.engine import World
from pvesim.core.state import Guest, Storage, Task, Volume, Worker
from pvesim.guests import power
from pvesim.messages import TaskError
from pvesim.storage import volumes

_POLL_S = 2.0


class Link:
    """The connection of a migration to its target."""

    def __init__(self, world: World, target: str) -> None:
        self._world, self.target, self._began = world, target, world.now

    @property
    def answers(self) -> bool:
        """Return whether a new connection to the target would succeed."""
        node = self._world.nodes.get(self.target)
        return node is not None and node.up and self._world.is_linked(self.target)

    @property
    def is_cut(self) -> bool:
        """Return whether the target has failed since the migration began."""
        return not self.answers or self._world.nodes[self.target].boot_at > self._began

    def check(self) -> None:
        """Fail if the target can't be reached, or has booted meanwhile."""
        if self.target in self._world.nodes:
            power.check_target(self._world, self.target)
        if self.is_cut:
            raise TaskError(f"can't connect to node '{self.target}' - Connection reset by peer")

    def stream(self, volume: Volume, copy: Volume) -> Worker:
        """Send the data of a volume. A working target frees an incomplete copy.

        Raises:
            TaskError: the target has failed and is back, or its storage is full.
        """
        world = self._world
        try:
            yield world.spec.timing.migrate_s_per_gib_disk * volume.used_bytes / 1024**3
            yield from self.check_open(self.failure(volume, copy.storage))
            volumes.fill_copy(world, volume, copy)
        except TaskError:
            if not self.is_cut:
                volumes.drop(world, copy)
            raise

    def check_open(self, error: TaskError) -> Worker:
        """Hang while the target is down, and fail with ``error`` if it has been."""
        if self.is_cut:
            while not self.answers:
                yield _POLL_S
            raise error

    def failure(self, volume: Volume, storage: str) -> TaskError:
        """Return the error of a failed copy. It does not have the reason."""
        return TaskError(
            f"storage migration for '{volume.volid}' to storage '{storage}' failed - command 'set -o"
            f" pipefail && pvesm export {volume.volid} | /usr/bin/ssh -o 'HostKeyAlias="
            f"{self.target}' -- pvesm import' failed: exit code 255"
        )


def start_incoming(world: World, task: Task, guest: Guest, target: str) -> None:
    """Start the process that receives a running VM.

    Raises:
        TaskError: the process of a cut migration is still there. The cleanup ends it.
    """
    if world.left_running.pop((target, guest.kind, guest.vmid), None) is not None:
        raise TaskError(f"[{target}] VM {guest.vmid} already running")
    world.incoming[task.upid] = target, guest


def leave_incoming(world: World, source: str) -> None:
    """Leave the receiving processes of a node's migrations, when it dies. They wait for ever."""
    for upid, (target, guest) in [*world.incoming.items()]:
        task = world.tasks.get(upid)
        if task is not None and task.node == source and task.end_at is None:
            del world.incoming[upid]
            if world.nodes[target].up:
                run = power.process(world, guest, started_at=world.now, booted_at=float("inf"))
                run.paused, run.work = power.INCOMING, run.work.stopped(world.now)
                world.left_running[target, guest.kind, guest.vmid] = run


def kept_name(world: World, volume: Volume, storage: Storage, target: str) -> str:
    """Return the name of a streamed copy, empty if that name is in use (``allow_rename``)."""
    found = re.search(r"-(\d+-(disk-\d+))", volume.name)
    is_free = found and (storage.name, volumes.place(storage, target), found[1]) not in world.stems
    return found[2] if found and is_free else ""


def existing_drive(world: World, storage: Storage, node: str, vmid: int, format_: str) -> str:
    """Return the volume that has the name of a new cloud-init drive, empty if none has."""
    format_ = volumes.image_format(storage, format_, "images")
    volid = volumes.volid_for(storage, vmid, "cloudinit", format_)
    return volid if (volid, volumes.place(storage, node)) in world.volumes else ""
