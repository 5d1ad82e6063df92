"""Read the unpacked size of an xz file from its indexes, without unpacking it."""

import os
from collections.abc import Iterator
from typing import IO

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
