"""The paced clock skips the waiting of real processes, and stands still while they work."""

import asyncio
import os
import subprocess
import sys
import threading

import pytest

from tests.sandbox.pacer import Pacer

pytestmark = pytest.mark.real

PROGRAM = """
import asyncio, subprocess, sys, time

async def work():
    async with asyncio.timeout(600):
        await asyncio.to_thread(subprocess.run, [sys.executable, "-IS", "-c", "sum(range(10**7))"])
    await asyncio.sleep(3600)

began = time.time()
time.sleep(3600)
asyncio.run(work())
print((time.time() - began) // 3600)
"""


def test_hours_of_waiting_are_skipped_and_work_causes_no_timeout(tmp_path_factory):
    pacer = Pacer(tmp_path_factory.mktemp("clock"))
    pacer.tick_s = 60
    command, environment = [sys.executable, "-c", PROGRAM], os.environ | pacer.environment

    with (
        asyncio.Runner(loop_factory=lambda: pacer.loop) as runner,
        subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process,
    ):
        while process.poll() is None:
            runner.run(asyncio.sleep(1))

        assert process.stdout.read() == "2.0\n"


def test_thread_that_ends_while_the_pacer_begins_is_no_error(tmp_path_factory, monkeypatch):
    may_end, list_directory = threading.Event(), os.listdir
    thread = threading.Thread(target=may_end.wait)
    thread.start()

    def list_and_end_thread(path):
        names = list_directory(path)
        may_end.set()
        while str(thread.native_id) in list_directory(path):
            os.sched_yield()
        return names

    directory = tmp_path_factory.mktemp("clock")
    monkeypatch.setattr(os, "listdir", list_and_end_thread)
    pacer = Pacer(directory)

    with asyncio.Runner(loop_factory=lambda: pacer.loop) as runner:
        runner.run(asyncio.sleep(3))

    assert pacer.clock.monotonic() >= 3
