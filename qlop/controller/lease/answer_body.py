"""Read the body of an HTTP answer, up to a limit."""

import asyncio

import aiohttp


async def body_of(answer: aiohttp.ClientResponse, bytes_max: int) -> bytes:
    """Return the body, or its first ``bytes_max`` bytes."""
    try:
        return await answer.content.readexactly(bytes_max)
    except asyncio.IncompleteReadError as end:
        return end.partial
