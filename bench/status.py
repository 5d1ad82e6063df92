"""Measure ``qlop status`` without a daemon, against ``qlop plan`` on the same cluster.

A job has saved the VMs each night for a week. One VM is in no job, so qlop has to read all logs.
"""

from typing import Any

from bench import commands, serve, turns, worlds
from bench.turns import Job, Programs

_READER = {"QLOP_API_TOKEN_ID": worlds.READER, "QLOP_API_TOKEN_SECRET": worlds.READER_SECRET}


def measure(guests: int = 300, rounds: int = 5) -> list[dict[str, Any]]:
    """Return the rows for backups on NFS, and on a Proxmox Backup Server."""
    return [row for storage in ("nas", "pbs") for row in _rows(guests, rounds, storage)]


def _rows(guests: int, rounds: int, storage: str) -> list[dict[str, Any]]:
    with serve.saved_vms(guests, storage) as served:
        programs = Programs(served)
        programs.qlop("import", "--all", "--out", served.directory / "desired-state")
        programs.qlop("adopt", "--all")
        programs.qlop("plan")  # It fills the cache of the manifests.
        programs.exit_codes.add(1)  # The status without manifests.

        def status(name: str, **variables: str) -> Job:
            return Job(
                name=f"status, {storage}, {name}",
                run=lambda: programs.qlop("status", **variables),
                is_done=lambda said: f"backups: {guests - 1} of {guests}" in said.lower(),
            )

        plan, *others = turns.in_turns(
            served,
            rounds,
            commands.plan(programs, "plan"),
            status("read-only, no manifests", QLOP_DESIRED_STATE="/nonexistent", **_READER),
            status("all adopted"),
        )
    return [turns.row(one, plan) for one in others]
