"""Check the files of one preview in a copy of the process that reads the daemon's manifests.

The copy is a fork. It has the compiled schemas and the checked files, so it checks only what
differs. It ends after its answer, so no preview leaves a trace in the reader or in a later preview.
"""

import asyncio
import contextlib
import os
import signal
import socket

from qlop.adapters.system import workers
from qlop.cycle.controller.manifests.active import ActiveManifests, LastGoodManifests
from qlop.cycle.controller.manifests.delta import ReadResult, ReceivedState, SomeServices
from qlop.cycle.controller.manifests.reader_source import too_large
from qlop.model.desired.manifest_files import SourceTree

START_S = 2.0
"""How long a preview waits for a reader that is busy or hangs. A new process takes as long."""


class ReaderCopy:
    """The daemon's side of a copy that it has requested from the reader."""

    def __init__(self, channel: socket.socket) -> None:
        """Take over ``channel``, whose other end was sent to the reader."""
        self._channel = channel
        self._pid: int | None = None
        """None unless the copy runs, and has not answered yet."""
        self._state = ReceivedState()
        self._decided = asyncio.Event()
        """Set when it is known whether there is a copy."""

    def note_start(self, pid: int | None, state: ReceivedState) -> None:
        """Take the reader's answer. The copy will send its differences from ``state``."""
        if self._decided.is_set():
            return  # Nobody waits any more. The copy finds its socket closed, and ends.
        self._pid = pid
        self._state = state
        self._decided.set()

    async def check(self, tree: SourceTree) -> ActiveManifests | None:
        """Return the manifests in ``tree``, None if a new process has to check them."""
        with self._channel:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(START_S):
                    await self._decided.wait()
            if self._pid is None:
                return None
            result = await self._ask(tree)
        self._pid = None  # The copy ends by itself, and another process may get its id.
        if result is None:
            return None
        # The copy also holds the daemon's manifests. Alone, these files may fit in the limit.
        if too_large(tree.root) in result.findings:
            return None
        checked = LastGoodManifests()
        desired = self._state.take_result(result)
        checked.take(desired, result.findings, busy=result.busy, is_changed=True)
        return checked.in_force

    async def _ask(self, tree: SourceTree) -> ReadResult | None:
        """Send the files and return the result, None if the copy has ended without one."""
        reader, writer = await asyncio.open_connection(sock=self._channel.dup())
        try:
            writer.write(workers.packed(tree))
            message: SomeServices | ReadResult = await workers.received(reader)
            while isinstance(message, SomeServices):
                self._state.take_services(message)
                message = await workers.received(reader)
        except asyncio.IncompleteReadError, OSError:
            return None
        finally:
            writer.close()
        return message

    def close(self) -> None:
        """End the copy. A call of ``check`` that waits for it returns."""
        if self._pid is not None:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self._pid, signal.SIGKILL)
        self._pid = None
        self._decided.set()
