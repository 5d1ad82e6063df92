"""Run commands of qlop in this process, against a simulated cluster."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pvesim.cluster import Cluster
from pvesim.cluster_spec import ClusterSpec
from pvesim.http.server import SimServer
from pvesim.serve import running
from qlop.cli import main, simulator
from tests.e2e.served import in_this_process


@contextmanager
def served_cluster(
    directory: Path, spec: ClusterSpec, monkeypatch: pytest.MonkeyPatch
) -> Iterator[SimServer]:
    """Serve a cluster, thirty times as fast as in reality, and set the environment for qlop.

    The manifests are in ``directory/desired``, the journal is ``directory/journal.sqlite3``.
    """
    home = running.private(directory / "home")
    (directory / "qlop.yaml").touch()
    for name in [name for name in os.environ if name.startswith("QLOP_")]:
        monkeypatch.delenv(name)
    server = SimServer(Cluster(spec, now=time.time()), speed=30, directory=home)
    with server.in_background():
        settings = {
            **simulator.environment(running.announce(server, home)),
            "QLOP_CONFIG": str(directory / "qlop.yaml"),
            "QLOP_DESIRED_STATE": str(directory / "desired"),
            "QLOP_JOURNAL": str(directory / "journal.sqlite3"),
            "QLOP_WEB_LISTEN": "127.0.0.1:1",
            "QLOP_INTERVAL": "1s",
        }
        for name, value in settings.items():
            monkeypatch.setenv(name, value)
        yield server


def qlop(capsys: pytest.CaptureFixture[str], *arguments: str) -> tuple[int, str, str]:
    """Return the exit code, the output and the errors of a command."""
    with in_this_process():
        code = main.outcome(arguments)
    output = capsys.readouterr()
    assert "Traceback" not in output.err
    return code, output.out, output.err
