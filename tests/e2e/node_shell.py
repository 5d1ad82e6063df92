"""Run ``pveum`` commands as root on a node of a simulated cluster, with a real shell.

The programs ``pveum``, ``pvesh`` and ``pvesm`` are this module. It calls the API of the simulated cluster.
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
    for other in ("pvesh", "pvesm"):
        shutil.copy(program, program.with_name(other))
    version = shutil.copy(program, program.with_name("pveversion"))
    version.write_text(
        f"#!/bin/sh\necho pve-manager/{server.cluster.world.spec.nodes[0].version}\n"
    )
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


def request_of(words: list[str]) -> tuple[str, str] | None:
    """Return the method and the path for the words before the options, None if they are unknown."""
    match words:
        case ["user", "token", "add", user, name]:
            return "POST", f"/access/users/{quote(user)}/token/{name}"
        case ["user" | "group" | "role" as kind, "add", _]:
            return "POST", f"/access/{kind}s"
        case ["pool", "add", _] | ["add", _, _]:
            return "POST", "/pools" if words[0] == "pool" else "/storage"
        case ["user" | "role" as kind, "modify" | "delete" as verb, name]:
            return "PUT" if verb == "modify" else "DELETE", f"/access/{kind}s/{quote(name)}"
        case ["acl", "modify", _]:
            return "PUT", "/access/acl"
        case ["create" | "get" | "set" as verb, name]:  # Only pvesm has no path.
            path = name if name.startswith("/") else f"/storage/{name}"
            return {"create": "POST", "get": "GET", "set": "PUT"}[verb], path
        case _:
            return None


def parsed(arguments: list[str]) -> tuple[str, str, dict[str, str]] | None:
    """Return the call of a command of ``pveum`` or ``pvesh``, None if it is unknown."""
    words, options = split(arguments)
    request = request_of(words)
    if words[1:2] == ["add"] or words[0] == "acl":
        options["path" if words[0] == "acl" else f"{words[0]}id"] = words[2]
    elif request == ("POST", "/storage") and words[0] == "add":
        options |= {"type": words[1], "storage": words[2]}
    return None if request is None else (*request, options)


def main(arguments: list[str]) -> int:
    """Carry out one command like ``pveum``, and return its exit code."""
    call = parsed(arguments)
    if call is None:
        sys.stderr.write(f"ERROR: unknown command {arguments}\n")
        return 255
    output_format = call[2].pop("output-format", "")
    status, data = _call(*call)
    if status != http.client.OK:
        sys.stderr.write(f"{data}\n")
        return 255
    if output_format:
        sys.stdout.write(f"{json.dumps(data)}\n")
    return 0


def split(arguments: list[str]) -> tuple[list[str], dict[str, str]]:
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
