"""The process of the daemon ends when the daemon has stopped."""

import subprocess
import sys

import pytest

from tests.time_limits import TIMEOUT_S

pytestmark = [pytest.mark.real, pytest.mark.slow]  # a process is started

PROGRAM = """
import asyncio, time
from qlop.cli.commands.installation.run import run_and_exit

async def daemon():
    asyncio.get_running_loop().run_in_executor(None, time.sleep, 3600)
    await asyncio.sleep(0.1)
    print("stopped")

asyncio.run(run_and_exit(daemon()))
"""


def test_hanging_thread_does_not_keep_the_process_alive() -> None:
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM],
        capture_output=True,
        check=False,
        text=True,
        timeout=TIMEOUT_S,
    )

    assert (done.returncode, done.stdout, done.stderr) == (0, "stopped\n", "")
