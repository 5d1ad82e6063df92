"""Provide the programs ``python`` and ``qlop`` for the current test."""

import contextlib
import os
import shlex
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from qlop.adapters.system import workers
from tests.warm_start import client

READER = "qlop.cycle.controller.manifests.reader_worker"
_EDITOR = "qlop.write_back.keep.worker"
_WORKERS = ("qlop.features.dumps.run.worker", "qlop.reporting.notify.worker")
IMPORTS = {
    "qlop": (
        "qlop.cli.start",
        "qlop.daemon.main",
        "qlop.adapters.pve.http.session",
        "qlop.daemon.wiring.for_commands",
        "tests.warm_start.commands",
        "tests.warm_start.schemas",
    ),
    READER: (READER, "anyio._backends._asyncio", "tests.warm_start.schemas"),
    _EDITOR: (_EDITOR, "tests.warm_start.schemas"),
    **{name: (name,) for name in _WORKERS},
}
"""For each argument of ``python -m``: the module with its ``main``, then others to import."""

_PYTHON = "WARM_START_PYTHON"


def python() -> str:
    """Return the program that runs modules of qlop. The program ``qlop`` is beside it."""
    return os.environ.get(_PYTHON, sys.executable)


@contextlib.contextmanager
def serving(imports: Mapping[str, Sequence[str]], **variables: str) -> Iterator[Path]:
    """Run a server for each module, and yield the ``python`` that uses them."""
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as servers:
        start = shlex.join([sys.executable, "-IS", client.__file__, directory])
        for name, command in {"python": start, "qlop": f"{start} -m qlop"}.items():
            Path(directory, name).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
            Path(directory, name).chmod(0o755)
        for module, names in imports.items():
            servers.enter_context(_server(directory, module, names, variables))
        yield Path(directory, "python")


def _server(
    directory: str, module: str, names: Sequence[str], variables: Mapping[str, str]
) -> subprocess.Popen[bytes]:
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener:
        listener.bind(client.address(directory, module))
        listener.listen()
        arguments = [directory, str(listener.fileno()), *names]
        return subprocess.Popen(
            [sys.executable, "-m", "tests.warm_start.server", *arguments],
            cwd=Path(__file__).parents[2],
            env={**os.environ, **variables},
            stdin=subprocess.PIPE,
            pass_fds=[listener.fileno()],
            start_new_session=True,
        )


@pytest.fixture(scope="session")
def warm_python() -> Iterator[Path]:
    command = workers.command
    with serving(IMPORTS) as program, pytest.MonkeyPatch.context() as patch:
        patch.setattr(workers, "command", lambda *words: [python(), *command(*words)[1:]])
        yield program


@pytest.fixture(scope="module", autouse=True)
def _start_warm_in_file(request: pytest.FixtureRequest) -> Iterator[None]:
    """The fixtures of a file run before those of a test, and may start a daemon."""
    with pytest.MonkeyPatch.context() as patch:
        _choose_python(request, patch)
        yield


@pytest.fixture(autouse=True)
def _start_warm(request: pytest.FixtureRequest) -> None:
    if request.node.get_closest_marker("real"):
        _choose_python(request, request.getfixturevalue("monkeypatch"))


def _choose_python(request: pytest.FixtureRequest, patch: pytest.MonkeyPatch) -> None:
    marker = request.node.get_closest_marker
    if marker("real") and not marker("cold_start") and not os.environ.get("QLOP_TEST_COLD_START"):
        patch.setenv(_PYTHON, str(request.getfixturevalue("warm_python")))
    else:
        patch.delenv(_PYTHON, raising=False)
