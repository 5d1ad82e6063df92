"""Files of dumps are closed, also if the work ends while they are being opened."""

import asyncio
import gc
import os
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from qlop.features.dumps.run.directory import Directory


@pytest.mark.real  # threads
def test_file_is_closed_if_its_opening_is_cancelled(tmp_path):
    os.mkfifo(tmp_path / "slow")  # Its opening waits for a reader.

    async def write():
        async with Directory(tmp_path).create("slow"):
            pytest.fail("it was cancelled")

    async def cancelled():
        task = asyncio.create_task(write())
        await asyncio.sleep(0.05)
        task.cancel()
        await asyncio.sleep(0)
        reader = os.open(tmp_path / "slow", os.O_RDONLY | os.O_NONBLOCK)
        with pytest.raises(asyncio.CancelledError):
            await task
        return reader

    os.close(asyncio.run(cancelled()))
    gc.collect()  # An open file would warn, and warnings are errors.


@pytest.mark.real  # threads
def test_file_is_closed_if_the_cancellation_comes_while_all_threads_are_busy(tmp_path):
    (tmp_path / "dump").touch()
    free = threading.Event()

    async def read():
        async with Directory(tmp_path).open("dump"):
            asyncio.get_running_loop().run_in_executor(None, free.wait)

    async def cancelled():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        task = asyncio.create_task(read())
        await asyncio.sleep(0.2)
        task.cancel()
        await asyncio.sleep(0.01)
        free.set()
        with pytest.raises(asyncio.CancelledError):
            await task

    asyncio.run(cancelled())
    gc.collect()
