"""Two real machines, and a copy from one to the other that can be killed at each step."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from datetime import timedelta
from pathlib import Path

from pvesim.real.machine import Machine
from pvesim.real.network import Network
from qlop.moving_in import server_checks
from qlop.moving_in.connections import Connections
from qlop.moving_in.failure import CopyError
from qlop.moving_in.server_copy import UNDO_STEPS, ServerCopy
from qlop.moving_in.server_record import Request, ServerRecord, Step, Target
from tests.moving_in import old_server
from tests.moving_in.old_server import NEW, OLD, SPARE, Server, await_answer, is_active

REQUEST = Request(host=OLD, paths=("/srv",), units=("simrs.service",), spare_address=SPARE)
TARGET = Target(name="simrs", hardware_id="uuid:1", address=NEW, macs=("02:00:00:00:00:06",))


class KilledError(Exception):
    """The process has ended before it could save its next step."""


class Move:
    """Two machines, and the record that survives a kill."""

    def __init__(self, network: Network, folder: Path) -> None:
        self.old = Server(network, "metal", OLD).machine
        self._guest = Server(network, "simrs", NEW)
        self.ssh = old_server.ssh_settings(folder, {OLD: self.old, NEW: self.new})
        for machine in (self.old, self.new):
            old_server.add_application(machine)
        self.new.sh("systemctl stop simrs")
        self.old.write("/srv/simrs/scan", "scan")
        self.kills: set[Step] = set()
        self.is_guest_off = False
        self.said: list[str] = []

    @property
    def new(self) -> Machine:
        return self._guest.machine

    def check(self, request: Request) -> None:
        async def work() -> None:
            ways = Connections(self.ssh)
            try:
                machines = await ways.named_source(request), await ways.guest(TARGET)
                self.record, self.said = await server_checks.checked_record(
                    request, TARGET, machines, "id"
                )
            finally:
                await ways.close()

        asyncio.run(work())

    def run(self, work: Callable[[ServerCopy], Awaitable[None]]) -> None:
        """Start a process again and again, until it is not killed."""

        async def process() -> None:
            copy = ServerCopy(
                record=self.record,
                connections=Connections(self.ssh),
                save=self._save,
                say=self.said.append,
                check_allowed=lambda: None,
                is_guest_off=lambda: asyncio.sleep(0, self.is_guest_off),
            )
            booting = asyncio.create_task(self._boot_after_reboot())
            try:
                await work(copy)
            finally:
                booting.cancel()
                await copy.connections.close()

        while True:
            with contextlib.suppress(KilledError):
                return asyncio.run(process())
            for unit in self.record.held:
                assert not (is_active(self.old, unit) and is_active(self.new, unit))
            assert not all(OLD in one.sh("ip -4 address") for one in (self.old, self.new))

    async def _boot_after_reboot(self) -> None:
        while True:
            await asyncio.sleep(0.05)
            if self.new.exit_status is not None:
                self._guest.restart()

    def _save(self, record: ServerRecord) -> None:
        if record.step is not self.record.step and self.record.step in self.kills:
            self.kills.remove(self.record.step)
            raise KilledError
        self.record = record


async def healthy(address: str, _: timedelta) -> None:
    await_answer(address, "simrs")


async def unhealthy(*_: object) -> None:
    raise CopyError("unhealthy")


async def forward(copy: ServerCopy) -> None:
    assert copy.record.step not in UNDO_STEPS, copy.record.failure
    if copy.record.step is Step.COPY_FILES:
        await copy.copy_files(1000)
    await copy.switch(healthy, timedelta())
