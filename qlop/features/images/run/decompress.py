"""Unpack all streams of a file as gunzip, bzip2, xz and zstd do.

Python's file classes differ from these programs after the first stream.
"""

import bz2
import lzma
import os
import zlib
from collections.abc import Iterator
from compression import zstd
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
        return zstd.ZstdDecompressor()
    if compression == "gz":
        return zlib.decompressobj(16 + zlib.MAX_WBITS)
    return lzma.LZMADecompressor(lzma.FORMAT_XZ) if compression == "xz" else bz2.BZ2Decompressor()


# Read the unpacked size of an xz file from its indexes, without unpacking it.

_HEADER_BYTES = _FOOTER_BYTES = 12
_INDEX_BYTES_MAX = 16 * 1024**2


def xz_size(file: IO[bytes]) -> int:
    """Return the size of all streams. Each ends with an index of its blocks, and a footer.

    Raises:
        ValueError: if the file has another format.
    """
    end, size = file.seek(0, os.SEEK_END), 0
    while end:
        file.seek(max(0, end - _FOOTER_BYTES))
        footer = file.read(_FOOTER_BYTES)
        if footer.endswith(bytes(4)):  # Padding may follow a stream.
            end -= 4
            continue
        index_bytes = (int.from_bytes(footer[4:8], "little") + 1) * 4
        end -= _FOOTER_BYTES + index_bytes
        if not footer.endswith(b"YZ") or index_bytes > _INDEX_BYTES_MAX or end < 0:
            raise ValueError("it does not have the format xz")
        file.seek(end)
        numbers = _numbers(file.read(index_bytes)[1:])
        for _ in range(min(next(numbers, 0), index_bytes)):
            end -= (next(numbers, 0) + 3) // 4 * 4
            size += next(numbers, 0)
        end -= _HEADER_BYTES
    return size


def _numbers(data: bytes) -> Iterator[int]:
    number = shift = 0
    for byte in data:
        number, shift = number | (byte & 0x7F) << shift, min(shift + 7, 63)
        if byte < 0x80:
            yield number
            number = shift = 0
