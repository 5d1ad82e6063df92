"""Begin the tests of each file on a Tuesday at 08:05 UTC, when no schedule of the examples is due.

The clock then runs on. It is the same in all Python processes of a test, also in new ones. Other
programs, such as Prometheus, Chromium and real guests, have the machine's clock. So their tests use
that clock, and derive each schedule from the current time. The marker ``machine_clock`` does this
for any test. Other ``real`` tests begin last Tuesday, because OpenSSL uses the machine's clock.
"""

import os
import time
from datetime import UTC, datetime, timedelta

import pytest

from tests.sandbox.startup.sandbox_patches import OFFSET

BEGIN = datetime(2026, 12, 29, 8, 5, tzinfo=UTC)
WITH_MANIFESTS = ("tests/e2e/", "tests/cli/", "tests/guides/", "tests/upgrades/", "tests/sandbox/")
"""The folders whose real tests run qlop with any manifests against the simulator."""

_WEEK_S = timedelta(weeks=1).total_seconds()
_offsets = pytest.StashKey[dict[bool, float]]()


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "machine_clock: compares times with another program")
    config.addinivalue_line("markers", "begins_at(time): sets the clock; ISO 8601, with a zone")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Set the clock. The tests of a file share it, because they may share a server."""
    is_real = item.get_closest_marker("real") is not None
    own = item.get_closest_marker("begins_at")
    has_others = is_real and not item.nodeid.startswith(WITH_MANIFESTS)
    if item.get_closest_marker("machine_clock") or (has_others and not own):
        os.environ[OFFSET] = "0"
        return
    begin = datetime.fromisoformat(own.args[0]) if own else BEGIN
    offset = begin.timestamp() - time.machine_time()
    if is_real:  # OpenSSL checks certificates with the machine's clock. So take the last week.
        offset = offset % _WEEK_S - _WEEK_S
    if not own:
        offsets = (item.getparent(pytest.Module) or item).stash.setdefault(_offsets, {})
        offset = offsets.setdefault(is_real, offset)
    os.environ[OFFSET] = repr(offset)


@pytest.hookimpl(trylast=True)
def pytest_runtest_teardown(item: pytest.Item, nextitem: pytest.Item | None) -> None:
    """Begin again if a worker returns to a file later."""
    module = item.getparent(pytest.Module)
    if module and (nextitem is None or nextitem.path != item.path):
        module.stash[_offsets] = {}
