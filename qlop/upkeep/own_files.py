"""Wait while the daemon can't use its disk or its journal, and tell people once.

A daemon that exited instead could not store that it has sent the message. It would send another
one at each restart by systemd.
"""

import asyncio
import errno
import socket
from collections.abc import Awaitable, Callable
from functools import partial

import structlog

from qlop.adapters.journal import sqlite
from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import disk
from qlop.model.value_class import value_class
from qlop.reporting.notify import destination
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message
from qlop.upkeep.background import in_background
from qlop.upkeep.early_warnings import own_disk

RETRY_S = 60.0
LAST_MESSAGE_S = 15.0
"""The start of the daemon waits no longer for the message that its files work again."""

Send = Callable[[Destination, Message], Awaitable[str]]

log = structlog.get_logger(__name__)


@value_class
class FileFault:
    """Why the daemon can't work. ``awaited`` is what its status says that it waits for."""

    cause: str
    awaited: str
    advice: str


class OwnFiles:
    """Checks the directory of the journal. Only a daemon that ``manages`` guests has a journal."""

    def __init__(
        self, settings: Settings, send: Send = destination.send, *, manages: bool
    ) -> None:
        self._settings = settings
        self._send = send
        self._manages = manages
        self._journal = sqlite.DamageCheck(settings.journal)
        # Reading the whole journal takes time. But a standby must never get a damaged one.
        self._suspects_journal = settings.standby is not None

    def are_broken(self) -> bool:
        """Check the disk and the whole journal, because something has failed."""
        self._suspects_journal = True
        return self._fault() is not None

    def _fault(self) -> FileFault | None:
        directory = self._settings.journal.parent
        error = disk.write_error(directory)
        if error is not None and error.errno in disk.FULL:
            if not self._manages:
                return None  # A watcher keeps its state in memory.
            return FileFault(
                cause="its disk is full",
                awaited=f"free space in {directory}, because its disk is full",
                advice=f"There is no space for the journal in {directory}. {own_disk.REMEDY}",
            )
        if error is not None and (error.errno == errno.EROFS or directory.is_dir()):
            return FileFault(
                cause="it can't write to its disk",
                awaited=f"the right to write in {directory}: {error.strerror}",
                advice=f"{directory}: {error.strerror}. Check the owner of this directory. If"
                " `dmesg` shows errors of the disk, repair its storage, and reboot this machine.",
            )
        if self._manages and self._suspects_journal and (damage := self._journal.damage()):
            return FileFault(
                cause="its journal is damaged",
                awaited=f"a usable journal: {damage}",
                advice=f"{damage}.{self._standby_advice()}",
            )
        return None

    def _standby_advice(self) -> str:
        if self._settings.standby is None:
            return " Stop qlop while you restore a copy."
        return " If the standby is active, only move the files away: it then sends its copy."

    async def await_repair(self, wait_for: Callable[[Callable[[], str]], Awaitable[bool]]) -> bool:
        """Wait until the files work. Return False if the daemon is stopped before."""
        told: dict[str, Destination] = {}
        while (fault := self._fault()) is not None:
            async with in_background(self._tell(fault, told)):
                if not await wait_for(partial(self._awaited, fault)):
                    return False
        ended = Message(
            title=f"qlop on {socket.gethostname()} is starting",
            body=f"Its files in {self._settings.journal.parent} work again.",
            kind="success",
        )
        sends = (asyncio.wait_for(self._send(to, ended), LAST_MESSAGE_S) for to in told.values())
        await asyncio.gather(*sends, return_exceptions=True)
        return True

    def _awaited(self, told: FileFault) -> str:
        fault = self._fault()
        return fault.awaited if fault is not None and fault.cause == told.cause else ""

    async def _tell(self, fault: FileFault, told: dict[str, Destination]) -> None:
        message = Message(
            title=f"qlop on {socket.gethostname()} can't start: {fault.cause}",
            body="Guests keep running, but this qlop does not watch or change them."
            f" {fault.advice} qlop then starts by itself.",
            kind="failure",
        )

        async def tell(to: Destination) -> None:
            while failure := await self._send(to, message):
                log.warning("notification not sent", to=to.name, error=failure)
                await asyncio.sleep(RETRY_S)
            told[to.id] = to

        await asyncio.gather(*map(tell, destination.destinations(self._settings.notify)))
