"""Stand in for ``pveum``, ``pvesh``, ``pvesm`` and ``pveversion``, by calls of the API.

A shell starts this file for each command, so it imports only the standard library.
"""

import http.client
import json
import os
import ssl
import sys
from typing import Any
from urllib.parse import quote, urlencode, urlsplit


def request_of(words: list[str]) -> tuple[str, str] | None:
    """Return the method and the path for the words before the options, None if they are unknown."""
    match words:
        case ["user", "token", "add" | "modify" | "remove" | "delete" as verb, user, name]:
            method = {"add": "POST", "modify": "PUT"}.get(verb, "DELETE")
            return method, f"/access/users/{quote(user)}/token/{name}"
        case ["user" | "group" | "role" as kind, "add", _]:
            return "POST", f"/access/{kind}s"
        case ["pool", "add", _] | ["add", _, _]:
            return "POST", "/pools" if words[0] == "pool" else "/storage"
        case ["user" | "role" as kind, "modify" | "delete" as verb, name]:
            return "PUT" if verb == "modify" else "DELETE", f"/access/{kind}s/{quote(name)}"
        case ["pool", "modify", name]:
            return "PUT", f"/pools/{quote(name)}"
        case ["acl", "modify", _]:
            return "PUT", "/access/acl"
        case ["delete", path] if path.startswith("/"):
            return "DELETE", path
        case ["create" | "get" | "set" as verb, name]:  # Only pvesm has no path.
            path = name if name.startswith("/") else f"/storage/{name}"
            return {"create": "POST", "get": "GET", "set": "PUT"}[verb], path
        case _:
            return None


def parsed(arguments: list[str]) -> tuple[str, str, dict[str, str]] | None:
    """Return the call of a command of ``pveum`` or ``pvesh``, None if it is unknown."""
    try:
        words, options = split(arguments)
    except ValueError:  # An option has no value.
        return None
    if (request := request_of(words)) is None:
        return None
    if words[1:2] == ["add"] or words[0] == "acl":
        options["path" if words[0] == "acl" else f"{words[0]}id"] = words[2]
    elif request == ("POST", "/storage") and words[0] == "add":
        options |= {"type": words[1], "storage": words[2]}
    return (*request, options)


def main(program: str, arguments: list[str]) -> int:
    """Carry out one command like ``pveum``, and return its exit code."""
    call = parsed(["get", "/version"] if program == "pveversion" else arguments)
    if call is None:
        sys.stderr.write(
            f"This command is invalid or not simulated: {program} {' '.join(arguments)}\n"
        )
        return 255
    output_format = call[2].pop("output-format", "")
    try:
        status, data = _call(*call)
    except OSError, http.client.HTTPException:
        status, data = 0, "The first node of the simulated cluster does not answer."
    if status != http.client.OK:
        sys.stderr.write(f"{data}\n")
        return 255
    if program == "pveversion":
        sys.stdout.write(f"pve-manager/{data['version']}\n")
    elif output_format or call[0] == "GET" or (data and "/token/" in call[1]):
        sys.stdout.write(f"{json.dumps(data)}\n")
    return 0


def split(arguments: list[str]) -> tuple[list[str], dict[str, str]]:
    """Return the words before the options, and the options."""
    first = next((i for i, text in enumerate(arguments) if text.startswith("--")), len(arguments))
    names = [name.removeprefix("--") for name in arguments[first::2]]
    return arguments[:first], dict(zip(names, arguments[first + 1 :: 2], strict=True))


def _call(method: str, path: str, options: dict[str, str]) -> tuple[int, Any]:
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
    sys.exit(main(sys.argv[1], sys.argv[2:]))
