"""Patch this process and each new Python with ``startup/sandbox_patches.py``."""

import os
from pathlib import Path

from tests.sandbox.startup import sandbox_patches

pytest_plugins = ("tests.sandbox.clock", "tests.sandbox.network")


def pytest_configure() -> None:
    sandbox_patches.install()
    path = [str(Path(__file__).with_name("startup")), *os.environ.get("PYTHONPATH", "").split(":")]
    os.environ["PYTHONPATH"] = ":".join(dict.fromkeys(filter(None, path)))
