"""qlop unpacks a file as the program of its format does."""

import io
import random
import subprocess

import pytest

from qlop.features.images.run.decompress import decompressed
from tests.features.images.run.test_over_sockets import COMPRESS

DATA = random.Random(1).randbytes(140_000) + bytes(200_000)
PROGRAMS = {"gz": "gzip", "bz2": "bzip2", "xz": "xz", "zst": "zstd"}


def unpacked(content, compression):
    try:
        return b"".join(decompressed(io.BytesIO(content), compression, 50_000))
    except Exception:  # noqa: BLE001 - each format has errors of its own
        return None


@pytest.mark.slow(reason="runs programs that only the gate installs")
@pytest.mark.parametrize("compression", PROGRAMS)
def test_streams_padding_and_damage_are_read_like_the_real_program(compression):
    one, small = COMPRESS[compression](DATA), COMPRESS[compression](b"more" * 50)
    files = {
        "plain": one,
        "two streams": one + small,
        "empty stream": COMPRESS[compression](b"") + small,
        "signature": one + b"# signed by the publisher\n",
        "padding": small + bytes(512),
        "padding between": small + bytes(8) + small,
        "odd padding": small + bytes(3),
        "cut": one[:-9],
        "second cut": small + small[:-5],
        "second damaged": small + small[:5] + b"\xff" * 8 + small[13:],
        "empty": b"",
    }
    for name, content in files.items():
        command = [PROGRAMS[compression], "-dc"]
        real = subprocess.run(command, input=content, capture_output=True, check=False)
        is_read = real.returncode == 0 or (compression, real.returncode) == ("gz", 2)  # A warning.

        assert unpacked(content, compression) == (real.stdout if is_read else None), name
