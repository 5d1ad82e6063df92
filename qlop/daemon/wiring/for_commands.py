"""Provide the components to a command that works without the daemon."""

# ruff: noqa: PLC0415 - commands that only read do not import what changes the cluster

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, nullcontext

from qlop.adapters.settings.settings import Settings
from qlop.cycle.controller.manifests.cached import CachedManifests
from qlop.daemon.wiring.components import Components
from qlop.daemon.wiring.manifest_sources import manifests_for_command, source_for_command
from qlop.daemon.wiring.planning import assemble
from qlop.daemon.wiring.reading import ledger_in_memory, open_api
from qlop.model.desired.manifest_files import SourceTree
from qlop.model.status.event import Event
from qlop.ports import ErrorKind, PortError
from qlop.reporting.telemetry.clock import SystemClock


@asynccontextmanager
async def read_only(
    settings: Settings, tree: SourceTree | None = None
) -> AsyncIterator[Components]:
    """Yield components that read and plan. They change neither the cluster nor the journal.

    With ``tree``, they use these manifests instead of those in the settings.

    Raises:
        PortError: if the journal exists and can't be read.
    """
    manifests = CachedManifests(tree or await source_for_command(settings))
    ledger = ledger_in_memory(settings)
    with open_api(settings, None) as api:
        parts = assemble(
            settings, api, ledger, lambda _: None, manifests=manifests, clock=SystemClock()
        )
        parts.cycle_runner.order_watch.newly_named()  # No guest was read, so none is outdated.
        try:
            yield parts
        finally:
            await parts.close()


@asynccontextmanager
async def read_write(
    settings: Settings,
    tree: SourceTree | None = None,
    *,
    on_event: Callable[[Event], None] = lambda _: None,
    is_cached: bool = False,
) -> AsyncIterator[Components]:
    """Yield components that can change the cluster. They hold the lease until the context ends.

    ``is_cached`` is for a command that has just checked the manifests with ``read_only``.

    Raises:
        PortError: ``CONFLICT`` if another qlop holds the lease. Other kinds if the journal can't
            be opened.
    """
    from qlop.daemon.wiring import features
    from qlop.daemon.wiring.assembly import components
    from qlop.daemon.wiring.cluster_access import acquire, cluster_lease
    from qlop.reporting.telemetry.metrics import Metrics
    from qlop.upkeep.lease import lease_setup
    from qlop.upkeep.lease.file_lease import FileLease
    from qlop.version import full_version

    lease = FileLease(settings.lease_file)
    if not acquire(lease, settings):
        raise PortError(
            ErrorKind.CONFLICT,
            f"another qlop is running: it holds the lease {settings.lease_file}."
            " Stop it first, or ask it: `qlop status`",
        )
    metrics = Metrics(version=full_version())
    try:
        if settings.fleet is not None and settings.fleet.after:
            message = (
                "Only the daemon waits for the rings in fleet.after. Start the daemon instead."
            )
            raise PortError(ErrorKind.DENIED, message)
        async with (
            nullcontext(CachedManifests(settings.desired_state))
            if is_cached and settings.git is None
            else manifests_for_command(settings, tree) as manifests,
            cluster_lease(settings, metrics) as shared,
            lease_setup.for_command(shared),
        ):
            with components(
                settings, metrics, shared, on_event, manifests=manifests, tidies_first=True
            ) as parts:
                features.add_tasks(parts)
                parts.cycle_runner.features.load_tests = None  # They take too long for a command.
                yield parts
    finally:
        lease.release()
