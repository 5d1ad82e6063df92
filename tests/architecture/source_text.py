"""Read the source of qlop, for tests that look for a missing step."""

import functools
from pathlib import Path

QLOP = Path(__file__).parents[2] / "qlop"


@functools.cache
def files(*patterns):
    """Return the text of the files that match, by their path below ``qlop/``."""
    found = {path for pattern in patterns for path in QLOP.glob(pattern)}
    assert found, f"no file matches {patterns}"
    return {path.relative_to(QLOP).as_posix(): path.read_text() for path in sorted(found)}


def text(*patterns):
    """Return the files that match as one text."""
    return "\n".join(files(*patterns).values())


def assert_only(found, known, step):
    """Fail with ``step`` for each name that is not ``known``, and for exceptions that are unused."""
    forgotten, unused = sorted({*found} - {*known}), sorted({*known} - {*found})
    assert not forgotten, f"{', '.join(forgotten)}: {step}"
    assert not unused, f"{', '.join(unused)}: remove it from the exceptions of this test"
