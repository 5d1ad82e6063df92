"""Run ``pveum`` commands as root on a node of a simulated cluster, with a real shell.

The programs ``pveum`` and ``pvesh`` are this module. It calls the API of the simulated cluster.
"""

import http.client
import json
import os
import shutil
import ssl
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote, urlencode, urlsplit

if TYPE_CHECKING:  # The shell starts this module for every command, so it must start quickly.
    from pvesim.http.server import SimServer


def run(server: "SimServer", directory: Path, commands: list[str]) -> str:
    """Run ``commands`` in one shell, and return everything that they print."""
    root = server.cluster.world.access.users["root@pam"]
    name, token = next(iter(root.tokens.items()))
    program = directory / "bin" / "pveum"
    program.parent.mkdir(parents=True, exist_ok=True)
    program.write_text(f'#!/bin/sh\nexec {sys.executable} -S {Path(__file__)} "$@"\n')
    program.chmod(0o755)
    shutil.copy(program, program.with_name("pvesh"))
    own = directory / "pve" / "nodes" / "pve1"
    own.mkdir(parents=True, exist_ok=True)
    (own / "pve-ssl.pem").write_bytes(server.ca_file.read_bytes())
    script = "\n".join(commands).replace("/etc/pve/", f"{directory}/pve/")
    done = subprocess.run(
        ["bash", "-c", script],
        env={
            "PATH": f"{program.parent}:{os.environ['PATH']}",
            "PVE_URL": server.url,
            "PVE_CA": str(server.ca_file),
            "PVE_TOKEN": f"root@pam!{name}={token.secret}",
        },
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    return done.stdout


def main(arguments: list[str]) -> int:  # noqa: C901 - one case for each command
    """Carry out one command like ``pveum``, and return its exit code."""
    words, options = _split(arguments)
    output_format = options.pop("output-format", "")
    match words:
        case ["user", "add", user]:
            status, data = _call("POST", "/access/users", {"userid": user, **options})
        case ["user", "token", "add", user, name]:
            status, data = _call("POST", f"/access/users/{quote(user)}/token/{name}", options)
        case ["user", "modify", user]:
            status, data = _call("PUT", f"/access/users/{quote(user)}", options)
        case ["group", "add", group]:
            status, data = _call("POST", "/access/groups", {"groupid": group})
        case ["role", "add", role]:
            status, data = _call("POST", "/access/roles", {"roleid": role, **options})
        case ["role", "modify", role]:
            status, data = _call("PUT", f"/access/roles/{role}", options)
        case ["acl", "modify", path]:
            status, data = _call("PUT", "/access/acl", {"path": path, **options})
        case ["create", path]:
            status, data = _call("POST", path, options)
        case _:
            sys.stderr.write(f"ERROR: unknown command {arguments}\n")
            return 255
    if status != http.client.OK:
        sys.stderr.write(f"{data}\n")
        return 255
    if output_format:
        sys.stdout.write(f"{json.dumps(data)}\n")
    return 0


def _split(arguments: list[str]) -> tuple[list[str], dict[str, str]]:
    """Return the words before the options, and the options."""
    first = next((i for i, text in enumerate(arguments) if text.startswith("--")), len(arguments))
    names = [name.removeprefix("--") for name in arguments[first::2]]
    return arguments[:first], dict(zip(names, arguments[first + 1 :: 2], strict=True))


def _call(method: str, path: str, options: dict[str, str]) -> tuple[int, object]:
    address = urlsplit(os.environ["PVE_URL"])
    connection = http.client.HTTPSConnection(
        address.hostname or "",
        address.port,
        context=ssl.create_default_context(cafile=os.environ["PVE_CA"]),
    )
    headers = {
        "Authorization": f"PVEAPIToken={os.environ['PVE_TOKEN']}",
        "Content-Type": "application/x-www-form-urlencoded",
    }
    connection.request(method, f"/api2/json{path}", urlencode(options), headers)
    response = connection.getresponse()
    content = response.read().decode()
    if response.status != http.client.OK:
        return response.status, f"{response.reason} {content}"
    return response.status, json.loads(content)["data"]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
