"""Unpack all streams of a file as gunzip, bzip2, xz and zstd do.

Python's file classes differ from these programs after the first stream.
"""

import bz2
import importlib
import lzma
import sys
import zlib
from collections.abc import Iterator
from typing import IO, Any

_READ_BYTES = 128 * 1024
_NEXT_STREAM = {"gz": b"\x1f\x8b", "bz2": b"BZh"}
"""gunzip and bzip2 ignore other data after a stream, such as a signature. xz and zstd refuse it."""


def decompressed(file: IO[bytes], compression: str, part_bytes: int) -> Iterator[bytes]:
    """Yield the content in parts that are not empty. A damaged file raises its format's error."""
    file.seek(0)
    while True:
        stream, data = _decompressor(compression), file.read(_READ_BYTES)
        while not stream.eof:
            part = stream.decompress(data, part_bytes)
            data = stream.unconsumed_tail if compression == "gz" else b""
            if part:
                yield part
            elif not stream.eof and not (data := data or file.read(_READ_BYTES)):
                raise EOFError("it ends too early")
        file.seek(file.tell() - len(stream.unused_data))
        while (start := file.read(4)) == bytes(4) and compression == "xz":
            pass  # Padding may follow a stream.
        if not start or not start.startswith(_NEXT_STREAM.get(compression, b"")):
            return
        file.seek(file.tell() - len(start))


def _decompressor(compression: str) -> Any:
    if compression == "zst":
        zstd = "compression.zstd" if sys.version_info >= (3, 14) else "backports.zstd"
        return importlib.import_module(zstd).ZstdDecompressor()
    if compression == "gz":
        return zlib.decompressobj(16 + zlib.MAX_WBITS)
    return lzma.LZMADecompressor(lzma.FORMAT_XZ) if compression == "xz" else bz2.BZ2Decompressor()
