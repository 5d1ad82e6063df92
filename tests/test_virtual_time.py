"""Test the order of events in virtual time."""

import asyncio
import random
import threading


async def test_simultaneous_timers_run_in_order_of_creation() -> None:
    loop, order = asyncio.get_running_loop(), list[int]()
    draw = random.Random(1)
    for other in range(50):
        loop.call_at(draw.random() * 20, int, other)  # These timers change the order of the heap.
    for number in range(50):
        # The sum differs from 10.0 in its last digits.
        loop.call_at(sum([0.1] * 10) + 9 if number % 2 else 10.0, order.append, number)

    await asyncio.sleep(10)

    assert order == [*range(50)]


async def test_timers_run_after_years() -> None:
    await asyncio.sleep(1000 * 86400)
    await asyncio.sleep(0.001)

    assert asyncio.get_running_loop().time() == 1000 * 86400 + 0.001


async def test_loop_waits_for_its_threads_in_real_time() -> None:
    loop = asyncio.get_running_loop()
    work = loop.run_in_executor(None, threading.Event().wait, 0.01)

    await loop.shutdown_default_executor(300)

    assert work.done()
    assert loop.time() == 0
