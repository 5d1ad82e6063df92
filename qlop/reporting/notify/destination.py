"""Send a message to one destination, in a process of its own.

A process can be ended if a server hangs, and the daemon does not keep apprise in its memory.
"""

import asyncio
import contextlib
import json
import re
from dataclasses import asdict, field
from hashlib import sha256
from typing import Final

from qlop.adapters.settings.reporting import NotifySettings
from qlop.adapters.system import progress, workers
from qlop.model import bugs
from qlop.model.bugs import Hides, Origin, Part, PartKind, WorkerError
from qlop.model.value_class import value_class
from qlop.reporting.notify.message import Message
from qlop.reporting.notify.parts import Refused

SEND_S: Final = 90.0
"""The time for the start of the process and all requests. Each request has a shorter limit."""
SENDING: Final = Part(PartKind.MESSAGE, "the sending of messages", Hides.OUTAGES)

_SCHEME: Final = re.compile(r"([a-z0-9]{1,20})://")
_HERE: Final = ((__file__, 0, "the sending process"),)


@value_class
class Destination:
    """One line of ``notify.urls``. Any part of the URL may be secret, so only ``name`` is shown."""

    name: str
    url: str = field(repr=False)

    @property
    def id(self) -> str:
        """Return a text that stays the same if other lines change."""
        return sha256(self.url.encode()).hexdigest()[:8]


def destinations(settings: NotifySettings) -> list[Destination]:
    """Return the current destinations. Comments and repeated lines are left out."""
    text = settings.urls.get_secret_value() if settings.urls is not None else ""
    found: dict[str, Destination] = {}
    for number, url in enumerate(map(str.strip, text.splitlines()), start=1):
        if url and not url.startswith("#"):
            scheme = _SCHEME.match(url)
            name = f"{scheme[1] if scheme else 'the URL'} (line {number})"
            found.setdefault(url, Destination(name=name, url=url))
    return [*found.values()]


async def send(destination: Destination, message: Message) -> str:
    """Send a message. Return why that failed, empty if it worked."""
    return await _run_worker({"url": destination.url, "message": asdict(message)})


async def check(destination: Destination) -> str:
    """Return why a URL is invalid, empty if it is valid. Nothing is sent."""
    return await _run_worker({"url": destination.url, "message": None})


async def _run_worker(request: dict[str, object]) -> str:
    try:
        process = await asyncio.create_subprocess_exec(
            *workers.command("qlop.reporting.notify.worker"),
            stdin=asyncio.subprocess.PIPE,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.DEVNULL,  # A traceback may contain the URL.
            env=workers.environment(),
        )
    except OSError as error:
        bugs.failed(SENDING, error)
        return f"the sending process can't be started: {error.strerror}"
    try:
        async with progress.within(SEND_S):
            output, _ = await process.communicate(json.dumps(request).encode())
    except TimeoutError:
        return f"no answer within {SEND_S:.0f} s"
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.kill()
        await process.wait()
    if process.returncode:
        return _report_bug(Origin(f"exit status {process.returncode}", _HERE))
    try:
        answer = json.loads(output)
        if isinstance(answer, dict):
            return _report_bug(Origin(**answer))
        failure, is_refused = answer
    except ValueError:
        return _report_bug(Origin("an invalid answer", _HERE))
    return Refused(failure) if is_refused else str(failure)


def _report_bug(bug: Origin) -> Refused:
    """Report a bug of the sending process. Return a refusal, because a shorter form may avoid it."""
    bugs.failed(SENDING, WorkerError(bug))
    return Refused(f"a bug in qlop has ended the sending process ({bug.error})")
