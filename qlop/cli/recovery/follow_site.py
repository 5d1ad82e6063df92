"""Give the orders for the restore of a site, and wait for its guests. Without a daemon, do the work."""

import asyncio
from collections.abc import Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Final

from pydantic import TypeAdapter

from qlop.cli import options, order_options
from qlop.cli.client import daemon_client, usable_manifests
from qlop.cli.client.daemon_poll import DaemonPoll, WaitEndedError
from qlop.cli.order_options import OrderOptions
from qlop.cli.own_reads import own_cycles, read_cluster
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cycle.controller.cycle import CycleResult
from qlop.daemon.wiring import for_commands
from qlop.model.history.records import History
from qlop.model.ids import GuestName
from qlop.model.orders.orders import Head
from qlop.model.plan.plan import Plan
from qlop.model.status.order_state import Stage
from qlop.recovery.site_restore import duration, site_orders
from qlop.recovery.site_restore.shown_work import ShownWork
from qlop.recovery.site_restore.site_plan import SitePlan
from qlop.recovery.site_restore.unprotected import Unprotected, unprotected
from qlop.reporting.render import site_progress, site_restore
from qlop.reporting.render.site_progress import EndWatch, GuestProgress, SiteProgress

POLL_S: Final = 1.0
SILENT_MAX: Final = timedelta(seconds=20)
_PROGRESS: Final = TypeAdapter(SiteProgress)
_AGAIN: Final = "Orders that were given stay. To continue, run this command again."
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

    def __init__(
        self, plan: SitePlan, given: OrderOptions, on_given: Callable[[], None], poll: DaemonPoll
    ) -> None:
        self._poll = poll
        self._labels = order_options.labels_at(given)
        self.is_given, self._on_given = not site_orders.orders(plan, signer(given)), on_given
        if self.is_given:
            on_given()
        self.last = SiteProgress(at=datetime.now(UTC), guests={})
        self._plan, self._given, self._began_s = plan, given, poll.now()
        coming = [row.name for row in plan.guests if not row.stays]
        self._end, self._meter = EndWatch(coming), duration.RateMeter(plan.guests)
        self._shown: dict[GuestName, str] = {}
        self._unsure_since: dict[GuestName, datetime | None] = {}
        """None after the command has said why the guest waits."""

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
        elif self._poll.now() - self._began_s > site_progress.PATIENCE.total_seconds():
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
                terminal.show_note(f"{self._labels.of(name)}: {self._labels.text(guest.message)}")
            self._tell_waiting(name, guest, found.at)
        if self._meter.rate is not None and self._meter.rate != rate:
            total = duration.predicted(self._plan.guests, self._meter.rate)
            line = site_restore.time_line(total, self._meter.rate, is_measured=True)
            terminal.show_on_stderr([line])
        paused = timedelta(seconds=self._poll.paused_s)
        return self._end.is_over(replace(found, at=found.at - paused))

    def give_up(self) -> None:
        """Keep the guests that were done. The state of the others is unknown."""
        unknown = GuestProgress(Stage.UNSURE, "Its state is unknown without the daemon.")
        guests = dict.fromkeys(self._end.names, unknown)
        for name, guest in self.last.guests.items():
            if name not in guests or guest.stage is Stage.DONE:
                guests[name] = guest
        self.last = replace(self.last, guests=guests)

    def _tell_waiting(self, name: GuestName, guest: GuestProgress | None, now: datetime) -> None:
        """Say once why a guest makes no progress, so that the command never waits silently."""
        if guest is None or guest.stage is not Stage.UNSURE:
            self._unsure_since.pop(name, None)
            return
        since = self._unsure_since.setdefault(name, now)
        if since is not None and now - since > SILENT_MAX:
            terminal.show_note(f"{self._labels.of(name)} is waiting. {guest.message}")
            self._unsure_since[name] = None


def follow(
    plan: SitePlan, given: OrderOptions, *, wait: bool, on_given: Callable[[], None] = lambda: None
) -> tuple[SiteProgress, bool]:
    """Give the orders of a plan. With ``wait``, return only when no guest makes progress.

    The second result is False if the daemon was lost, so that the progress may be outdated.
    """
    poll = DaemonPoll.of(given.config, given.overrides, afterwards=_AGAIN)
    follower = _Follower(plan, given, on_given, poll)
    if not poll.has_daemon():
        asyncio.run(_carry_out(follower, plan, given, wait=wait))
        return follower.last, True
    settings = options.settings_of(given.config, given.overrides)
    while not follower.is_given:
        poll.pause(POLL_S)
        poll.ask("status")  # Only a daemon that works records the missing guests.
        follower.give(read_cluster.read_complete(settings)[0].history)
    try:
        while wait:
            poll.pause(POLL_S)
            found = _PROGRESS.validate_python(poll.ask("progress").document)
            wait = not follower.is_over(replace(found, at=datetime.now(UTC)))
    except WaitEndedError as error:
        terminal.show_error(str(error), error.remedy)
        follower.give_up()
        return follower.last, False
    return follower.last, True


def not_protected(given: OrderOptions) -> list[Unprotected]:
    """Read the cluster again, and return the protections that are not in place."""
    settings = options.settings_of(given.config, given.overrides)
    has_daemon = daemon_client.ask(settings.socket_file, "time-zone") is not None
    return list(unprotected(read_cluster.read(settings)[0], has_daemon=has_daemon))


async def _carry_out(
    follower: _Follower, plan: SitePlan, given: OrderOptions, *, wait: bool
) -> None:
    """Run cycles. They change nothing before the orders, and later only what the plan showed."""
    settings = options.settings_of(given.config, given.overrides)
    shown = ShownWork(plan)
    async with for_commands.read_write(settings, await usable_manifests.find(settings)) as parts:

        def allow(found: Plan) -> Plan:
            is_allowed = follower.is_given and wait
            return shown.part_of(found) if is_allowed else replace(found, actions=())

        def is_over(result: CycleResult) -> bool:
            if not follower.is_given:
                if follower.give(parts.cycle_runner.history()):
                    parts.triggers.request_cycle()
                return False
            if not wait:
                return True
            if result.inputs is None or result.plan is None:
                return False
            dumps = parts.dumps.statuses() if parts.dumps is not None else ()
            status = shown.without_rest(result.status, result.plan)
            return follower.is_over(site_progress.progress(result.inputs, status, dumps))

        parts.cycle_runner.allow = allow
        await own_cycles.run(parts, is_over)
