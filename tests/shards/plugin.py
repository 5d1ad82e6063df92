"""Give pytest the option ``--shard SUITE/NAME``, and connect it to the process that runs shards."""

import ctypes
import faulthandler
import os
import signal
from collections import Counter
from pathlib import Path

import coverage
import pytest

from tests.shards import table
from tests.shards.run import FAILURES

_PR_SET_PDEATHSIG = 1
_COSTLY_TESTS = 10
_CLEAN_UP_S = 10
"""After this time, the shard of a killed run ends even if its fixtures hang."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shard", help="run one shard of tests/shards/table.py, such as gate/page")


def pytest_configure(config: pytest.Config) -> None:
    if shard := config.getoption("shard", None):
        config.pluginmanager.register(_Shard(config, shard))
    # A pytest that a test starts must not find this variable.
    if descriptor := os.environ.pop(FAILURES, None):
        config.pluginmanager.register(_InRun(int(descriptor)))


class _Shard:
    """Collects only the files of one shard."""

    def __init__(self, config: pytest.Config, shard: str) -> None:
        suite, _, name = shard.partition("/")
        if name not in table.SUITES.get(suite, ()):
            raise pytest.UsageError(f"tests/shards/table.py has no shard {shard}")
        config.option.tier = table.TIERS[suite]
        files = table.files_of(suite, name)
        self._wanted = {path for file in files for path in (file, *file.parents)}

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        return collection_path not in self._wanted or None

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item):
        """Measure no coverage in a real test. Its path through the code depends on timing."""
        measuring = coverage.Coverage.current()
        if measuring is None or not item.get_closest_marker("real"):
            return (yield)
        measuring.stop()
        try:
            return (yield)
        finally:
            measuring.start()


class _InRun:
    """Prints each failure at once and the costly tests at last. Ends when the run is killed."""

    def __init__(self, screen: int) -> None:
        os.set_inheritable(screen, False)
        self._screen = screen
        self._has_ended = False
        self._cpu_s: Counter[str] = Counter()

    def pytest_sessionstart(self, session: pytest.Session) -> None:
        def interrupt(*_: object) -> None:
            session.shouldstop = "the run has ended"  # A command of qlop catches the exception.
            self._has_ended = True
            faulthandler.dump_traceback_later(_CLEAN_UP_S, exit=True, file=2)
            raise KeyboardInterrupt

        signal.signal(signal.SIGUSR2, interrupt)
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, signal.SIGUSR2)

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        if report.failed and not self._has_ended:
            self._show(f"\nFAILED {report.nodeid}\n{report.longreprtext}\n")

    pytest_collectreport = pytest_runtest_logreport

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item):
        before_s = _cpu_s()
        try:
            return (yield)
        finally:
            self._cpu_s[item.nodeid] = _cpu_s() - before_s

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self._has_ended:
            return
        shard = session.config.getoption("shard") or "this shard"
        text = f"The most costly tests of {shard}, in CPU time:\n"
        for test, seconds in self._cpu_s.most_common(_COSTLY_TESTS):
            text += f"{seconds:7.1f} s  {test}\n"
        self._show(text)

    def _show(self, text: str) -> None:
        with os.fdopen(self._screen, "w", errors="replace", closefd=False) as screen:
            screen.write(text)


def _cpu_s() -> float:
    """Return the CPU time of this process and of its ended children."""
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system
