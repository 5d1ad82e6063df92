"""Changes of manifests are noticed quickly, also if the directory is removed or replaced."""

import asyncio
import shutil
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path

import pytest

from qlop.sources import watch
from tests.time_limits import TIMEOUT_S

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # waits for notifications of the kernel
    pytest.mark.timeout(180),
]
AGAIN_S = 1.0
"""After this time, a change that was too early to be noticed is repeated."""


class Changes:
    """The noticed changes."""

    def __init__(self) -> None:
        self.noticed: asyncio.Queue[None] = asyncio.Queue()

    async def wait(self, change: Callable[[], object] = tuple) -> None:
        """Wait until a change is noticed. Until then, make ``change`` again and again."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                await asyncio.wait_for(self.noticed.get(), AGAIN_S)
                break
            except TimeoutError:
                assert time.monotonic() < deadline, "no change was noticed"
                change()
        while not self.noticed.empty():
            self.noticed.get_nowait()

    async def make(self, change: Callable[[], object]) -> None:
        """Make a change that can be repeated, and wait until it is noticed."""
        change()
        await self.wait(change)

    async def is_quiet(self, seconds: float) -> bool:
        """Return whether no change is noticed for a while."""
        await asyncio.sleep(seconds)
        return self.noticed.empty()


def saving(file: Path) -> Callable[[], object]:
    """Return a function that writes new content to a file each time."""
    return lambda: file.write_text(f"{time.monotonic()}")


def watching(
    root: Path,
    test: Callable[[Changes], Awaitable[None]],
    first_change: Callable[[], object] = tuple,
) -> None:
    """Run a test while ``root`` is watched. Without timers, only ``first_change`` brings a notice."""

    exists = root.exists()

    async def run() -> None:
        changes = Changes()

        async def listen(notifications: AsyncIterator[None]) -> None:
            async for _ in notifications:
                changes.noticed.put_nowait(None)

        listener = asyncio.create_task(listen(watch.changes(root)))
        try:
            if exists:
                # The first notice comes without a change. A change here could be noticed later,
                # during the test.
                await changes.wait(first_change)
            else:
                await asyncio.sleep(0)  # Let it notice that the directory does not exist.
            await test(changes)
        finally:
            listener.cancel()
            await asyncio.gather(listener, return_exceptions=True)

    asyncio.run(run())


def test_saved_file_is_noticed_without_waiting_for_a_timer(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watch, "CHECK_EVERY_S", 3600)
    monkeypatch.setattr(watch, "DEBOUNCE_MS", 3_600_000)
    save = saving(tmp_path / "a.yaml")

    async def test(changes: Changes) -> None:
        for _ in range(5):
            await changes.make(save)

    watching(tmp_path, test, first_change=save)

    assert watch.QUIET_MS < 100, "the only wait that is left must be below a tenth of a second"


def test_files_of_git_and_editors_are_not_noticed(tmp_path: Path) -> None:
    (tmp_path / ".git").mkdir()

    async def test(changes: Changes) -> None:
        (tmp_path / ".git" / "index").write_text("x")
        (tmp_path / "a.yaml~").write_text("x")
        assert await changes.is_quiet(0.4)
        (tmp_path / "sub").mkdir()
        await changes.wait()

    watching(tmp_path, test)


def test_removed_directory_is_watched_when_it_exists_again(tmp_path: Path) -> None:
    root = tmp_path / "desired"
    root.mkdir()

    async def test(changes: Changes) -> None:
        shutil.rmtree(root)
        await changes.wait()
        await asyncio.sleep(1.2)
        root.mkdir()
        await changes.wait()
        await changes.make(saving(root / "a.yaml"))

    watching(root, test)


def test_replaced_directory_is_watched(tmp_path: Path) -> None:
    root = tmp_path / "desired"
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
    root.symlink_to(tmp_path / "one")

    async def test(changes: Changes) -> None:
        root.unlink()
        root.symlink_to(tmp_path / "two")
        await changes.wait()
        await changes.make(saving(tmp_path / "two" / "a.yaml"))

    watching(root, test)


def test_new_directory_is_noticed(tmp_path: Path) -> None:
    root = tmp_path / "desired"

    async def test(changes: Changes) -> None:
        root.mkdir()
        await changes.wait()

    watching(root, test)
