"""Manifests and states of gateways, and an audit trail that tests can read."""

import contextlib
import json
import socket
import threading
from base64 import b64encode
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from qlop.model.features.gateways import GatewayKind, GatewayReport, GatewayStatus, SeenPeer
from qlop.model.ids import GuestName
from tests.e2e import served
from tests.guides import blocks
from tests.time_limits import TIMEOUT_S
from tests.virtual_time import BEGAN

VPN = next(block.text for block in blocks.of_page("firewall.md#vpn") if block.language == "yaml")

_ANI = SeenPeer(name="ani", public_key="a", has_access=True, seen_at=None, client="")
UNREAD = GatewayStatus(kind=GatewayKind.VPN, guest=GuestName("vpn"))
FAILING = replace(UNREAD, problem="wg is missing")
WITH_REMOVED_PEER = replace(UNREAD, report=GatewayReport(at=BEGAN, peers=(_ANI,)))


def key_of(number: int) -> str:
    return b64encode(bytes([number]) * 32).decode()


def vpn_with(peers: int, more: str = "") -> str:
    """Return the manifest of the guide with some peers. ``more`` is added to each of them."""
    lines = (
        f'{{name: p{one}, address: 10.10.90.{one}, publicKey: "{key_of(one)}"{more}}}'
        for one in range(2, peers + 2)
    )
    return VPN.replace("{secret:", "{localSecret:").replace("[]", f"[{', '.join(lines)}]")


def wait_until(condition: Callable[[], object], why: Callable[[], object] = str) -> None:
    """Wait for a condition that is expensive to check."""

    def is_true() -> bool:
        if not (found := bool(condition())):
            served.wait(0.3)
        return found

    served.wait_until(is_true, within_s=2 * TIMEOUT_S, why=why)


@contextlib.contextmanager
def audit_trail(path: Path) -> Iterator[list[dict[str, Any]]]:
    """Yield the records that arrive at a syslog socket. After the context, the list is complete."""
    records: list[dict[str, Any]] = []

    def receive() -> None:
        while data := channel.recv(8192):
            records.append(json.loads(data.partition(b": ")[2]))

    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as channel:
        channel.bind(str(path))
        receiver = threading.Thread(target=receive)
        receiver.start()
        try:
            yield records
        finally:
            channel.sendto(b"", str(path))
            receiver.join()
