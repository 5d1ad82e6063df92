"""Open the API, the shells and the leases that the settings describe."""

import contextlib
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, contextmanager

from qlop.controller.lease import lease_setup
from qlop.controller.lease.cluster_lease import ClusterLease
from qlop.controller.lease.file_lease import FileLease
from qlop.controller.lease.quorate_api import QuorateApi
from qlop.ports import ErrorKind, Method, PortError, PveApi
from qlop.pve.http.client import ProxmoxerApi
from qlop.remote.drain_node_shell import NodeShell
from qlop.remote.ssh import SshShell
from qlop.settings.settings import Settings
from qlop.telemetry.metrics import Metrics


@contextmanager
def open_api(settings: Settings, metrics: Metrics) -> Iterator[ProxmoxerApi]:
    """Yield the API of the cluster. Its calls are counted in ``metrics``."""

    def on_call(route: str, method: Method, status: int, seconds: float) -> None:
        metrics.call_finished(method.value, route, status or None, seconds)

    try:
        api = ProxmoxerApi(settings.api, on_call=on_call)
    except OSError as error:
        raise PortError(
            ErrorKind.INVALID,
            f"api.ca_file {settings.api.ca_file}: {error.strerror or error}. Use a file"
            " with the certificate of the cluster's CA (/etc/pve/pve-root-ca.pem on a node)",
        ) from error
    with contextlib.closing(api):
        yield api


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


def read_only_shell(settings: Settings) -> SshShell | None:
    """Return the shell that reads the versions of configurations, None without ``ssh``."""
    if settings.ssh is None:
        return None
    return SshShell(settings.ssh, settings.hosts_of(settings.ssh))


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
