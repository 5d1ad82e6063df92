"""Stand in for the root shell of a node, for commands that create users, roles and tokens.

The shell is this machine's bash. Its ``PATH`` has only simulated programs and a few filters, so a
pasted ``reboot`` is not found. It is no sandbox.
"""

import contextlib
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Sequence
from pathlib import Path

from pvesim.serve import pveum
from pvesim.serve.connection import Connection

PROGRAMS = ("pveum", "pvesh", "pvesm", "pveversion")
_FILTERS = ("grep", "openssl")


def write_program(path: Path, command: Sequence[str]) -> None:
    """Write a program that runs ``command`` with its own arguments added."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n', encoding="utf-8")
    path.chmod(0o755)


def prepare(directory: Path, url: str, ca_file: Path, token: str) -> dict[str, str]:
    """Write the programs and ``pve/``, which is ``/etc/pve``. Return the shell's variables."""
    for name in PROGRAMS:
        write_program(directory / "bin" / name, [sys.executable, "-IS", pveum.__file__, name])
    for program in filter(None, map(shutil.which, _FILTERS)):
        write_program(directory / "bin" / Path(program).name, [program])
    node = directory / "pve" / "nodes" / "pve1"
    node.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(ca_file, node / "pve-ssl.pem")
    return {"PATH": f"{directory}/bin", "PVE_URL": url, "PVE_CA": str(ca_file), "PVE_TOKEN": token}


def run(where: Connection, lines: Iterable[str]) -> int:
    """Run each line on the first node as soon as it arrives, and return the last exit code."""
    with tempfile.TemporaryDirectory(prefix="pvesim-") as home:
        token = f"{where.token_id}={where.token_secret}"
        variables = prepare(Path(home), where.endpoints[0], Path(where.ca_file).absolute(), token)
        with subprocess.Popen(  # noqa: S603 - the user's own commands
            [shutil.which("bash") or "bash"],
            cwd=home,
            env=variables,
            stdin=subprocess.PIPE,
            bufsize=0,
        ) as shell:
            assert shell.stdin is not None
            with contextlib.suppress(BrokenPipeError):
                for line in lines:
                    if line.strip() == "exit":
                        break
                    shell.stdin.write(line.replace("/etc/pve/", "pve/").encode())
        return shell.returncode
