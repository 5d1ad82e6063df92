"""Limit the texts that a job for dumps reads as a whole. The data of tables is a stream."""

from collections.abc import AsyncIterator
from typing import Final

from qlop.features.dumps.run.failure import DumpError

TEXT_BYTES_MAX: Final = 64 * 1024**2
"""Enough for the description of 300,000 tables, or a script with 300,000 privileges."""


def check_size(size: int, what: str) -> None:
    """Raise ``DumpError`` if the text ``what`` is too long."""
    if size > TEXT_BYTES_MAX:
        raise DumpError(f"{what} is larger than {TEXT_BYTES_MAX >> 20} MiB, the limit of qlop.")


async def read_whole(parts: AsyncIterator[bytes], what: str) -> bytes:
    """Return all parts. Reading ends with ``DumpError`` as soon as they are too long."""
    text = bytearray()
    async for part in parts:
        text += part
        check_size(len(text), what)
    return bytes(text)
