"""A git server in memory, with its outages, and a daemon that writes to it."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import timedelta
from functools import lru_cache

from qlop.cycle.planner import planner
from qlop.manifest.load import load
from qlop.model.desired.manifest_edit import Editor, ManifestEdit, WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.desired.state import Desired
from qlop.upkeep.background import in_background
from qlop.write_back.keep.keeper import Keeper, SlowWork
from qlop.write_back.keep.patch import patch_for
from tests.laws.edits.daemon import Daemon
from tests.manifest import trees
from tests.whole_daemon import WholeDaemon

WAIT_S = 180


@lru_cache(maxsize=64)
def desired_in(tree: SourceTree) -> Desired | None:
    return load(tree).desired


class Repository:
    """``state`` is up, down or protected. With ``cut``, it goes down after it has taken a push."""

    refusal: WriteError | None = None
    was_rewritten = False

    def __init__(self, files: dict[str, str], on_push: Callable[[ManifestEdit], None]) -> None:
        self.files, self.state, self._on_push = files, "up", on_push
        self.pushed: list[ManifestEdit] = []
        self.during_push: list[Callable[[], Awaitable[None]]] = []
        self._fetched = desired_in(trees.tree(**files))

    def fetched(self) -> Desired:
        if self.state != "down":
            self._fetched = desired_in(trees.tree(**self.files)) or self._fetched
        return self._fetched

    async def write(self, editor: Editor) -> str | None:
        while self.state != "down":
            head = {**self.files}
            if (edit := await editor(trees.tree(**head))) is None:
                return None
            if self.state == "protected":
                raise WriteError("The branch is protected.", is_refusal=True)
            while self.during_push:
                await self.during_push.pop()()
            if self.files == head:
                self._on_push(edit)
                self.files[edit.file.removesuffix(".yaml")] = edit.content.decode()
                self.pushed.append(edit)
                if self.state != "cut":
                    return str(len(self.pushed))
                self.state = "down"
        raise WriteError("The git server does not answer.", is_refusal=False)


def _awaited(function: Callable) -> Callable:
    async def call(*arguments):
        await asyncio.sleep(1)
        return function(*arguments)

    return call


class KeepingDaemon(Daemon):
    """A kill also ends its keeper."""

    repository: Repository
    keeper: Keeper

    async def _run(self, process: WholeDaemon) -> None:
        self.keeper = Keeper(
            writer=self.repository,
            wait=timedelta(seconds=WAIT_S),
            work=SlowWork(
                load=_awaited(desired_in), patch=_awaited(patch_for), plan=_awaited(planner.plan)
            ),
            last=lambda: process.cycle_runner.last,
            was_rewritten=lambda: self.repository.was_rewritten,
            on_written=lambda *_: None,
            on_attempt=process.triggers.request_read,
        )
        process.cycle_runner.input_builder.background.writing = self.keeper.writing
        async with in_background(self.keeper.run()):
            await process.run()

    def _note_cycle(self, result) -> None:
        super()._note_cycle(result)
        self.keeper.note_cycle()
