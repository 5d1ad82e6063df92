"""Run ``pveum`` commands as root on a node of a simulated cluster, with a real shell."""

import os
import subprocess
from pathlib import Path

from pvesim.http.server import SimServer
from pvesim.serve import node_shell


def run(server: SimServer, directory: Path, commands: list[str]) -> str:
    """Run ``commands`` in one shell, and return everything that they print."""
    root = server.cluster.world.access.users["root@pam"]
    name, token = next(iter(root.tokens.items()))
    login = f"root@pam!{name}={token.secret}"
    variables = node_shell.prepare(directory, server.url, server.ca_file, login)
    script = "\n".join(commands).replace("/etc/pve/", f"{directory}/pve/")
    done = subprocess.run(
        ["bash", "-c", script],
        env={**variables, "PATH": f"{variables['PATH']}:{os.environ['PATH']}"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return done.stdout
