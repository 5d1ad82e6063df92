"""Send the state of the daemon to systemd, like ``sd_notify``."""

import os
import socket
from collections.abc import Mapping
from typing import Final

READY: Final = "READY=1"
STOPPING: Final = "STOPPING=1"
WATCHDOG: Final = "WATCHDOG=1"
MORE_TIME: Final = "EXTEND_TIMEOUT_USEC=180000000"
"""Gives the start three more minutes from now."""


def notify(*assignments: str, environ: Mapping[str, str] = os.environ) -> bool:
    """Send ``assignments`` to systemd, and return whether it has received them.

    Send ``WATCHDOG`` only while cycles make progress.
    """
    path = environ.get("NOTIFY_SOCKET", "")
    if not path:
        return False
    address = f"\0{path[1:]}" if path.startswith("@") else path
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as channel:
            channel.sendto("\n".join(assignments).encode(), address)
    except OSError:
        return False
    return True


def status_assignment(text: str) -> str:
    """Return the assignment for ``text`` in ``systemctl status``."""
    return f"STATUS={' '.join(text.split())}"
