"""Measure what it costs to adopt guests that exist, by the commands that people use.

The cluster is a process of its own, and has three workers a node as PVE does.
"""

import contextlib
import io
import os
import time
from collections import Counter
from collections.abc import Iterator
from dataclasses import asdict, dataclass
from typing import Any

from bench import serve
from qlop.cli import main
from qlop.ports import Json, PveCall
from qlop.pve.http.client import ProxmoxerApi

GUESTS = 300
NODES = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class Adoption:
    """What ``qlop adopt --all`` took. ``calls_per_guest`` includes every read of the command."""

    guests: int
    adopted: int
    seconds: float
    calls: int
    calls_per_guest: float


def measure() -> dict[str, Any]:
    """Return the figures."""
    with serve.fleet(NODES, GUESTS) as served, _settings(served):
        _run("import", "--all", "--out", str(served.directory / "desired-state"))
        with _counted() as routes:
            began = time.monotonic()
            said = _run("adopt", "--all")
            seconds = time.monotonic() - began
    finished = [line for line in said.splitlines() if line.startswith("adopted: ")]
    adopted = len(finished[0].split(", ")) if finished else 0
    calls = sum(routes.values())
    return asdict(
        Adoption(
            guests=GUESTS,
            adopted=adopted,
            seconds=round(seconds, 1),
            calls=calls,
            calls_per_guest=round(calls / GUESTS, 2),
        )
    )


def _run(*arguments: str) -> str:
    """Run a command of qlop in this process, and return its output."""
    said = io.StringIO()
    with contextlib.redirect_stderr(said), contextlib.redirect_stdout(io.StringIO()):
        main.outcome(arguments)
    return said.getvalue()


@contextlib.contextmanager
def _counted() -> Iterator[Counter[str]]:
    """Count the calls of the API by route while the block runs."""
    routes: Counter[str] = Counter()
    call_itself = ProxmoxerApi.call

    async def call(self: ProxmoxerApi, call: PveCall) -> Json:
        routes[f"{call.method.value} {call.route}"] += 1
        return await call_itself(self, call)

    ProxmoxerApi.call = call  # type: ignore[method-assign] # for the time of a measurement
    try:
        yield routes
    finally:
        ProxmoxerApi.call = call_itself  # type: ignore[method-assign]


@contextlib.contextmanager
def _settings(served: serve.Served) -> Iterator[None]:
    api = served.api()
    given = {
        "QLOP_CONFIG": str(served.directory / "qlop.yaml"),
        "QLOP_API_ENDPOINTS": served.url,
        "QLOP_API_TOKEN_ID": api.token_id,
        "QLOP_API_TOKEN_SECRET": api.token_secret.get_secret_value(),
        "QLOP_API_CA_FILE": str(served.ca_file),
        "QLOP_DESIRED_STATE": str(served.directory / "desired-state"),
        "QLOP_JOURNAL": str(served.directory / "journal.sqlite3"),
        "QLOP_WEB_LISTEN": "127.0.0.1:1",
    }
    (served.directory / "qlop.yaml").touch()
    before = dict(os.environ)
    os.environ.update(given)
    try:
        yield
    finally:
        os.environ.clear()
        os.environ.update(before)
