"""Spare the polls for what only a test can change, while the test waits.

The daemon looks for new orders and for its socket file every second or two. In an idle hour, that
is a fifth of its work. A test changes these files only between two waits.
"""

import asyncio
import contextlib
import types
from datetime import timedelta

import pytest

from qlop.cycle.controller.order_watch import OrderWatch
from qlop.daemon.web import listening

_AWAKE_S = 2.0
_DOZE_MAX_S = 30.0


class Doze:
    """Polls in ``loop`` keep their pace for a moment after each ``stir``, and are slow after it."""

    def __init__(self, loop: asyncio.AbstractEventLoop, patch: pytest.MonkeyPatch) -> None:
        self._loop = loop
        self._stirred = asyncio.Event()
        self._awake_until_s = 0.0
        watch = OrderWatch.watch

        def watch_dozing(orders, request_cycle, clock):
            async def sleep(span: timedelta) -> None:
                await self._doze()
                await clock.sleep(span)

            return watch(orders, request_cycle, types.SimpleNamespace(sleep=sleep))

        async def sleep_dozing(seconds: float) -> None:
            await self._doze()
            await asyncio.sleep(seconds)

        patch.setattr(OrderWatch, "watch", watch_dozing)
        own_asyncio = types.SimpleNamespace(**vars(asyncio) | {"sleep": sleep_dozing})
        patch.setattr(listening, "asyncio", own_asyncio)

    def stir(self) -> None:
        """Say that the test may have changed something. The loop must not run meanwhile."""
        self._awake_until_s = self._loop.time() + _AWAKE_S
        self._stirred.set()
        self._stirred.clear()

    async def _doze(self) -> None:
        is_own_loop = asyncio.get_running_loop() is self._loop
        if is_own_loop and self._loop.time() > self._awake_until_s:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._stirred.wait(), _DOZE_MAX_S)
