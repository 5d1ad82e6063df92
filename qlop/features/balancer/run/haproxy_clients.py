"""Read which clients have used a published service. HAProxy remembers them in a table."""

import re
from collections.abc import Mapping
from datetime import timedelta
from ipaddress import IPv4Address

from qlop.model.features.balancer import CLIENTS_KEPT, SOCKET, Route

_CLIENT = re.compile(
    r"key=(\S{1,45}+) (?>.{0,80}?exp=([0-9]{1,10}) ).{0,80}?conn_cnt=([0-9]{1,10})"
)


def read_command(route: Route) -> tuple[str, ...]:
    """Return the command that prints the table."""
    return (
        "sh",
        "-c",
        f"echo 'show table {route.client_table}' | socat -t 10 - UNIX-CONNECT:{SOCKET}",
    )


def parse_clients(output: str) -> Mapping[str, tuple[int, timedelta]]:
    """Return for each address its number of requests, and the time since the last one.

    Raises:
        ValueError: if the output is not such a table.
    """
    if not output.startswith("# table:"):
        raise ValueError("HAProxy has no table of clients")
    return {
        str(IPv4Address(address)): (int(count), CLIENTS_KEPT - timedelta(milliseconds=int(left)))
        for address, left, count in _CLIENT.findall(output)
    }
