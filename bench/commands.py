"""Measure the commands that people wait for, against proxctl and the start of a bare Python.

The main comparison has a PVE with the real delay, the other one a PVE that answers at once.
The cluster has running VMs. qlop imports and adopts them, and proxctl compares them with its own
export. proxctl has no setting for a CA, so it does not verify the simulator's certificate.
"""

import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from bench import daemon, serve, turns
from bench.turns import Cost, Job, Programs
from pvesim.cluster_spec import DEFAULT_TOKEN

PEERS = Path(sys.prefix) / "peers"
"""``scripts/setup --peers`` installs proxctl and ProxLB here."""
CALL_S, WORKERS = 0.012, 3
"""A real PVE needs so long for a configuration, and answers so many calls at the same time."""
REAL, AT_ONCE = "real delay", "no delay"
PEER_RATIO_MAX = 0.5
_LINEAR = "linear: see adoption"
_IN_SYNC = "nothing to do"


def measure(guests: int = 300, rounds: int = 5) -> list[dict[str, Any]]:
    """Return a row for each kind of PVE and each command, with the highest ratio that is wanted."""
    return [
        {**row(pve, ours, other), "wanted": wanted}
        for pve in (REAL, AT_ONCE)
        for ours, other, wanted in _pairs(pve, guests, rounds)
    ]


def row(pve: str, ours: Cost, other: Cost) -> dict[str, Any]:
    """Return two costs as a row. A floor is the time that PVE's workers need for the calls."""
    call_s = CALL_S / WORKERS if pve == REAL else 0.0
    floors = {"floor_s": ours.calls * call_s, "its_floor_s": other.calls * call_s}
    return {"pve": pve, **turns.row(ours, other), **floors}


@contextmanager
def served_vms(pve: str, guests: int) -> Iterator[serve.Served]:
    """Serve running VMs, with the real delay or with none."""
    with serve.vms(guests) as served:
        if pve == REAL:
            served.share_workers(CALL_S, WORKERS)
        yield served


def _pairs(pve: str, guests: int, rounds: int) -> Iterator[tuple[Cost, Cost, float | str]]:
    is_real = pve == REAL
    with served_vms(pve, guests) as served:
        programs = Programs(served)
        ours, export = turns.in_turns(served, rounds, *import_jobs(programs, guests))
        yield ours, export, PEER_RATIO_MAX if is_real else 9.0
        adopt(programs)
        cold, warm, dry = turns.in_turns(
            served,
            rounds,
            plan(programs, "plan, empty cache", lambda: _remove(served.directory / "cache")),
            plan(programs, "plan"),
            dry_run(programs, guests),
        )
        yield warm, dry, PEER_RATIO_MAX if is_real else 4.2
        yield cold, dry, PEER_RATIO_MAX if is_real else _LINEAR
        with daemon.running(served, guests, {}):
            daemon.await_ready(served, guests)
            asked, dry = turns.in_turns(
                served, rounds, plan(programs, "plan beside a daemon"), dry_run(programs, guests)
            )
            yield asked, dry, PEER_RATIO_MAX
            if is_real:
                return  # The other commands make no call.
            python, status, version, help_, completion = turns.in_turns(
                served, rounds, *_quick_jobs(programs, guests)
            )
        yield from [(status, python, 5.0), (version, python, 5.0)]
        yield from [(help_, python, 15.0), (completion, python, 15.0)]


def import_jobs(programs: Programs, guests: int) -> tuple[Job, Job]:
    """Return the jobs in which qlop and proxctl write manifests for all VMs."""
    out = programs.served.directory / "desired-state"
    return (
        Job(
            name="import --all",
            prepare=lambda: _remove(out, out.with_name("cache")),
            run=lambda: programs.qlop("import", "--all", "--out", out),
            is_done=lambda _: len([*out.rglob("vm-*.yaml")]) == guests,
        ),
        Job(
            name="proxctl export",
            run=lambda: _proxctl(programs, "export", "vm", "--all", "--output", "text"),
            is_done=lambda said: said.count("kind: vm") == guests,
        ),
    )


def adopt(programs: Programs) -> None:
    """Adopt the imported VMs. Then let proxctl export them, with their owner marks."""
    programs.qlop("adopt", "--all")
    exported = _proxctl(programs, "export", "vm", "--all", "--output", "text")
    (programs.served.directory / "proxctl.yaml").write_text(exported)


def plan(programs: Programs, name: str, prepare: Callable[[], object] = lambda: None) -> Job:
    """Return the job in which qlop finds nothing to change."""
    return Job(
        name=name,
        prepare=prepare,
        run=lambda: programs.qlop("plan"),
        is_done=lambda said: _IN_SYNC in said,
    )


def dry_run(programs: Programs, guests: int) -> Job:
    """Return the job in which proxctl finds nothing to change."""
    return Job(
        name="proxctl dry run",
        run=lambda: _proxctl(programs, "apply", "--dry-run", "--file", "proxctl.yaml"),
        is_done=lambda said: said.count('"noop"') == guests,
    )


def _quick_jobs(programs: Programs, guests: int) -> list[Job]:
    typed = {"_QLOP_COMPLETE": "complete_bash", "COMP_WORDS": "qlop sta", "COMP_CWORD": "1"}
    return [
        Job(
            name="bare Python",
            run=lambda: programs.run(sys.executable, "-c", "pass"),
            is_done=lambda said: not said,
        ),
        Job(
            name="status",
            run=lambda: programs.qlop("status"),
            is_done=lambda said: str(guests) in said.replace(",", ""),
        ),
        Job(
            name="--version",
            run=lambda: programs.qlop("--version"),
            is_done=lambda said: said.startswith("qlop "),
        ),
        Job(
            name="--help", run=lambda: programs.qlop("--help"), is_done=lambda said: "plan" in said
        ),
        Job(
            name="completion",
            run=lambda: programs.qlop(**typed),
            is_done=lambda said: said.split() == ["status"],
        ),
    ]


def _proxctl(programs: Programs, *arguments: str) -> str:
    program = shutil.which("proxctl", path=PEERS / "bin") or shutil.which("proxctl")
    if program is None:
        raise SystemExit("proxctl is missing. To install it: scripts/setup --peers")
    host = programs.served.url.removeprefix("https://")
    return programs.run(
        program, "--insecure", *arguments, PROXMOX_HOST=host, PROXMOX_TOKEN=DEFAULT_TOKEN
    )


def _remove(*folders: Path) -> None:
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)
