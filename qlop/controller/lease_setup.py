"""Connect the lease to the cluster, for the daemon and for commands."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta

from qlop.controller.cluster_lease import RETRY_S, TAKEOVER_S, ClusterLease, LeaseState
from qlop.ports import ErrorKind, PortError, PveApi
from qlop.settings import Settings

CALL_TIMEOUT = timedelta(seconds=5)
"""If a node hangs, the next one must be asked before the lease expires."""


def api_settings(settings: Settings) -> Settings:
    """Return the settings for the lease's own client. Busy cycles must not delay a renewal."""
    api = settings.api.model_copy(update={"timeout": min(settings.api.timeout, CALL_TIMEOUT)})
    return settings.model_copy(update={"api": api})


def lease_for(settings: Settings, api: PveApi) -> ClusterLease:
    """Return the lease for this process."""
    host = socket.gethostname().encode("ascii", errors="replace").decode()
    return ClusterLease(
        api,
        mapping=settings.lease_mapping,
        holder=f"{host}, process {os.getpid()}",
        standby_wait=settings.standby_wait,
    )


@asynccontextmanager
async def for_command(lease: ClusterLease) -> AsyncIterator[None]:
    """Keep the lease during a command. Wait for the lease of a dead qlop to expire.

    Raises:
        PortError: if another qlop holds it.
    """
    for _ in range(int(2 * TAKEOVER_S / RETRY_S)):
        await lease.refresh()
        if lease.state is not LeaseState.OTHERS or lease.is_standby:
            break
        await asyncio.sleep(RETRY_S)
    if lease.state is LeaseState.OTHERS:
        raise PortError(
            ErrorKind.DENIED,
            f"Another qlop manages this cluster: {lease.obstacle().partition(';')[0]}. Use that"
            " qlop, or stop it first.",
        )
    async with lease.kept():
        yield
