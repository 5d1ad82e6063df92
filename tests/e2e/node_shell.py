"""Run ``pveum`` commands as root on a node of a simulated cluster, with a real shell."""

import os
import socket
import subprocess
import sys
from pathlib import Path

from pvesim.http.server import SimServer
from pvesim.serve import node_shell, pveum

_PROGRAMS = r"""
import contextlib, io, runpy, sys
main, request = runpy.run_path(sys.argv[1])["main"], ""
for line in sys.stdin:
    if (request := request + line).endswith("\0\n"):
        (program, *arguments, _), request = request.split("\0"), ""
        output, errors = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
            code = main(program, arguments)
        print(code, output.getvalue(), errors.getvalue(), sep="\0", end="\0", flush=True)
"""
"""One Python carries out all commands of a shell. Its start costs ten times as much as a command."""
_ASK = r"""
ask() {
    local part code output errors
    { printf '%s\0' "$@"; echo; } >&SOCKET
    for part in code output errors; do IFS= read -rd '' -u SOCKET $part; done
    printf %s "$output"; printf %s "$errors" >&2; return "$code"
}
"""


def run(server: SimServer, directory: Path, commands: list[str]) -> str:
    """Run ``commands`` in one shell, and return everything that they print."""
    root = server.cluster.world.access.users["root@pam"]
    name, token = next(iter(root.tokens.items()))
    login = f"root@pam!{name}={token.secret}"
    variables = node_shell.prepare(directory, server.url, server.ca_file, login)
    script = "\n".join(commands).replace("/etc/pve/", f"{directory}/pve/")
    functions = "".join(f'{name}() {{ ask {name} "$@"; }}\n' for name in node_shell.PROGRAMS)
    asking, answering = socket.socketpair()
    with answering:
        programs = subprocess.Popen(
            [sys.executable, "-IS", "-c", _PROGRAMS, pveum.__file__],
            env=variables,
            stdin=answering,
            stdout=answering,
        )
    with programs, asking:
        done = subprocess.run(
            ["bash", "-c", _ASK.replace("SOCKET", str(asking.fileno())) + functions + script],
            env={**variables, "PATH": f"{variables['PATH']}:{os.environ['PATH']}"},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            pass_fds=[asking.fileno()],
            text=True,
            check=False,
        )
    assert programs.returncode == 0, done.stdout
    return done.stdout
