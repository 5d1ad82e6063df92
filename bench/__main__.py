"""Run the benchmarks: ``scripts/bench`` prints a table, then JSON."""

import json
import logging
import subprocess
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import structlog
from rich.console import Console
from rich.table import Table

from bench import (
    adoption,
    api,
    dispatch,
    doctor,
    dumps,
    git,
    health,
    idle,
    makespan,
    manifests,
    page,
    placement,
    plan,
    serve,
)
from pvesim import cluster_spec

SIZES = (30, 300, 3000, 10000)
WIDTH = 160
"""Columns of a table, on a terminal or in a file: no figure is cut."""


PARTS: Mapping[str, Callable[[], Any]] = {
    "api": api.measure,
    "dispatch": dispatch.measure,
    "makespan": makespan.measure,
    "plan": plan.measure,
    "manifests": manifests.measure,
    "adoption": adoption.measure,
    "doctor": doctor.measure,
    "dumps": dumps.measure,
    "health": health.measure,
    "page": page.measure,
    "git": git.measure,
    "placement": placement.measure,
}


def main() -> None:
    """Run all, or the one part that the arguments name."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.ERROR))
    match sys.argv[1:]:
        case ["serve", guests, directory]:
            serve.serve(int(guests), Path(directory))
        case ["fleet", nodes, guests, directory]:
            serve.serve_spec(cluster_spec.fleet(int(nodes), int(guests)), Path(directory))
        case ["idle", guests]:
            _tell(idle.measure(int(guests)))
        case [name] if name in PARTS:
            _tell(PARTS[name]())
        case []:
            _all()
        case _:
            raise SystemExit(f"usage: scripts/bench [idle GUESTS | {' | '.join(PARTS)}]")


def _all() -> None:
    """Run each part in a process of its own: memory and caches of one are not another's."""
    results: dict[str, Any] = {
        "api": _part("api"),
        "idle": [_part("idle", str(size)) for size in SIZES],
        "dispatch": _part("dispatch"),
        "makespan": _part("makespan"),
        "plan": _part("plan"),
        "manifests": _part("manifests"),
        "adoption": _part("adoption"),
        "doctor": _part("doctor"),
        "dumps": _part("dumps"),
        "health": _part("health"),
        "page": _part("page"),
        "git": _part("git"),
        "placement": _part("placement"),
    }
    console = Console(width=WIDTH)
    console.print(_table("the simulated API over HTTPS", results["api"]))
    console.print(_rows("an idle cycle, against the same reads done bare", results["idle"]))
    console.print(_table("save of a manifest to first mutation sent", results["dispatch"]))
    console.print(_table("creating guests, in simulated time", results["makespan"]))
    console.print(_table("qlop plan beside a daemon, and by itself", results["plan"]))
    title = "memory of the largest manifests that are accepted"
    console.print(_rows(title, results["manifests"]))
    console.print(_table("adopting guests: `qlop adopt --all`", results["adoption"]))
    console.print(_table("`qlop doctor`, against one read of the cluster", results["doctor"]))
    console.print(_table("dumping a database, against the bare pipe", results["dumps"]))
    title = "health checks of 3,000 guests every 10 s, and restarts of hung services"
    console.print(_table(title, results["health"]))
    console.print(_table("the page in Chromium", results["page"]))
    console.print(_table("git push to commit in force, with a webhook", results["git"]))
    console.print(
        _table("placement against OR-tools; 3,000 guests on 32 nodes", results["placement"])
    )
    console.print_json(data=results)


def _tell(figures: dict[str, Any] | list[dict[str, Any]]) -> None:
    sys.stdout.write(json.dumps(figures) + "\n")


def _part(*arguments: str) -> Any:
    command = [sys.executable, "-m", "bench", *arguments]
    done = subprocess.run(command, stdout=subprocess.PIPE, check=True)  # noqa: S603 - ours
    return json.loads(done.stdout.splitlines()[-1])


def _rows(title: str, rows: list[dict[str, Any]]) -> Table:
    table = Table(title=title)
    for name in rows[0]:
        table.add_column(name, justify="right")
    for row in rows:
        table.add_row(*(_shown(value) for value in row.values()))
    return table


def _table(title: str, row: dict[str, Any]) -> Table:
    table = Table(title=title)
    for name in row:
        table.add_column(name, justify="right")
    table.add_row(*(_shown(value) for value in row.values()))
    return table


def _shown(value: object) -> str:
    return f"{value:.4g}" if isinstance(value, float) else str(value)


if __name__ == "__main__":
    main()
