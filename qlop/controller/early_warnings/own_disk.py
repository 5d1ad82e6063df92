"""Warn before the disk of the journal is full. Without a record, qlop makes no change."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from pathlib import Path

import structlog

from qlop.controller.background import in_background
from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.units import GIB, MIB, rounded_size
from qlop.notify import destination
from qlop.notify.destination import Destination
from qlop.notify.message import Message
from qlop.settings.settings import Settings
from qlop.system import disk

SPACE_MIN = 100 * MIB
SPACE_LOW = GIB
RETRY_S = 60.0
LAST_MESSAGE_S = 15.0
"""The start of the daemon waits no longer for the message that the disk has space again."""
_REMEDY = "Free some space on this disk, or make it larger."

log = structlog.get_logger(__name__)


def warnings(
    directory: Path, free: int, total: int, *, was_low: bool = False
) -> tuple[Finding, ...]:
    """Return the warning about low space. It ends above its limit, so that it does not come and go."""
    limit = max(SPACE_MIN, min(SPACE_LOW, total // 5))
    if free >= limit * (1.25 if was_low else 1):
        return ()
    detail = (
        f"only {rounded_size(free)} free for the journal in {directory}. If the disk is full, qlop"
        " changes nothing."
    )
    title = "The disk of qlop is almost full"
    return (titled_warning("own-disk-low", title=title, detail=detail, hint=_REMEDY),)


async def await_space(
    settings: Settings,
    wait_for: Callable[[Callable[[], str]], Awaitable[bool]],
    send: Callable[[Destination, Message], Awaitable[str]] = destination.send,
) -> bool:
    """Wait while the disk is full, and tell people. Return False if the daemon is stopped.

    A daemon that exited instead could not store that it has sent the message. It would send
    another one at each restart by systemd.
    """
    directory, host = settings.journal.parent, socket.gethostname()
    if not disk.is_full(directory):
        return True
    full = Message(
        title=f"qlop on {host} can't start: its disk is full",
        body=f"There is no space for the journal in {directory}. Guests keep running, but qlop does"
        f" not watch or change them. {_REMEDY} qlop then starts by itself.",
        kind="failure",
    )
    told: list[Destination] = []

    async def tell(to: Destination) -> None:
        while failure := await send(to, full):
            log.warning("notification not sent", to=to.name, error=failure)
            await asyncio.sleep(RETRY_S)
        told.append(to)

    async def tell_all() -> None:
        await asyncio.gather(*map(tell, destination.destinations(settings.notify)))

    awaited = f"free space in {directory}, because its disk is full"
    async with in_background(tell_all()):
        if not await wait_for(lambda: awaited if disk.is_full(directory) else ""):
            return False
    body = f"There is space for the journal in {directory} again."
    ended = Message(title=f"qlop on {host} is starting", body=body, kind="success")
    sends = (asyncio.wait_for(send(to, ended), LAST_MESSAGE_S) for to in told)
    await asyncio.gather(*sends, return_exceptions=True)
    return True
