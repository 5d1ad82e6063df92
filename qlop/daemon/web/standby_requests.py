"""Receive the records of the active daemon on the port of the standby."""

import asyncio
from collections.abc import Callable

from aiohttp import web

from qlop.adapters.system.paths import STANDBY_ROUTE

BODY_S = 3.0
"""The sender does not wait longer."""


def add_route(application: web.Application, answer: Callable[[bytes], bytes | None]) -> None:
    """Pass each request to ``answer``, which returns None if the sender lacks the secret."""
    reading = asyncio.Semaphore(2)  # Anybody can send a large body.

    async def receive(request: web.Request) -> web.Response:
        try:
            async with asyncio.timeout(BODY_S), reading:
                body = answer(await request.read())
        except TimeoutError, ConnectionError:
            raise web.HTTPRequestTimeout from None
        if body is None:
            raise web.HTTPForbidden
        return web.Response(body=body)

    application.router.add_post(STANDBY_ROUTE, receive)
