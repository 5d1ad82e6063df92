"""Read the manifests in another process, with a limit on the waiting time."""

import asyncio
import contextlib
import socket
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from qlop.adapters.system import progress, workers
from qlop.cycle.controller.manifests.active import (
    NEW_MANIFESTS,
    ActiveManifests,
    LastGoodManifests,
)
from qlop.cycle.controller.manifests.delta import (
    COPY,
    READ,
    Copied,
    Message,
    ReadResult,
    ReceivedState,
    SomeServices,
)
from qlop.cycle.controller.manifests.reader_copy import ReaderCopy
from qlop.cycle.controller.manifests.reader_source import Source, crashed, name_of, unread_by_bug
from qlop.model.bugs import Origin, contained
from qlop.model.desired.manifest_files import SINGLE_READ, SourceTree, digest_of_tree
from qlop.ports import Clock
from qlop.sources.tree_process import hanging

DEADLINE_S = 120.0
"""The time limit of a read. Ten thousand services take about ten seconds."""

COMMAND_DEADLINE_S = 60.0
"""The time limit of a read for a command, while a person waits."""

TIMEOUT_S = 1.0
"""How long a cycle waits for a read. Then it continues with the last valid revision."""

RESTART_PAUSE_S = 5.0
"""The pause before a new process is started, if the last one ended by itself."""

MODULE = "qlop.cycle.controller.manifests.reader_worker"


@dataclass(slots=True, eq=False)
class _Worker:
    """The process that reads the manifests, with the numbers of requests and answers."""

    process: subprocess.Popen[bytes]
    channel: socket.socket
    writer: asyncio.StreamWriter
    listening: asyncio.Task[None] | None = None
    requests: int = 0
    answered: int = 0
    deadline: asyncio.TimerHandle | None = None
    """When the current read will be cancelled."""
    awaited_copies: list[ReaderCopy] = field(default_factory=list)
    """The requests for a copy that have no answer yet, the oldest first."""

    @property
    def is_reading(self) -> bool:
        """Return whether a request has no answer yet."""
        return self.requests > self.answered

    def request_copy(self) -> ReaderCopy | None:
        """Ask the process for a copy of itself. Return None if it takes no more requests."""
        ours, theirs = socket.socketpair()
        with theirs:
            try:
                socket.send_fds(self.channel, [COPY], [theirs.fileno()])
            except OSError:
                ours.close()
                return None
        copy = ReaderCopy(ours)
        self.awaited_copies.append(copy)
        return copy


async def read_once(source: Source) -> ActiveManifests:
    """Return the manifests of a source, for a command."""
    with contextlib.closing(ManifestProcess(source, deadline_s=COMMAND_DEADLINE_S)) as manifests:
        return await manifests.refresh()


class ManifestProcess:
    """The manifests, read by a separate process.

    The last valid revision always stays active, and ``refresh`` returns in time. ``on_result``
    is called when another revision becomes active and nobody waits for it, ``on_end`` when the
    process has ended and ``refresh`` would start a new one.
    """

    def __init__(
        self, source: Source, clock: Clock | None = None, *, deadline_s: float = DEADLINE_S
    ) -> None:
        """Prepare. The first read starts the process. For ``clock`` see ``LastGoodManifests``."""
        self.on_end: Callable[[], None] = lambda: None
        self.on_result: Callable[[], None] = lambda: None
        self._source = source
        self._deadline_s = deadline_s
        self._worker: _Worker | None = None
        self._killed: subprocess.Popen[bytes] | None = None
        """A killed process that has not ended yet, because it waits for a network mount."""
        self._state = ReceivedState()
        self._kept = LastGoodManifests(clock)
        self._digest = b""
        """The digest of the active files, empty if the last read failed."""
        self._arrived = asyncio.Event()
        self._waiting = 0
        self._restart: asyncio.TimerHandle | None = None
        self._closed = False
        self._previewing: ReaderCopy | ManifestProcess | None = None
        """The process that checks the files of a ``preview`` at the moment."""

    def in_force(self) -> ActiveManifests:
        """Return the active manifests without reading anything."""
        return self._kept.in_force

    @property
    def pid(self) -> int | None:
        """Return the id of the reading process, None if there is none."""
        return self._worker.process.pid if self._worker is not None else None

    async def refresh(self) -> ActiveManifests:
        """Read the manifests again, and return the active ones.

        If the last read has not ended yet, this returns at once.
        """
        worker = self._worker or await self._start()
        if worker is not None and self._closed:  # While it was started.
            self._end(worker)
        if worker is None or self._closed:
            return self._kept.in_force
        is_first = self._kept.in_force.desired is None
        is_late = worker.is_reading and not is_first
        worker.requests += 1
        worker.writer.write(READ)
        if worker.deadline is None:
            self._set_deadline(worker)
        if not is_late:
            await self._wait(worker, self._deadline_s if is_first else TIMEOUT_S)
        return self._kept.in_force

    async def await_read(self) -> None:
        """Read the manifests again, and wait for the result. Only a cycle starts the process."""
        if (worker := self._worker) is not None:
            await self.refresh()
            await self._wait(worker, self._deadline_s)

    async def _wait(self, worker: _Worker, timeout_s: float) -> None:
        """Wait until all requests so far are answered, or until the process has ended."""
        number = worker.requests
        self._waiting += 1
        try:
            async with progress.within(timeout_s):
                while worker is self._worker and worker.answered < number:
                    await self._arrived.wait()
        except TimeoutError:
            pass
        finally:
            self._waiting -= 1

    async def preview(self, tree: SourceTree) -> ActiveManifests:
        """Return the desired state for the files in ``tree``.

        If they differ from the active files, another process checks them, with its own limits for
        memory and time. Only one call may run at a time.
        """
        if self._digest and not tree.findings and digest_of_tree(tree) == self._digest:
            return replace(self._kept.in_force, reads=SINGLE_READ, commit=tree.commit)
        try:
            async with asyncio.timeout(COMMAND_DEADLINE_S):
                checked = await self._check_in_copy(tree)
                if checked is None:
                    checked = await self._check_in_new_process(tree)
        except TimeoutError:
            too_slow = hanging(tree.root, COMMAND_DEADLINE_S)
            checked = ActiveManifests(desired=None, findings=(too_slow,), is_current=False)
        finally:
            self._previewing = None
        active = self._kept.in_force.desired
        if not checked.is_current or checked.desired == active:
            checked = replace(checked, desired=active)
        return replace(checked, commit=tree.commit)

    async def _check_in_copy(self, tree: SourceTree) -> ActiveManifests | None:
        """Return the manifests in ``tree``, None if no copy of the reader could check them."""
        worker = self._worker
        # Before its first answer, the reader has checked nothing that a copy could use.
        if worker is None or not worker.answered:
            return None
        copy = worker.request_copy()
        if copy is None:
            return None
        self._previewing = copy
        with contextlib.closing(copy):
            return await copy.check(tree)

    async def _check_in_new_process(self, tree: SourceTree) -> ActiveManifests:
        if self._closed:
            return ActiveManifests(desired=None, findings=(), is_current=False)
        with contextlib.closing(ManifestProcess(tree)) as process:
            self._previewing = process
            return await process.refresh()

    def close(self) -> None:
        """End the process. All callers that wait for a read return."""
        self._closed = True
        if self._previewing is not None:
            self._previewing.close()
        if self._restart is not None:
            self._restart.cancel()
        if self._worker is not None:
            self._end(self._worker)
        if self._killed is not None:  # Only a process that waits for a network mount takes longer.
            workers.end(self._killed, 2)
        self._wake()

    async def _start(self) -> _Worker | None:
        if self._closed or (self._killed is not None and self._killed.poll() is None):
            return None
        self._killed = None
        process, ours = workers.spawn(MODULE)
        reader, writer = await asyncio.open_connection(sock=ours)
        writer.write(workers.packed(self._source))
        worker = self._worker = _Worker(process, ours, writer)
        # The new process sends all services again, not only changes.
        self._state = ReceivedState()
        worker.listening = asyncio.create_task(self._listen(worker, reader), name="manifests")
        return worker

    async def _listen(self, worker: _Worker, reader: asyncio.StreamReader) -> None:
        with contained(NEW_MANIFESTS), contextlib.suppress(asyncio.IncompleteReadError, OSError):
            while True:
                self._receive(worker, await workers.received(reader))
        self._handle_end(worker)

    def _receive(self, worker: _Worker, message: Message) -> None:
        match message:
            case Origin():
                self._handle_end(worker, message)
            case Copied():
                copy = worker.awaited_copies.pop(0)
                copy.note_start(message.pid, self._state.copy())
            case SomeServices():
                self._state.take_services(message)
            case ReadResult():
                worker.answered += message.requests
                before = self._kept.in_force
                self._digest = message.digest
                self._set_deadline(worker)
                self._kept.take(
                    self._state.take_result(message),
                    message.findings,
                    busy=message.busy,
                    is_changed=message.is_changed,
                    commit=message.commit,
                )
                now = self._kept.in_force
                is_changed = (
                    before.desired is not now.desired
                    or before.findings != now.findings
                    or before.commit != now.commit
                    or before.refused_commit != now.refused_commit
                )
                if message.requests or is_changed:
                    self._wake()

    def _set_deadline(self, worker: _Worker) -> None:
        """Set the time limit for the next result, if there is a request."""
        if worker.deadline is not None:
            worker.deadline.cancel()
            worker.deadline = None
        if worker.is_reading:
            loop = asyncio.get_running_loop()
            worker.deadline = loop.call_later(self._deadline_s, self._expire, worker)

    def _expire(self, worker: _Worker) -> None:
        """End a process whose read takes too long."""
        self._digest = b""
        found = hanging(name_of(self._source), self._deadline_s)
        if self._kept.in_force.desired is not None:
            found = replace(found, hint=f"{found.hint} The last valid revision stays in force.")
        self._kept.take(None, (found,), busy="", is_changed=False)
        self._end(worker)

    def _handle_end(self, worker: _Worker, bug: Origin | None = None) -> None:
        """Prepare a restart of a process that a bug has ended, or else probably a lack of memory."""
        if worker is not self._worker:
            return
        if worker.is_reading or bug is not None:
            root = name_of(self._source)
            found = crashed(root) if bug is None else unread_by_bug(root, bug)
            self._digest = b""
            self._kept.take(None, (found,), busy="", is_changed=True, bug=bug)
        self._end(worker)
        loop = asyncio.get_running_loop()
        self._restart = loop.call_later(RESTART_PAUSE_S, self.on_end)

    def _end(self, worker: _Worker) -> None:
        self._worker = None
        worker.writer.close()
        for copy in worker.awaited_copies:
            copy.close()
        if worker.deadline is not None:
            worker.deadline.cancel()
        if worker.listening is not None:
            worker.listening.cancel()
        workers.end(worker.process, 0.2)
        if worker.process.returncode is None:
            self._killed = worker.process
        self._wake()

    def _wake(self) -> None:
        """Wake up callers that wait for a read. If there are none, request a cycle."""
        arrived, self._arrived = self._arrived, asyncio.Event()
        arrived.set()
        if not self._waiting and not self._closed:
            self.on_result()
