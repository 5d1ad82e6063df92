"""Show where ``qlop plan`` without a daemon spends its CPU time."""

import json
import sys
from pathlib import Path
from statistics import median
from typing import Any

from bench import commands, serve
from bench.turns import Programs

PROBE = Path(__file__).with_name("plan_probe.py")


def measure(guests: int = 300, rounds: int = 5) -> list[dict[str, Any]]:
    """Return the share of each part. The last row is a part of the first three."""
    with serve.vms(guests) as served:
        programs = Programs(served)
        commands.import_jobs(programs, guests)[0].run()
        programs.qlop("adopt", "--all")
        programs.qlop("plan")  # This fills the cache.
        used = set(_probed(programs, "use")["used"])
        runs = [_parts(_probed(programs, "time"), used) for _ in range(rounds)]
    return [
        {"part": name, "number": number, "percent": median(run[name][1] for run in runs)}
        for name, (number, _) in runs[0].items()
    ]


def _probed(programs: Programs, mode: str) -> dict[str, Any]:
    file = programs.served.directory / "probe.json"
    programs.run(sys.executable, "-P", PROBE, mode, file)
    found: dict[str, Any] = json.loads(file.read_text())
    return found


def _parts(found: dict[str, Any], used: set[str]) -> dict[str, tuple[int, float]]:
    """Return the number of things in each part, and its percentage of the CPU time."""
    imports, classes = found["imports"], found["classes"]
    ours = [seconds for name, seconds in imports.items() if name.partition(".")[0] == "qlop"]
    unused = [seconds for name, seconds in imports.items() if name not in used]
    importing = sum(imports.values())
    parts = {
        "generating dataclasses": (len(classes), sum(classes)),
        "other work in qlop's modules": (len(ours), sum(ours) - sum(classes)),
        "modules of Python and libraries": (len(imports) - len(ours), importing - sum(ours)),
        "reading and planning": (1, found["cpu_s"] - importing),
        "modules in which no function is called": (len(unused), sum(unused)),
    }
    return {name: (count, 100 * took / found["cpu_s"]) for name, (count, took) in parts.items()}
