"""Run git in the background, and end it if it takes too long or writes too much."""

import asyncio
import contextlib
import os
import signal
import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import Final

from qlop.adapters.system import progress
from qlop.sources.git_command import GitError, not_started, reason_in

STOP_S: Final = 2.0
"""How long to wait for a killed process. It can take longer only if its disk does not answer."""
WATCH_S: Final = 0.5
"""How often ``is_too_large`` is asked."""
TOO_LARGE: Final = "git-too-large"


async def run(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    *,
    deadline_s: float,
    lock: int,
    is_too_large: Callable[[], bool] = lambda: False,
    sent: bytes | None = None,
    connections: Sequence[int] = (),
    returns_errors: bool = False,
) -> str:
    """Return the output of git, or its messages. End git and all its children if this takes too long.

    Git keeps the file descriptor ``lock`` open. So the lock is held until git has really ended,
    even if this process is killed before.

    Raises:
        GitError: if git fails, takes too long, or writes too much.
    """
    try:
        process = await asyncio.create_subprocess_exec(
            "git",
            *arguments,
            env=environment,
            stdin=subprocess.DEVNULL if sent is None else subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            start_new_session=True,
            pass_fds=(lock, *connections),
        )
    except OSError as error:
        raise not_started(error) from error
    reading = asyncio.ensure_future(process.communicate(sent))
    try:
        async with progress.within(deadline_s):
            while not reading.done():
                await asyncio.wait([reading], timeout=WATCH_S)
                if is_too_large():
                    hint = "Remove large files from its history, then push with --force"
                    raise GitError("The repository is too large.", hint, code=TOO_LARGE)
        output, errors = reading.result()
    except TimeoutError:
        raise GitError(f"Git has not finished within {deadline_s:.0f} s.") from None
    finally:
        await _end(process, reading)
    if process.returncode != 0:
        raise GitError(
            reason_in(errors, process.returncode), output=errors.decode("utf-8", "replace")
        )
    return (errors if returns_errors else output).decode("utf-8", "replace")


async def _end(
    process: asyncio.subprocess.Process, reading: asyncio.Future[tuple[bytes, bytes]]
) -> None:
    """Kill the process with its children, if it still runs."""
    if process.returncode is None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        await asyncio.wait([reading], timeout=STOP_S)
    reading.cancel()
