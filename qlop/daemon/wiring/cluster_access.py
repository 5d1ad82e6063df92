"""Open the API, the shell and the leases that changes need."""

import contextlib
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager

from qlop.adapters.remote.node_shell import NodeShell
from qlop.adapters.settings.settings import Settings
from qlop.daemon.wiring.reading import open_api
from qlop.ports import ErrorKind, PortError, PveApi
from qlop.reporting.telemetry.metrics import Metrics
from qlop.upkeep.lease import lease_setup
from qlop.upkeep.lease.cluster_lease import ClusterLease
from qlop.upkeep.lease.file_lease import FileLease
from qlop.upkeep.lease.quorate_api import QuorateApi


@contextmanager
def api_for_changes(
    api: PveApi, settings: Settings, metrics: Metrics, lease: ClusterLease
) -> Iterator[PveApi]:
    """Yield the API for the executor. With a standby, it chooses the node for each change."""
    with contextlib.ExitStack() as stack:
        each = (
            stack.enter_context(open_api(one, metrics))
            for one in lease_setup.per_endpoint(settings)
        )
        yield api if lease.fence is None else QuorateApi(api, each, lease.obstacle)


def node_shell(settings: Settings) -> NodeShell | None:
    """Return the shell for the maintenance of nodes, None if it is not configured."""
    if settings.node_ssh is None:
        return None
    return NodeShell(settings.node_ssh, settings.hosts_of(settings.node_ssh))


@asynccontextmanager
async def cluster_lease(settings: Settings, metrics: Metrics) -> AsyncIterator[ClusterLease]:
    """Yield the lease in the cluster. Nothing is read or written yet."""
    with open_api(lease_setup.api_settings(settings), metrics) as api:
        yield lease_setup.lease_for(settings, api)


def acquire(lease: FileLease, settings: Settings) -> bool:
    """Return whether this process gets the lease.

    Raises:
        PortError: if the file of the lease can't be opened.
    """
    try:
        settings.lease_file.parent.mkdir(parents=True, exist_ok=True)
        return lease.acquire()
    except OSError as error:
        raise PortError(
            ErrorKind.DENIED, f"the lease {settings.lease_file} can't be taken: {error.strerror}"
        ) from error
