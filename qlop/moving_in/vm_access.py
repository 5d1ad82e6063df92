"""Read and change one VM. A change is only sent if its effect is missing, and no task is running."""

from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import TypedDict

from qlop.adapters.pve.calls import action_calls, read_calls
from qlop.adapters.pve.parsers import parse
from qlop.adapters.pve.parsers.parse_archives import parse_archives
from qlop.adapters.pve.reads import live_guest
from qlop.adapters.pve.reads.live_guest import value_of
from qlop.cycle.executor.tasks import TaskWatch
from qlop.model.action.action import (
    BackUpGuest,
    ConfigureGuest,
    RestoreGuest,
    ShutdownGuest,
    StartGuest,
)
from qlop.model.features.backups import BackupMode
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.ids import GuestName, NodeName, StorageId, VmId
from qlop.model.observed.state import GuestConfig, ObservedTask
from qlop.model.value_class import value_class
from qlop.moving_in.failure import CopyError
from qlop.moving_in.vm_plan import identity_of
from qlop.ports import Clock, ErrorKind, PortError, PveApi, PveCall

SHUTDOWN_S = 600
"""Windows may install updates before it shuts down. A VM is never stopped by force."""
LOST_ANSWER_WAIT = timedelta(seconds=30)
"""After this time, a call that has reached PVE has its task."""
TASKS_MAX = 500
_CHANGES = frozenset({"qmshutdown", "qmstart", "qmstop", "qmrestore", "vzdump"})


class _Head(TypedDict):
    subject: GuestName
    vmid: VmId
    kind: GuestKind
    node: NodeName


@value_class
class Vm:
    """A VM of one of the two clusters. Each method raises ``CopyError`` or ``PortError``."""

    api: PveApi
    clock: Clock
    node: NodeName
    vmid: VmId
    identity: tuple[str, ...]

    async def config(self) -> GuestConfig:
        """Return the configuration, if the VMID still has this VM and qlop does not manage it."""
        config = await live_guest.config_of(self.api, GuestKind.VM, self.node, self.vmid)
        if identity_of(config) != self.identity:
            raise CopyError(f"VM {self.vmid} on {self.node} has another UUID or MAC address now.")
        if config.mark is not None:
            raise CopyError(f"qlop manages VM {self.vmid} now. End that with `qlop release`.")
        return config

    async def has_power(self, power: Power) -> bool:
        """Return whether the node reports this power state."""
        return (
            await live_guest.status_of(self.api, GuestKind.VM, self.node, self.vmid)
        ).power is power

    async def tasks(self, *verbs: str) -> list[ObservedTask]:
        """Return the tasks of these types, newest first."""
        listed = await self.api.call(read_calls.node_tasks(self.node, self.vmid, limit=TASKS_MAX))
        return [task for task in value_of(parse.parse_tasks(listed)) if task.verb in verbs]

    async def await_tasks(self) -> None:
        """Wait for the tasks that change the VM. An interrupted command may have started them."""
        for task in await self.tasks(*_CHANGES):
            if not task.exit_status:
                await TaskWatch(self.api, self.clock).end_of(task.upid)

    async def set_onboot(self, value: str) -> None:
        """Set whether the VM starts with its node."""

        async def is_set() -> bool:
            return (await self.config()).options.get("onboot", "0") == value

        await self.await_tasks()
        action = ConfigureGuest(
            **self._head, digest=(await self.config()).digest, set={"onboot": value}
        )
        await self._ensure("change of onboot", action_calls.call_for(action), is_set)

    async def shut_down(self) -> None:
        """Shut the VM down, so that it also stays down after a reboot of its node."""
        await self.set_onboot("0")
        action = ShutdownGuest(**self._head, grace_s=SHUTDOWN_S, force_stop=False)
        await self._ensure(
            "shutdown", action_calls.call_for(action), lambda: self.has_power(Power.STOPPED)
        )

    async def start(self) -> None:
        """Start the VM."""
        await self.config()
        await self._ensure(
            "start",
            action_calls.call_for(StartGuest(**self._head)),
            lambda: self.has_power(Power.RUNNING),
        )

    async def back_up(self, storage: StorageId, notes: str) -> None:
        """Make the backup with these notes. No other backup is pruned."""
        await self.config()
        call = action_calls.call_for(
            BackUpGuest(**self._head, storage=storage, mode=BackupMode.STOP, notes=notes, due="")
        )
        await self._ensure(
            "backup",
            call,
            lambda: self.backup(storage, notes),
        )

    async def backup(self, storage: StorageId, notes: str) -> str:
        """Return the volume of the backup with these notes, empty if there is none."""
        listed = await self.api.call(read_calls.guest_backups(self.node, storage, self.vmid))
        found = value_of(parse_archives(listed, self.node, storage, verifies=False))
        return next((one.volume for one in found if one.notes == notes), "")

    async def restore(self, volume: str, storage: StorageId) -> None:
        """Create the VM from a backup. PVE refuses this if the VMID is in use."""
        action = RestoreGuest(**self._head, volume=volume, params={}, storage=storage)
        await self._ensure("restore", action_calls.call_for(action), self._is_restored)

    async def _is_restored(self) -> bool:
        if not any(
            parse.is_success(task.exit_status) for task in (await self.tasks("qmrestore"))[:1]
        ):
            return False
        try:
            await self.config()
        except PortError as error:
            if error.kind is not ErrorKind.NOT_FOUND:
                raise
            return False
        return True

    @property
    def _head(self) -> _Head:
        return _Head(
            subject=GuestName(str(self.vmid)), vmid=self.vmid, kind=GuestKind.VM, node=self.node
        )

    async def _ensure(
        self, title: str, call: PveCall, is_done: Callable[[], Awaitable[object]]
    ) -> None:
        await self.await_tasks()
        if await is_done():
            return
        reason = "PVE does not show its result"
        try:
            upid = parse.parse_dispatched(await self.api.call(call))
        except PortError as error:
            if error.kind is not ErrorKind.AMBIGUOUS:
                raise
            await self.clock.sleep(LOST_ANSWER_WAIT)
            await self.await_tasks()
        else:
            if upid is not None:
                reason = (await TaskWatch(self.api, self.clock).end_of(upid)).message or reason
        if not await is_done():
            raise CopyError(f"The {title} of VM {self.vmid} on {self.node} has failed: {reason}")
