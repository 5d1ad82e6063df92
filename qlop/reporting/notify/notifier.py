"""Deliver notices to each destination in a task of its own. Cycles never wait for this."""

import asyncio
import math
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Final

import structlog

from qlop.adapters.settings.reporting import NotifySettings
from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.adapters.system import progress
from qlop.model.bugs import Part, PartKind, attempt, contained
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import PlanInput
from qlop.model.status.problem import Problem
from qlop.model.status.renamed_guests import new_subjects
from qlop.model.status.status import NOTIFICATION_FAILED, Status
from qlop.model.times.pauses import grown
from qlop.reporting.notify import bare, destination, former_keys, message, outbox, repeats
from qlop.reporting.notify.destination import Destination
from qlop.reporting.notify.message import Message, Sender
from qlop.reporting.notify.parts import Refused
from qlop.reporting.notify.tracker import Tracker
from qlop.reporting.problems.find import problems_of

RETRY_MAX_S: Final = 300.0
PROCESSES_MAX: Final = 3
"""Each sending process needs about 60 MiB."""

_CHOICE: Final = Part(PartKind.MESSAGE, "the ends and updates of sent problems")
_KEYS: Final = Part(PartKind.MESSAGE, "the problems of renamed guests")
_WORDING: Final = Part(PartKind.MESSAGE, "the wording of messages")
_MEMORY: Final = Part(PartKind.MESSAGE, "the file of sent messages")

log = structlog.get_logger(__name__)


@dataclass(slots=True, kw_only=True)
class _Delivery:
    """The task that sends to one destination, and why its last attempt failed."""

    destination: Destination
    task: asyncio.Task[None] | None = None
    failure: str = ""


class Notifier:
    """Reports the problems in each status that it gets while ``run`` runs."""

    def __init__(
        self,
        settings: NotifySettings,
        store: StateStore,
        send: Callable[[Destination, Message], Awaitable[str]] = destination.send,
        *,
        takes_over: bool = False,
    ) -> None:
        self._settings = settings
        self._send = send
        self._file = StateFile(store, table.NOTIFICATIONS, outbox.Outbox)
        self._tracker = Tracker(settings)
        self._bare = bare.BareTracker(settings)
        self._outbox = attempt(_MEMORY, lambda: outbox.load(store), outbox.Outbox())
        if takes_over:
            self._outbox.forget(outbox.OF_ONE_MACHINE)
        self._sender = Sender()
        self._group: asyncio.TaskGroup | None = None
        self._deliveries: dict[str, _Delivery] = {}
        self._processes = progress.Turns(PROCESSES_MAX)
        self._first_read_s: float | None = None

    async def run(self) -> None:
        """Deliver until this is cancelled."""
        if self._settings.urls is None:
            return
        try:
            async with asyncio.TaskGroup() as self._group:
                await progress.rest(asyncio.Future())
        finally:
            self._group = None
            for delivery in self._deliveries.values():
                delivery.task = None

    def note(
        self,
        status: Status,
        cluster: str,
        inputs: PlanInput | None = None,
        problems: Sequence[Problem] | None = None,
    ) -> None:
        """Save the new notices after a cycle, and start their delivery."""
        if self._group is None:
            return
        self._sender = Sender(name=cluster, zone=status.zone, page_url=self._settings.page_url)
        current = {one.id: one for one in destination.destinations(self._settings)}
        self._outbox.use_destinations(current)
        now_s = asyncio.get_running_loop().time()
        before = self._stored_state()
        if problems is None:
            problems = problems_of(status)
        with contained(_KEYS):
            former_keys.follow_renames(self._outbox, problems, new_subjects(status))
            former_keys.follow(self._outbox, problems, self._read_for_s(status, now_s))
        with contained(Part(PartKind.MESSAGE, "the accepted outages")):
            problems = repeats.marked(problems, status, self._outbox)
        self._bare.note(problems, now_s)
        with contained(_CHOICE) as choice:
            self._tracker.note(status, self._outbox, now_s, inputs, problems)
        if choice.has_failed:
            self._bare.add_due(problems, status, self._outbox, now_s)
        if before != self._stored_state():
            self._save()
        for removed in self._deliveries.keys() - current.keys():
            if task := self._deliveries.pop(removed).task:
                task.cancel()
        for one in current.values():
            delivery = self._deliveries.setdefault(one.id, _Delivery(destination=one))
            delivery.destination = one
            if delivery.task is None and self._outbox.waiting(one.id)[0]:
                delivery.task = self._group.create_task(self._deliver(delivery))

    async def send_outages(self, status: Status) -> None:
        """Send the new outages of one status without their delay, instead of ``run``."""
        name = (status.desired and status.desired.cluster.name) or "qlop"
        self._sender = Sender(name=name, zone=status.zone, page_url=self._settings.page_url)
        current = destination.destinations(self._settings)
        self._outbox.use_destinations([to.id for to in current])
        outages = [problem for problem in problems_of(status) if problem.outage is not None]
        if status.lacks_plan:
            outages = [*map(_if_still_failing, outages)]
        self._bare.note(outages, 0.0)
        self._bare.add_due(outages, status, self._outbox, math.inf)
        self._save()
        await asyncio.gather(*(self._attempt(_Delivery(destination=to)) for to in current))

    def _stored_state(self) -> tuple[object, ...]:
        box = self._outbox
        return dict(box.reported), box.has_first_protections, box.end, box.accepted

    def _read_for_s(self, status: Status, now_s: float) -> float:
        """Return for how long the cluster has been readable."""
        if self._first_read_s is None or not status.is_read:
            self._first_read_s = now_s
        return now_s - self._first_read_s

    def findings(self) -> tuple[Finding, ...]:
        """Return a warning for each destination that fails."""
        texts = [
            f"Notifications to {one.destination.name} fail: {one.failure}."
            for one in self._deliveries.values()
            if one.failure
        ]
        hint = "qlop keeps the messages and tries again. To check: `qlop notify test`"
        return tuple(Finding.warning(NOTIFICATION_FAILED, text, hint=hint) for text in texts)

    @progress.watched(destination.SENDING)
    async def _deliver(self, delivery: _Delivery) -> None:
        """Wait for more notices, then send all as one message until that works."""
        pause_s = self._settings.group_wait.total_seconds()
        await progress.rest(asyncio.sleep(pause_s))
        while True:
            with contained(destination.SENDING) as block:
                block.has_worked = await self._attempt(delivery)
                if block.has_worked:
                    break
            pause_s = grown(pause_s, RETRY_MAX_S)
            await progress.rest(asyncio.sleep(pause_s))
        delivery.task = None

    async def _attempt(self, delivery: _Delivery) -> bool:
        to = delivery.destination
        async with self._processes:
            (notices, forgotten), end = self._outbox.waiting(to.id), self._outbox.end
            with contained(Part(PartKind.MESSAGE, "which messages are outdated")):
                for one in [*filter(self._tracker.is_obsolete, notices)]:
                    notices.remove(one)
                    self._outbox.reported.pop(one.problem.key, None)  # If it returns, it is new.
            if not notices:
                self._outbox.note_delivery(to.id, end)
                self._save()
                return True
            composed = bare.message(notices, self._sender.name)
            with contained(_WORDING):
                composed = message.compose(notices, self._sender, forgotten)
            failure = await self._send(to, composed)
            if isinstance(failure, Refused):
                shorten = partial(message.short_forms, notices, self._sender, forgotten)
                forms = attempt(_WORDING, shorten, list[Message]())
                failure = await self._send_short(to, composed, forms, failure)
            delivery.failure = failure
        if delivery.failure:
            log.warning("notification not sent", to=to.name, error=delivery.failure)
            return False
        self._outbox.note_delivery(to.id, end)
        self._save()
        log.info("notification sent", to=to.name, title=composed.title)
        return True

    async def _send_short(
        self, to: Destination, whole: Message, forms: Sequence[Message], refusal: Refused
    ) -> str:
        """Send the first short form that the server accepts. Return why that failed.

        A server that refuses all forms is down. Such an outage may end between two forms, so the
        whole message gets one more attempt.
        """
        for form in forms:
            failure = await self._send(to, form)
            if not failure and await self._send(to, whole):
                log.warning("notification shortened", to=to.name, error=refusal)
            if not isinstance(failure, Refused):
                return failure
        return refusal

    def _save(self) -> None:
        """Save the outbox. If the disk is full, messages are still sent."""
        with contained(_MEMORY):
            self._file.save(self._outbox)


def _if_still_failing(outage: Problem) -> Problem:
    """Return an outage whose advice assumes a bug. After one kill, qlop works again at once."""
    condition = (
        "qlop is starting again. If `qlop status` is current, follow only its advice. If not:"
    )
    text = f"{condition} {outage.below_title or outage.message}"
    return replace(outage, below_title=text.rstrip())
