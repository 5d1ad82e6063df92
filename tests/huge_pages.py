"""Ask Linux to keep the objects of this process in huge pages.

A cycle touches objects all over the heap. On a virtual machine, the translation of their addresses
then takes about 7 % of the CPU time. If the kernel refuses, the tests are only slower.
"""

import ctypes
import mmap
from pathlib import Path

import pytest

_MADV_COLLAPSE = 25
_SIZE_MIN = 4 * 2**20
_madvise = ctypes.CDLL(None).madvise
_madvise.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int


@pytest.fixture(scope="module", autouse=True)
def _use_huge_pages() -> None:
    """Run before each file, because the heap grows."""
    for line in Path("/proc/self/maps").read_text().splitlines():
        span, rights, _, _, _, *name = line.split()
        begin, end = (int(address, 16) for address in span.split("-"))
        if rights == "rw-p" and name in ([], ["[heap]"]) and end - begin >= _SIZE_MIN:
            _madvise(begin, end - begin, mmap.MADV_HUGEPAGE)
            _madvise(begin, end - begin, _MADV_COLLAPSE)
