"""Create the components that read.

This module imports neither the cycle nor the planner. SSH is imported only if the settings use it.
"""

import contextlib
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from functools import partial
from typing import TYPE_CHECKING

from qlop.adapters.journal import sqlite
from qlop.adapters.journal.ledger import Ledger
from qlop.adapters.journal.memory import MemoryJournal
from qlop.adapters.journal.orderbook import SqliteOrderBook, stored_renames
from qlop.adapters.pve.http.client import ProxmoxerApi
from qlop.adapters.pve.http.get_only import GetOnlyApi
from qlop.adapters.pve.reads.booting_agents import BootingAgents
from qlop.adapters.pve.reads.failed_reads import watched
from qlop.adapters.settings.settings import Settings
from qlop.cycle.controller.order_watch import ORDERS, OrderWatch
from qlop.cycle.observer.observer import Observer
from qlop.model.bugs import contained
from qlop.model.history.records import JournalRecord
from qlop.model.history.selection import (
    EVERYTHING,
    Records,
    Selection,
    following_renames,
)
from qlop.model.ids import VmId
from qlop.ports import ErrorKind, GuestLogins, Method, PortError, PveApi
from qlop.reporting.telemetry.clock import SystemClock

if TYPE_CHECKING:
    from qlop.adapters.remote.ssh import SshShell
    from qlop.reporting.telemetry.metrics import Metrics


@contextmanager
def open_api(
    settings: Settings, metrics: Metrics | None, *, only_get: bool = False
) -> Iterator[ProxmoxerApi]:
    """Yield the API of the cluster. Its calls are counted in ``metrics``."""

    def on_call(route: str, method: Method, status: int, seconds: float) -> None:
        if metrics is not None:
            metrics.call_finished(method.value, route, status or None, seconds)

    try:
        api = (GetOnlyApi if only_get else ProxmoxerApi)(settings.api, on_call=on_call)
    except OSError as error:
        raise PortError(
            ErrorKind.INVALID,
            f"api.ca_file {settings.api.ca_file}: {error.strerror or error}. Use a file"
            " with the certificate of the cluster's CA (/etc/pve/pve-root-ca.pem on a node)",
        ) from error
    with contextlib.closing(api):
        yield api


class Readers:
    """The components that read the cluster, the orders and the journal."""

    def __init__(
        self,
        settings: Settings,
        api: ProxmoxerApi,
        ledger: Ledger,
        clock: SystemClock,
        request_cycle: Callable[[str], None],
    ) -> None:
        """Create the components. ``request_cycle`` gets the reason for a new observation."""

        def read_again(vmid: VmId) -> None:
            self.observer.touch(vmid)
            request_cycle("wait for a guest agent ended")

        self.clock = clock
        self.shell = _read_only_shell(settings)
        self.agents = BootingAgents(watched(api), clock, ledger.history, read_again)
        logins = _logins(api, settings)
        self.observer: Observer = Observer(self.agents, clock, shell=self.shell, logins=logins)
        self.book = SqliteOrderBook(settings.orders_file)
        self.order_watch = OrderWatch(
            self.book.orders, lambda renames: ledger.follow(renames, clock.now())
        )
        self.records = with_new_names(partial(stored_records, settings), self.order_watch)

    async def close(self) -> None:
        """Close all files and connections."""
        self.book.close()
        await self.observer.close()
        if self.shell is not None:
            await self.shell.close()


@asynccontextmanager
async def without_plans(settings: Settings) -> AsyncIterator[Readers]:
    """Yield the readers for a command that needs no cycle.

    Raises:
        PortError: if the journal exists and can't be read.
    """
    ledger = ledger_in_memory(settings)
    with open_api(settings, None) as api:
        readers = Readers(settings, api, ledger, SystemClock(), request_cycle=lambda _: None)
        readers.order_watch.read()  # The history follows the renames in the orders.
        try:
            yield readers
        finally:
            await readers.close()


def _read_only_shell(settings: Settings) -> SshShell | None:
    """Return the shell that reads the versions of configurations, None without ``ssh``."""
    if settings.ssh is None:
        return None
    from qlop.adapters.remote.ssh import SshShell  # noqa: PLC0415

    return SshShell(settings.ssh, settings.hosts_of(settings.ssh))


def _logins(api: PveApi, settings: Settings) -> GuestLogins | None:
    if settings.guest_ssh is None:
        return None
    from qlop.daemon.wiring.guest_shells import logins_for_runs  # noqa: PLC0415

    return logins_for_runs(api, settings.guest_ssh)


def with_new_names(read: Records, orders: OrderWatch) -> Records:
    """Return a reader of the journal that follows renames."""

    def records(wanted: Selection = EVERYTHING) -> Sequence[JournalRecord]:
        renames = orders.known.renames
        with contained(ORDERS), contextlib.suppress(PortError):
            renames = orders.read_orders().renames  # Only the loop's thread may call `read`.
        return following_renames(read, renames, wanted)

    return records


def stored_records(settings: Settings, wanted: Selection = EVERYTHING) -> Sequence[JournalRecord]:
    """Return the records of the journal, without opening it for changes."""
    return sqlite.read(settings.journal, wanted) if settings.journal.exists() else ()


def ledger_in_memory(settings: Settings) -> Ledger:
    """Return a ledger with the history of the journal. It writes nothing to the disk."""
    if not settings.journal.exists():
        return Ledger(MemoryJournal())
    renames = stored_renames(settings.orders_file)
    return Ledger(
        MemoryJournal(), renames=renames, folded=partial(sqlite.folded, settings.journal)
    )
