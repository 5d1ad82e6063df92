"""For users other than root, repeat each test with real guests in a user namespace."""

import os
import subprocess
import sys
from collections.abc import Generator

import pytest

from pvesim.real.host import AS_ROOT, NeedsRootError

_IN_FIXTURE = pytest.StashKey[bool]()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_setup(item: pytest.Item) -> Generator[None]:
    """Note that a fixture needs root."""
    try:
        yield
    except NeedsRootError:
        item.stash[_IN_FIXTURE] = True


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Use the result of the repeated test. A process with threads can't enter the namespace."""
    try:
        yield
    except (NeedsRootError, KeyError) as error:  # KeyError: the fixture is missing.
        if isinstance(error, KeyError) and _IN_FIXTURE not in item.stash:
            raise
        done = subprocess.run(
            [*AS_ROOT, sys.executable, "-m", "pytest", "-q", "-pno:cacheprovider", item.nodeid],
            cwd=item.config.rootpath,
            env={**os.environ, "LOGNAME": f"user-{os.getuid()}"},  # for the name of tmp_path
            capture_output=True,
            text=True,
            check=False,
        )
        if done.returncode != 0:
            pytest.fail(done.stdout + done.stderr, pytrace=False)
