"""Run the daemon as it is installed: as a process of its own, by its settings."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from bench import worlds
from bench.serve import STARTUP_S, Served
from qlop.cli.client import daemon_client

TIMEOUT_S = 300.0


@dataclass(frozen=True, slots=True, kw_only=True)
class Running:
    """A daemon that runs: its log, and the environment in which commands reach it."""

    log: Path
    pid: int
    environment: Mapping[str, str]


@contextmanager
def running(
    served: Served, guests: int, settings: Mapping[str, str] | None = None
) -> Iterator[Running]:
    """Run the daemon on the cluster ``served``, which matches ``worlds.desired(guests)``.

    ``settings`` are more variables for it.
    """
    if settings is None:
        write_manifests(served.directory / "desired-state", guests)
    environment = {**environment_for(served), **(settings or {})}
    log = served.directory / "daemon.log"
    with log.open("wb") as stream:
        command = [sys.executable, "-m", "qlop", "run"]
        process = subprocess.Popen(command, env=environment, stdout=stream, stderr=stream)  # noqa: S603
        try:
            await_event(log, 0, "revision-loaded")
            time.sleep(1.0)
            yield Running(log=log, pid=process.pid, environment=environment)
        finally:
            process.terminate()
            process.wait()


def environment_for(served: Served) -> dict[str, str]:
    """Return the environment in which qlop uses ``served``, and no files outside its directory."""
    api = served.api()
    settings = served.directory / "qlop.yaml"
    settings.touch()
    return {
        **os.environ,
        "QLOP_CONFIG": str(settings),
        "QLOP_API_ENDPOINTS": served.url,
        "QLOP_API_TOKEN_ID": api.token_id,
        "QLOP_API_TOKEN_SECRET": api.token_secret.get_secret_value(),
        "QLOP_API_CA_FILE": str(served.ca_file),
        "QLOP_DESIRED_STATE": str(served.directory / "desired-state"),
        "QLOP_JOURNAL": str(served.directory / "journal.sqlite3"),
        "QLOP_WEB_LISTEN": "127.0.0.1:0",
        "QLOP_LOG_FORMAT": "json",
        "XDG_CACHE_HOME": str(served.directory / "cache"),
    }


def await_ready(served: Served, guests: int) -> None:
    """Wait until the daemon has found all guests as their manifests describe them."""
    deadline = time.monotonic() + STARTUP_S
    while time.monotonic() < deadline:
        match daemon_client.ask(served.directory / "qlop.sock", "status"):
            case daemon_client.DaemonReply(document={"ready": int() as ready}) if ready == guests:
                return
        time.sleep(0.5)
    raise RuntimeError("the daemon did not see its guests as wanted")


def write_manifests(root: Path, guests: int) -> None:
    """Write the manifests for ``worlds.desired(guests)``."""
    for file in worlds.manifests(guests).files:
        path = root / file.path
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(file.content)


def await_event(log: Path, offset: int, event: str) -> float:
    """Return when the first such event after ``offset`` happened, by the daemon's clock."""
    deadline = time.monotonic() + TIMEOUT_S
    while time.monotonic() < deadline:
        with log.open("rb") as stream:
            stream.seek(offset)
            for line in stream.read().splitlines():
                if line.startswith(b"{") and f'"{event}"'.encode() in line:
                    return datetime.fromisoformat(json.loads(line)["at"]).timestamp()
        time.sleep(0.02)
    raise RuntimeError(f"no {event!r}; the log ends: {log.read_text()[-2000:]}")
