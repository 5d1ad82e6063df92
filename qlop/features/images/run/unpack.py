"""Fetch a compressed file, check it, and unpack it while it is uploaded.

Only the compressed file is stored, and without a name: the system frees it when qlop ends.
"""

import asyncio
import bz2
import gzip
import hashlib
import importlib
import io
import lzma
import shutil
import sys
import tempfile
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO

from qlop.features.images.run.progress import Meter
from qlop.features.images.run.xz_size import xz_size
from qlop.ports import ErrorKind, Mirrors, PortError, Upload

PART_BYTES = 1024**2
RESERVE_BYTES = 256 * 1024**2
"""So much space stays free for the journal, which is in the same folder."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Unpacker:
    """Keeps downloads in ``folder``. ``in_thread`` runs work that would block the event loop."""

    mirrors: Mirrors
    folder: Path
    in_thread: Callable[[Callable[[], int]], Awaitable[int]] = asyncio.to_thread

    @asynccontextmanager
    async def unpacked(
        self, url: str, checksum: str, compression: str, meter: Meter
    ) -> AsyncIterator[Upload]:
        """Yield the content of a file that has this checksum. Threads end with the block."""
        with self._storing():
            file = tempfile.TemporaryFile(dir=self.folder, buffering=0)  # noqa: SIM115
        with file:
            await self._fetch(url, checksum, file, meter)
            meter.begin("unpacking", None)
            size = await self.in_thread(partial(_size, file, compression, meter))
            yield Upload(size=size, parts=partial(_checked, file, compression, size, meter))

    async def _fetch(self, url: str, checksum: str, file: IO[bytes], meter: Meter) -> None:
        algorithm, _, expected = checksum.partition(":")
        digest = hashlib.new(algorithm)

        def store(part: bytes, left: int) -> int:
            with self._storing():
                if shutil.disk_usage(self.folder).free < left + RESERVE_BYTES:
                    raise OSError(0, f"{(left + RESERVE_BYTES) >> 20} MiB must be free")
                digest.update(part)
                rest = memoryview(part)
                while rest:
                    rest = rest[file.write(rest) :]
            return len(part)

        async with self.mirrors.open(url, is_verified=True) as download:
            meter.begin("downloading", download.size)
            while part := await download.read():
                left = max(len(part), (download.size or 0) - meter.done)
                meter.done += await self.in_thread(partial(store, part, left))
        if digest.hexdigest() != expected:
            message = f"checksum mismatch: got '{digest.hexdigest()}' != expect '{expected}'"
            raise PortError(ErrorKind.INVALID, message)

    @contextmanager
    def _storing(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            message = f"qlop can't keep the download in {self.folder}: {error.strerror}"
            raise PortError(ErrorKind.TRANSIENT, message) from None


@contextmanager
def _unpacking() -> Iterator[None]:
    try:
        yield
    except Exception as error:  # noqa: BLE001 - each format has errors of its own
        raise PortError(ErrorKind.INVALID, f"the file can't be unpacked: {error}") from None


def _size(file: IO[bytes], compression: str, meter: Meter) -> int:
    """Return the unpacked size. PVE needs it first, and only xz has it reliably."""
    if compression == "xz":
        with _unpacking():
            return xz_size(file)
    for part in _parts(file, compression):
        meter.done += len(part)
    return meter.done


def _checked(file: IO[bytes], compression: str, size: int, meter: Meter) -> Iterator[bytes]:
    meter.begin("uploading", size)
    for part in _parts(file, compression):
        meter.done += len(part)
        if meter.done > size:
            break
        yield part
    if meter.done != size:
        raise PortError(ErrorKind.INVALID, "the file can't be unpacked: its index is wrong")


def _parts(file: IO[bytes], compression: str) -> Iterator[bytes]:
    """Yield the content. Another thread unpacks the next part meanwhile."""
    with _unpacking(), ThreadPoolExecutor(1, thread_name_prefix="unpack") as thread:
        file.seek(0)
        reader = _reader(file, compression)
        ahead = thread.submit(reader.read, PART_BYTES)
        while part := ahead.result():
            if file.closed:
                raise ValueError("qlop is stopping")
            ahead = thread.submit(reader.read, PART_BYTES)
            yield part


def _reader(file: IO[bytes], compression: str) -> io.BufferedIOBase:
    if compression == "zst":
        zstd = "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd"
        reader: io.BufferedIOBase = importlib.import_module(zstd).ZstdFile(file)
        return reader
    if compression == "gz":
        return gzip.GzipFile(fileobj=file, mode="rb")
    return lzma.LZMAFile(file) if compression == "xz" else bz2.BZ2File(file)
