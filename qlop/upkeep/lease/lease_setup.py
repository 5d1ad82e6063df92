"""Connect the lease to the cluster, for the daemon and for commands."""

import asyncio
import os
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass
from datetime import timedelta

from qlop.adapters.pve.calls import lease_calls, read_calls
from qlop.adapters.settings.settings import Settings
from qlop.ports import ErrorKind, LeaseEntry, LeaseStore, PortError, PveApi
from qlop.reporting.audit_trail.recorded_api import RecordedApi
from qlop.reporting.audit_trail.writer import Trail
from qlop.upkeep.lease.cluster_lease import RETRY_S, TAKEOVER_S, ClusterLease, LeaseState
from qlop.upkeep.lease.fence import Fence

CALL_TIMEOUT = timedelta(seconds=5)
"""If a node hangs, the next one must be asked before the lease expires."""


def api_settings(settings: Settings) -> Settings:
    """Return the settings for the lease's own client. Busy cycles must not delay a renewal."""
    api = settings.api.model_copy(update={"timeout": min(settings.api.timeout, CALL_TIMEOUT)})
    if (standby := settings.standby) is not None:
        token = {"token_id": standby.lease_token_id, "token_secret": standby.lease_token_secret}
        api = api.model_copy(update=token)
    return settings.model_copy(update={"api": api})


def per_endpoint(settings: Settings) -> Iterator[Settings]:
    """Yield the settings once for each endpoint of the API, with only this endpoint."""
    for endpoint in settings.api.endpoints:
        api = settings.api.model_copy(update={"endpoints": (endpoint,)})
        yield settings.model_copy(update={"api": api})


def lease_for(settings: Settings, api: PveApi) -> ClusterLease:
    """Return the lease for this process."""
    host = socket.gethostname().encode("ascii", errors="replace").decode()
    is_hot = settings.standby is not None and "standby_wait" not in settings.model_fields_set
    return ClusterLease(
        store_for(settings, api),
        holder=f"{host}, process {os.getpid()}",
        standby_wait=timedelta(seconds=TAKEOVER_S) if is_hot else settings.standby_wait,
        fence=fence_for(settings, api),
    )


def store_for(settings: Settings, api: PveApi) -> LeaseStore:
    """Return the place of the lease."""
    if settings.etcd is None:
        return MappingStore(api, settings.lease_mapping)
    from qlop.upkeep.lease.etcd_store import EtcdStore  # noqa: PLC0415 - few sites use it

    return EtcdStore(settings.etcd)


def fence_for(settings: Settings, api: PveApi) -> Fence | None:
    """Return the fence of a hot standby, None without one. Its calls are in the audit trail."""
    if (standby := settings.standby) is None:
        return None
    trail = Trail(settings.log.audit_socket)
    recorded = RecordedApi(api=api, trail=trail, token_id=standby.lease_token_id)
    return Fence(api=recorded, own=settings.api.token_id, peer=standby.peer_token_id)


@asynccontextmanager
async def for_command(lease: ClusterLease) -> AsyncIterator[None]:
    """Keep the lease during a command. Wait for the lease of a dead qlop to expire.

    Raises:
        PortError: if another qlop holds it, or if only daemons may hold it.
    """
    if lease.fence is not None:
        message = "With a hot standby, only the active daemon makes changes. Use that daemon."
        raise PortError(ErrorKind.DENIED, message)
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


# Keep the lease in the comment of a directory mapping of PVE.


@dataclass(frozen=True, slots=True)
class MappingStore:
    """A ``LeaseStore`` in the cluster that the lease protects."""

    api: PveApi
    mapping: str

    async def read(self) -> LeaseEntry:
        """Return the lease. A node without quorum answers with an old one."""
        return lease_calls.parse_entry(await self.api.call(lease_calls.read(self.mapping)))

    async def write(self, text: str, digest: str) -> bool:
        """Write a text. Return False if the digest is not the current one."""
        try:
            await self.api.call(lease_calls.write(self.mapping, text, digest))
        except PortError as error:
            if error.kind is not ErrorKind.CONFLICT:
                raise
            return False
        return True

    def why_unavailable(self, error: PortError) -> str:
        """Return why this installation has no lease, empty if the error does not show that."""
        return lease_calls.why_unavailable(error, self.mapping)

    async def choose_server(self) -> None:
        """Ask for the quorum. With this answer the client leaves an endpoint that has none."""
        with suppress(PortError):
            await self.api.call(read_calls.cluster_status())
