"""Describe the data that the web server shows."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from qlop.model.dump_status import DumpStatus, DumpWork
from qlop.model.event import Event
from qlop.model.fleet.report import FleetStatus
from qlop.model.guest_names import Named, resolve
from qlop.model.history.records import JournalRecord
from qlop.model.local_time import with_local_times
from qlop.model.orders import Order
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.status import Status


@dataclass(frozen=True, slots=True, kw_only=True)
class View:
    """The state of the daemon at one moment."""

    now: datetime
    started_at: datetime
    """When the daemon has started, or last tried to get the lease."""
    waits_for: str
    """The reason why the daemon waits with its first cycle, empty if it does not wait."""
    interval: timedelta
    """The time between cycles without requests."""
    status: Status | None
    """The status of the last cycle, None before the first one."""
    source: PlanInput | None
    """The input of the last plan, None if there is no plan."""
    plan: Plan | None
    dumps: tuple[DumpStatus, ...]
    """The dumps of each database server."""
    events: tuple[Event, ...]
    """The last events, oldest first."""
    journal_error: str
    """Why the journal can't be written, empty if it can."""
    records: Callable[[], Sequence[JournalRecord]]
    """Reads the journal, oldest record first."""
    orders: Callable[[], Sequence[Order]]
    """Reads all orders, oldest first. Raises ``PortError`` if this fails."""
    order_book: Callable[[], str]
    """Returns the identity of the order book (``journal.orderbook.identity``)."""
    metrics: Callable[[], bytes]
    """Returns the metrics in the text format 0.0.4 of Prometheus."""
    fleet: FleetStatus | None = None
    """The reports of all clusters, None if this daemon is not part of a fleet."""
    dump_work: DumpWork | None = None
    """None if this daemon takes no dumps."""
    cycle_error: str = ""
    """The type of the error that has ended the last cycle, empty if that cycle has finished."""

    @property
    def zone(self) -> str | None:
        """Return the time zone of the site, None before valid manifests were read."""
        return self.status.zone if self.status and self.status.revision is not None else None

    def named(self, text: str) -> Named:
        """Return the guest or service that a person means.

        Raises:
            AmbiguousNameError: if the text fits several.
        """
        return resolve(text, self.source, self.plan)

    def local(self, text: str) -> str:
        """Return a message with its times in the time zone of the site."""
        return with_local_times(text, self.zone or "UTC", self.now)
