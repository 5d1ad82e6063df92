"""Files of dumps are closed, also if the work ends while they are being opened."""

import asyncio
import gc
import os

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
