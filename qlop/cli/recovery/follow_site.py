"""Give the orders for the restore of a site, and wait for its guests. Without a daemon, do the work."""

import asyncio
import time
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Final

from pydantic import TypeAdapter

from qlop.cli import daemon_client, options, order_options, read_cluster, terminal
from qlop.cli.daemon_client import DaemonReply
from qlop.cli.order_options import OrderOptions
from qlop.cli.terminal import CommandError
from qlop.controller.cycle import CycleResult
from qlop.controller.site_restore import duration, site_orders
from qlop.controller.site_restore.shown_work import ShownWork
from qlop.controller.site_restore.site_plan import SitePlan
from qlop.controller.site_restore.unprotected import Unprotected, unprotected
from qlop.model.history.records import History
from qlop.model.ids import GuestName
from qlop.model.orders.orders import NO_END, Head
from qlop.model.plan.plan import Plan
from qlop.render import site_progress, site_restore
from qlop.render.order_progress import Stage
from qlop.render.site_progress import EndWatch, GuestProgress, SiteProgress
from qlop.wiring import for_commands

POLL_S: Final = 1.0
SILENT_MAX: Final = timedelta(seconds=20)
ORDERED_FOR: Final = timedelta(days=3)
"""A large site needs more than a day. A later run gives the orders that have ended again."""


def signer(given: OrderOptions) -> Callable[[], Head]:
    """Return what signs the orders. Their common time shows that they were given together."""
    at = datetime.now(UTC)

    def sign() -> Head:
        head = order_options.head(given, default=ORDERED_FOR)
        head["at"] = at
        return head

    return sign


class _Follower:
    """Gives the orders when the journal allows it, and then shows the progress."""

    def __init__(self, plan: SitePlan, given: OrderOptions, on_given: Callable[[], None]) -> None:
        self.is_given, self._on_given = not site_orders.orders(plan, signer(given)), on_given
        if self.is_given:
            on_given()
        self.last = SiteProgress(at=datetime.now(UTC), guests={})
        self._plan, self._given, self._began_s = plan, given, time.monotonic()
        coming = [row.name for row in plan.guests if not row.stays]
        self._end, self._meter = EndWatch(coming), duration.RateMeter(plan.guests)
        self._shown: dict[GuestName, str] = {}
        self._unsure_since: dict[GuestName, datetime] = {}

    def give(self, history: History) -> bool:
        """Give the orders if the journal knows the missing guests, and return whether it does.

        Raises:
            CommandError: if it has not learned of them for too long.
        """
        if site_orders.is_recorded(self._plan, history):
            orders = site_orders.orders(self._plan, signer(self._given), history)
            order_options.deliver(orders, self._given)
            self.is_given = True
            self._on_given()
        elif time.monotonic() - self._began_s > site_progress.PATIENCE.total_seconds():
            raise CommandError(
                "The restore has not begun, because qlop has not recorded in time that the guests"
                " are missing. Nothing was changed.",
                "Run this command again. If the service qlop runs on this machine, first restart it"
                " with `systemctl restart qlop`, so that it reads the backups again.",
            )
        return self.is_given

    def is_over(self, found: SiteProgress) -> bool:
        """Show what is new, and return whether the waiting is over."""
        found = site_restore.with_shown_holds(self._plan.guests, found)
        rate, self.last = self._meter.rate, found
        self._meter.note(found)
        for name in self._end.names:
            guest = found.guests.get(name)
            is_news = guest is not None and (
                guest.restoring_since or guest.is_error or guest.stage is Stage.DONE
            )
            if guest is not None and is_news and self._shown.get(name) != guest.message:
                self._shown[name] = guest.message
                terminal.show_note(f"{name}: {guest.message}")
            self._tell_waiting(name, guest, found.at)
        if self._meter.rate is not None and self._meter.rate != rate:
            total = duration.predicted(self._plan.guests, self._meter.rate)
            line = site_restore.time_line(total, self._meter.rate, is_measured=True)
            terminal.show_on_stderr([line])
        return self._end.is_over(found)

    def _tell_waiting(self, name: GuestName, guest: GuestProgress | None, now: datetime) -> None:
        """Say once why a guest makes no progress, so that the command never waits silently."""
        if guest is None or guest.stage is not Stage.UNSURE:
            self._unsure_since.pop(name, None)
        elif now - self._unsure_since.setdefault(name, now) > SILENT_MAX:
            terminal.show_note(f"{name} is waiting. {guest.message}")
            self._unsure_since[name] = NO_END


def follow(
    plan: SitePlan, given: OrderOptions, *, wait: bool, on_given: Callable[[], None] = lambda: None
) -> SiteProgress:
    """Give the orders of a plan. With ``wait``, return only when no guest makes progress."""
    follower = _Follower(plan, given, on_given)
    socket = options.socket_of(given.config, given.overrides)
    if daemon_client.ask(socket, "time-zone") is None:
        asyncio.run(_carry_out(follower, plan, given, wait=wait))
        return follower.last
    while not follower.is_given:
        follower.give(_history(given))
    adapter = TypeAdapter(SiteProgress)
    while wait:
        time.sleep(POLL_S)
        reply = daemon_client.ask(socket, "progress")
        if isinstance(reply, DaemonReply):
            found = replace(adapter.validate_python(reply.document), at=datetime.now(UTC))
        else:  # It may be restarting.
            silent = GuestProgress(Stage.UNSURE, (reply or daemon_client.NO_DAEMON).message)
            guests = {row.name: silent for row in plan.guests}
            found = SiteProgress(at=datetime.now(UTC), guests=guests)
        wait = not follower.is_over(found)
    return follower.last


def not_protected(given: OrderOptions) -> list[Unprotected]:
    """Read the cluster again, and return the protections that are not in place."""
    settings = options.settings_of(given.config, given.overrides)
    has_daemon = daemon_client.ask(settings.socket_file, "time-zone") is not None
    return list(unprotected(read_cluster.read(settings)[0], has_daemon=has_daemon))


def _history(given: OrderOptions) -> History:
    """Return the journal after a pause, in which the daemon may have written to it."""
    time.sleep(POLL_S)
    seen = read_cluster.read_complete(options.settings_of(given.config, given.overrides))
    return seen[0].history


async def _carry_out(
    follower: _Follower, plan: SitePlan, given: OrderOptions, *, wait: bool
) -> None:
    """Run cycles. They change nothing before the orders, and later only what the plan showed."""
    settings, errors = options.settings_of(given.config, given.overrides), list[Exception]()
    shown = ShownWork(plan)
    async with for_commands.read_write(settings, lambda _: None) as parts:

        def allow(found: Plan) -> Plan:
            is_allowed = follower.is_given and wait
            return shown.part_of(found) if is_allowed else replace(found, actions=())

        def on_cycle(result: CycleResult, _: float) -> None:
            if not follower.is_given:
                if follower.give(parts.cycle_runner.history()):
                    parts.triggers.request_cycle()
            elif not wait:
                parts.stop()
            elif result.source is not None and result.plan is not None:
                dumps = parts.dumps.statuses() if parts.dumps is not None else ()
                status = shown.without_rest(result.status, result.plan)
                if follower.is_over(site_progress.progress(result.source, status, dumps)):
                    parts.stop()

        def on_error(error: Exception) -> None:
            errors.append(error)
            parts.stop()

        parts.cycle_runner.allow = allow
        await parts.run(on_cycle=on_cycle, on_error=on_error)
    if errors:
        raise errors[0]
