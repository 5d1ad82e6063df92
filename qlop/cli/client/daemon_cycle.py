"""Take the cluster from a new cycle of the daemon, so that a command need not read each guest.

So the same code decides with and without a daemon. If the cycle has any gap, the command reads the
cluster itself, because only its own reads can name what has failed. The result is a pickle of the
same version, with only the classes of ``model/``.
"""

import pickle
from http import HTTPStatus
from typing import Final
from urllib.parse import urlencode

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import daemon_client, fresh_manifests
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.printing import terminal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.daemon.web import cycle_transfer, local_socket
from qlop.model.status.cycle_result import CycleResult
from qlop.version import full_version

FIRST_ANSWER_S: Final = 3.0
"""The daemon answers from memory. A command needs no daemon that hangs."""


def take(settings: Settings, *names: str) -> CycleResult | None:
    """Return the result of a cycle that begins now, with the newest manifests.

    The daemon first reads the named guests and services again. Return None if no daemon has read
    the whole cluster with these settings. Then the command reads it.
    """
    socket = settings.socket_file
    match daemon_client.ask(socket, "in-force", timeout_s=FIRST_ANSWER_S):
        case DaemonReply(document={"token_id": settings.api.token_id}):
            pass
        case _:
            return None
    query = urlencode({"version": full_version(), "name": names}, doseq=True, errors="replace")
    request = f"POST /cycle?{query}"
    try:
        status, content = local_socket.request(socket, request, b"", fresh_manifests.TIMEOUT_S)
        if status != HTTPStatus.OK:
            return None
        seen = cycle_transfer.unpack(content)
    except OSError, pickle.UnpicklingError:
        return None
    SITE_ZONE.use(seen.status.zone)
    SITE_ZONE.of_nodes = seen.status.zone_of_nodes
    terminal.show_typed_times()
    return seen
