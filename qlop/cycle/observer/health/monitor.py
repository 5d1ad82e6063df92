"""Run health checks, each with its own interval and independently of the cycles.

Checks and cycles never wait for each other. The number of parallel checks and the duration of
each one are limited. Few agents are checked at a time, because an agent that does not answer
blocks a worker of PVE for three seconds.
"""

import asyncio
import heapq
import itertools
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from typing import NoReturn

from qlop.adapters.pve.reads.guest_prober import GuestProber
from qlop.adapters.pve.reads.node_addresses import NodeAddresses
from qlop.adapters.secrets.store import SecretStore
from qlop.adapters.system import progress
from qlop.cycle.observer.health import ask, check_state, reach
from qlop.cycle.observer.health.address_book import AddressBook
from qlop.cycle.observer.health.checked_guest import CheckedGuest
from qlop.cycle.observer.health.guests_to_check import checked_guests, is_managed, listed_guests
from qlop.cycle.observer.health.programs import Programs
from qlop.cycle.observer.health.renamed_guests import awaiting_rename
from qlop.cycle.observer.health.starts import Starts
from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Downtime
from qlop.model.action.verb import Verb
from qlop.model.bugs import Hides, Part, PartKind, contained
from qlop.model.desired.state import Desired
from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import Power
from qlop.model.guest.health import (
    Answer,
    Condition,
    Health,
    Reply,
    RunningCheck,
)
from qlop.model.guest.impact import Impact
from qlop.model.history.records import AnyIntended, History, Intended, Outcome
from qlop.model.ids import Upid, VmId
from qlop.model.observed.listed_checks import guests_of
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.renames import Renamings
from qlop.model.reading import Known
from qlop.ports import Clock, GuestLogins, Prober, PveApi

PROBES = 64
"""The number of parallel connections. Each takes milliseconds, or its timeout."""

AGENTS = 3
"""The number of parallel calls of guest agents. A node has three workers by default, and all
guests may be on one node."""

_CHANGING = frozenset(
    verb
    for verb, traits in TRAITS.items()
    if traits.brings_up or traits.downtime is Downtime.BY_IMPACT
)
"""After these actions the last health of a guest is outdated."""

_STARTS = frozenset({"qmstart", "vzstart"})
_POLL_S = 0.05
_RESULTS = Part(PartKind.READ, "the results of health checks", Hides.OUTAGES)
_PAUSE_AFTER_BUG = timedelta(seconds=15)


class HealthMonitor:
    """The health of all guests. ``run`` keeps it up to date."""

    def __init__(
        self,
        api: PveApi,
        prober: Prober,
        clock: Clock,
        *,
        on_change: Callable[[], None] = lambda: None,
        find_cause: Callable[[VmId], Awaitable[bool]] | None = None,
        read_again: Callable[[VmId], Awaitable[None]] | None = None,
        copy_prober: Callable[[CheckedGuest], Prober] | None = None,
        secrets: SecretStore | None = None,
        history: Callable[[], History] = History,
        cluster_ahead: Callable[[], timedelta] = timedelta,
    ) -> None:
        """Check guests with ``prober``, and read agents and addresses with ``api``.

        Copies on the test network are checked with ``copy_prober``, by default through a VM on that
        network. ``find_cause`` looks into a guest whose check has failed, and returns whether it has
        found work for a cycle. ``read_again`` reads the configuration of a guest that may have
        another address now. ``history`` knows the changes from before the start of this process.
        """

        def through_runner(copy: CheckedGuest) -> Prober:
            assert copy.runner is not None, "only copies are checked through another VM"
            return GuestProber(api, clock, copy.runner, copy.gateways)

        self._book = AddressBook(clock.now)
        self._history = history
        self._cluster_ahead = cluster_ahead
        self._seen_at = clock.now()
        """The time of the previous observation."""
        self._runner = ask.CheckRunner(
            api,
            prober,
            NodeAddresses(api, clock),
            probes=PROBES,
            agents=AGENTS,
            secrets=secrets or SecretStore(),
            copy_prober=copy_prober or through_runner,
            book=self._book,
        )
        self._clock = clock
        self._on_change = on_change
        self._find_cause = find_cause
        self._read_again = read_again
        self._guests: dict[VmId, CheckedGuest] = {}
        self._away: dict[VmId, CheckedGuest] = {}
        """The guests of the file of checks that can't be checked now, as during their restore."""
        self._due: list[tuple[datetime, VmId, int, int]] = []
        """A heap of the next checks: time, guest, index of the check, turn of the guest."""
        self._turns = itertools.count(1)
        """No turn occurs twice, so a VMID with new checks drops the waiting ones."""
        self._is_changed = asyncio.Event()
        """Set when ``_due`` has changed."""
        self._has_lost_checks = False
        """Whether a bug has ended ``run``, and with it the checks that had left ``_due``."""
        self._shown: Mapping[VmId, Health] = {}
        self._whole: Mapping[VmId, Health] = {}
        self._entries: tuple[ChecksEntry, ...] = ()
        self._listed: Mapping[VmId, ChecksEntry] = {}
        self._starts: set[Upid] = set()
        self._stale = False
        self._source: tuple[Desired, Mapping[VmId, ObservedGuest]] | None = None
        self._renames: Renamings = ()
        self._may_have_worked_at: dict[VmId, datetime] = {}

    def allow_programs(self, logins: GuestLogins | None) -> None:
        """Also run the checks inside guests. Only a process that may change them does this."""
        self._runner.programs = Programs(self._clock, logins)

    def health(
        self, desired: Desired, observed: Observed, renames: Renamings = ()
    ) -> Mapping[VmId, Health]:
        """Update the list of guests to check, and return their health by the checks that decide.

        This is the same object until something changes.
        """
        before = self._source if renames == self._renames else None
        starts = Starts(observed, self._history, self._cluster_ahead())
        self._note_start_tasks(starts)
        if before is None or before[0] is not desired or before[1] is not observed.guests:
            renamed = awaiting_rename(desired, observed)
            self._listed = {**renamed, **self._unmanaged(desired, observed)}
            listed = listed_guests(self._listed, observed)
            wanted = listed | checked_guests(desired, observed, renames)
            self._remove_others(wanted, starts, is_same_wish=bool(before and before[0] is desired))
            is_new_wish = before is not None and before[0] is not desired
            for checked in wanted.values():
                self._update(checked, starts, is_new_wish=is_new_wish)
            self._source = desired, observed.guests
            self._renames = renames
        self._follow(starts)
        if self._stale:
            deciding = self._deciding_health()
            if deciding != self._shown:
                self._shown = deciding
            whole = self._whole_health(deciding)
            if whole != self._whole:
                self._whole = whole
            self._stale = False
        return self._shown

    def added_to(
        self,
        observed: Observed,
        desired: Desired,
        renames: Renamings = (),
        entries: tuple[ChecksEntry, ...] = (),
    ) -> Observed:
        """Return an observation with the health of all guests, also of those in ``entries``."""
        if entries is not self._entries:
            self._entries, self._source = entries, None
        health = self.health(desired, observed, renames)
        return replace(
            observed, health=health, reported_health=self._whole, listed_checks=self._listed
        )

    def _note_start_tasks(self, starts: Starts) -> None:
        """Begin the checks that only report again. PVE HA starts a guest between two cycles."""
        if not starts.observed.has_tasks:
            return
        tasks = {task.upid: task for task in starts.observed.tasks if task.verb in _STARTS}
        for task in (tasks[upid] for upid in tasks.keys() - self._starts):
            checked = self._guests.get(task.vmid) if task.vmid else None
            if checked is not None and not checked.deciding:
                checked.note_start(starts.time_of(task))
                self._begin(checked)
        self._starts = set(tasks)

    def _follow(self, starts: Starts) -> None:
        """Note the addresses and the uptimes in an observation."""
        observed = starts.observed
        self._book.follow(observed)
        for vmid, checked in self._guests.items():
            if checked.report.addresses and (report := observed.usage.addresses.get(vmid)):
                checked.report.compare(checked.cards, report)
            if checked.may_have_started_at and not checked.is_unread and starts.boot_of(vmid):
                checked.may_have_started_at = None
                checked.note_start(starts.last_of(vmid))
        self._seen_at = observed.taken_at

    def _unmanaged(self, desired: Desired, observed: Observed) -> Mapping[VmId, ChecksEntry]:
        found = guests_of(self._entries, observed.guests)
        return {
            vmid: entry
            for vmid, entry in found.items()
            if not is_managed(observed.guests[vmid], desired)
        }

    def answer_times(
        self, listed_at: datetime
    ) -> tuple[dict[VmId, datetime], dict[VmId, timedelta]]:
        """Return when each guest has answered its checks, and how long this counts."""
        times, periods = {}, {}
        for vmid, checked in self._readable():
            if checked.answered is not None:
                times[vmid], periods[vmid] = checked.answered
            elif all(isinstance(check, RunningCheck) for check in checked.checks):
                times[vmid] = listed_at
        return times, periods

    def touch(self, vmid: VmId, acted_at: datetime | None = None) -> None:
        """Check a guest again, because it was started or changed.

        ``acted_at`` is the start of the action, if there was one.
        """
        checked = self._guests.get(vmid)
        if checked is not None:
            checked.note_start(self._clock.now())
            self._begin(checked, acted_at)

    def recheck(self, vmids: frozenset[VmId]) -> None:
        """Check the guests at once for which a healing step has just become due.

        Their failures are in doubt until the new answers arrive. Those of other guests always are.
        """
        for vmid, checked in self._guests.items():
            if checked.is_rechecked != (vmid in vmids):
                checked.is_rechecked, self._stale = vmid in vmids, True
                if checked.is_rechecked:
                    checked.passed.clear()
                    checked.progress = [
                        *map(check_state.rechecked, checked.checks, checked.progress, strict=False)
                    ]
                    self._schedule(checked, self._clock.now())

    def note_end(self, intended: AnyIntended, outcome: Outcome = Outcome.SUCCEEDED) -> None:
        """Check a guest again after an action that may have changed its health.

        A change that needs a reboot has no effect yet. A VM in a new VLAN can't answer before that
        reboot, which would wait for the answer. An action that could not be sent, and a write that
        PVE refuses, are repeated so often that the checks would never have a result.
        """
        if not isinstance(intended, Intended) or outcome is Outcome.SUPERSEDED:
            return
        if intended.verb is Verb.CONFIGURE and outcome is Outcome.FAILED:
            return
        is_pending = intended.verb is Verb.CONFIGURE and intended.impact is Impact.REBOOT
        is_pending = is_pending or expect.UNBOOTED.is_in(intended)
        has_effect = intended.impact >= Impact.HOT or intended.verb is Verb.PROVISION
        if intended.verb in _CHANGING and has_effect and not is_pending:
            self.touch(intended.vmid, intended.at)

    async def run(self) -> NoReturn:
        """Run all checks at their intervals. Never returns."""
        if self._has_lost_checks:
            for checked in self._guests.values():
                self._schedule(checked, self._clock.now())
            self._has_lost_checks = False
        try:
            await self._launch_forever()
        except Exception:
            self._has_lost_checks = True
            raise

    async def _launch_forever(self) -> NoReturn:
        async with asyncio.TaskGroup() as group:
            while True:
                self._is_changed.clear()
                pause = self._launch(group)
                try:
                    async with asyncio.timeout(pause):
                        await progress.rest(self._is_changed.wait())
                except TimeoutError:
                    continue

    async def wait_until_known(self, at_most: timedelta) -> None:
        """Run checks until the health of every running guest is known, instead of ``run``.

        This returns after ``at_most``, because a guest that does not answer stays unknown for
        long.
        """
        waited, pause = timedelta(), timedelta(seconds=_POLL_S)
        async with asyncio.TaskGroup() as group:
            checking = group.create_task(self.run(), name="checks")
            while waited < at_most and any(map(_is_open, self._guests.values())):
                await self._clock.sleep(pause)
                waited += pause
            checking.cancel()

    def _remove_others(
        self, wanted: Mapping[VmId, CheckedGuest], starts: Starts, *, is_same_wish: bool
    ) -> None:
        """Stop checking the guests that are not wanted, unless PVE has only failed to show them."""
        observed = starts.observed
        listed = {entry.vmid for entry in self._entries}
        for vmid in self._guests.keys() - wanted.keys():
            guest = observed.guests.get(vmid)
            known = self._guests[vmid]
            is_unread = not (isinstance(guest.config, Known) if guest else observed.complete)
            self._stale = True
            if not (is_unread and (is_same_wish if known.is_managed else vmid in listed)):
                self._away[vmid] = self._guests.pop(vmid)
                continue
            known.is_unread = True
            if guest is not None:
                known.node = guest.node
                self._take_power(known, guest.power, starts)
        for vmid in self._away.keys() - listed:
            del self._away[vmid]

    def _update(self, checked: CheckedGuest, starts: Starts, *, is_new_wish: bool) -> None:
        """Check a guest with its latest data. A new check in a manifest begins a start period."""
        vmid = checked.vmid
        now = self._clock.now()
        known = self._guests.get(vmid)
        if known is not None:
            known.follow(checked, now)
            if known.is_like(checked):
                if known.is_locked and not checked.is_locked:
                    known.progress = [
                        *map(check_state.unlocked, known.checks, known.progress, strict=False)
                    ]
                    self._stale = True
                self._stale |= known.is_unread
                known.is_locked = checked.is_locked
                known.is_unread = False
                self._take_power(known, checked.power, starts)
                return
            checked.report = known.report
            checked.found_card = known.found_card
            has_new_address = known.address != checked.address and not checked.is_stated
            is_start = has_new_address or known.was_off
            checked.started_at = now if is_start else known.started_at
        earlier = self._away.pop(vmid, known)
        if earlier is not None and earlier.checks == checked.checks:
            checked.ever_passed = earlier.ever_passed
        old_checks = earlier.checks if earlier is not None else ()
        if is_new_wish and any(check not in old_checks for check in checked.checks):
            checked.started_at = now  # The same commit may install the application.
        checked.since = self._may_have_worked_at[vmid] = now
        self._begin_unseen(checked, starts)
        self._guests[vmid] = checked

    def _take_power(self, known: CheckedGuest, power: Power, starts: Starts) -> None:
        """Note the power of a guest. A return from unknown is a start only if PVE shows one."""
        vmid = known.vmid
        now = self._clock.now()
        before = known.power
        running_at = self._seen_at if before is Power.RUNNING else known.running_at
        is_late = power is Power.UNKNOWN and starts.observed.is_online(known.node)
        known.running_at = running_at if is_late else None
        if power is before:
            return
        known.power = power
        known.since = now
        self._stale = True
        if before is Power.UNKNOWN and running_at is None:  # No check has run meanwhile.
            self._may_have_worked_at[vmid] = now
        if power is not Power.RUNNING:
            known.was_off |= _is_off(power)
            return
        del self._guests[vmid]  # After a bug, the next cycle adds it again.
        if known.was_off:
            known.note_start(now)
            self._begin(known)
        elif running_at is None:
            self._begin_unseen(known, starts)
        elif (started_at := starts.last_of(vmid)) > running_at:
            known.note_start(started_at)
            self._begin(known)
        known.was_off = False
        self._guests[vmid] = known

    def _begin_unseen(self, checked: CheckedGuest, starts: Starts) -> None:
        """Begin the checks of a guest that may have booted while qlop did not see it."""
        is_open = checked.power is Power.RUNNING and starts.boot_of(checked.vmid) is None
        checked.may_have_started_at = self._clock.now() if is_open else None
        checked.was_off = _is_off(checked.power)
        checked.note_start(starts.last_of(checked.vmid))
        self._begin(checked)

    def _begin(self, checked: CheckedGuest, acted_at: datetime | None = None) -> None:
        now = self._clock.now()
        checked.begin(now, acted_at)
        self._stale = True
        self._schedule(checked, now)

    def _schedule(self, checked: CheckedGuest, now: datetime) -> None:
        checked.turn = next(self._turns)
        if checked.is_asked:
            for number, check in enumerate(checked.checks):
                if not isinstance(check, RunningCheck):
                    heapq.heappush(self._due, (now, checked.vmid, number, checked.turn))
        self._is_changed.set()

    def _launch(self, group: asyncio.TaskGroup) -> float | None:
        """Start the checks that are due. Return the number of seconds until the next one."""
        now = self._clock.now()
        while self._due:
            due, vmid, number, turn = self._due[0]
            checked = self._guests.get(vmid)
            if checked is None or checked.turn != turn or not checked.is_asked:
                heapq.heappop(self._due)
                continue
            if due > now:
                return (due - now).total_seconds()
            heapq.heappop(self._due)
            check = self._contained_check(checked, number, turn)
            group.create_task(check, name=f"check {vmid}/{number}")
        return None

    async def _contained_check(self, checked: CheckedGuest, number: int, turn: int) -> None:
        """Run a check. After a bug, the health of its guest is unknown, and it is checked again."""
        with contained(_RESULTS):
            limit_s = checked.checks[number].timeout.total_seconds()
            async with progress.watched(_RESULTS, extra_s=2 * limit_s):  # It may try a port first.
                await self._check(checked, number, turn)
            return
        if checked.turn == turn:
            self._schedule(checked, self._clock.now() + _PAUSE_AFTER_BUG)
            checked.begin(self._clock.now(), None)
            self._stale = True

    async def _ask(self, checked: CheckedGuest, number: int) -> Answer:
        check = checked.checks[number]
        with contained(Part(PartKind.READ, f"health checks ({type(check).__name__})")):
            return await self._runner.ask(checked, check)
        return Answer(reply=Reply.NOT_SENT, text="a bug in qlop keeps it from running this check")

    async def _check(self, checked: CheckedGuest, number: int, turn: int) -> None:
        check, asked_at = checked.checks[number], self._clock.now()
        try:
            answer = await self._ask(checked, number)
        except asyncio.CancelledError:
            heapq.heappush(self._due, (self._clock.now(), checked.vmid, number, turn))
            raise
        if self._guests.get(checked.vmid) is not checked or checked.turn != turn:
            return  # The guest was started or changed in the meantime, so this answer is too old.
        self._note_answer(checked, number, asked_at, answer)
        pause = check_state.pause_after(check, checked.progress[number])
        if answer.reply is not Reply.NOT_SENT and (lasting_at := checked.lasting_at(number)):
            pause = min(pause, lasting_at - self._clock.now())
        due = self._clock.now() + max(pause, timedelta(milliseconds=100))
        heapq.heappush(self._due, (due, checked.vmid, number, turn))
        self._is_changed.set()
        needs_look = check_state.needs_look(checked.progress[number], answer)
        may_have_moved = number >= checked.deciding and answer.reply is Reply.SILENT
        if needs_look and may_have_moved and self._read_again is not None:
            await self._read_again(checked.vmid)
        if (
            number < checked.deciding
            and needs_look
            and self._find_cause is not None
            and await self._find_cause(checked.vmid)
        ):
            self._on_change()

    def _note_answer(
        self, checked: CheckedGuest, number: int, asked_at: datetime, answer: Answer
    ) -> None:
        check, before = checked.checks[number], checked.progress[number]
        after = check_state.fold(check, before, answer, self._clock.now())
        was_shown, was_lasting = checked.shown(number), number in checked.lasting
        decides = number < checked.deciding
        checked.progress[number] = after
        was_confirmed = checked.is_confirmed
        checked.note_answer(number, answer)
        if decides and answer.reply not in {Reply.WRONG, Reply.SILENT}:
            self._may_have_worked_at[checked.vmid] = self._clock.now()
        if answer.reply is not Reply.NOT_SENT:
            checked.note_answers()
            checked.note_duration(number, asked_at)
        if answer.reply is Reply.SILENT:
            checked.report.is_doubted = True
        self._stale |= checked.shown(number) != was_shown
        if published := self._shown.get(checked.vmid):
            self._stale |= published.answers_at != checked.answers_at
        if after.condition is not before.condition:
            if decides and before.condition is Condition.UNHEALTHY:
                checked.recovered_at = after.since
            self._on_change()
        elif (
            before.is_awaited
            or (number in checked.lasting) != was_lasting
            or checked.is_confirmed != was_confirmed
            or (checked.is_rechecked and after.is_in_doubt != before.is_in_doubt)
        ):
            self._stale = True
            self._on_change()

    def _readable(self) -> list[tuple[VmId, CheckedGuest]]:
        return [pair for pair in sorted(self._guests.items()) if not pair[1].is_unread]

    def _deciding_health(self) -> Mapping[VmId, Health]:
        found = {}
        for vmid, checked in self._readable():
            if not checked.deciding:
                continue
            health = found[vmid] = checked.health(checked.deciding)
            # Silence proves nothing: in another VLAN, a guest serves users whom qlop can't see.
            has_answered_wrongly = Reply.WRONG in checked.replies(checked.deciding).values()
            if health.condition is Condition.UNHEALTHY and has_answered_wrongly:
                found[vmid] = replace(health, may_have_worked_at=self._may_have_worked_at[vmid])
        for vmid in reach.all_silent(self._guests.values(), only_deciding=True) & found.keys():
            self._may_have_worked_at[vmid] = self._clock.now()
            found[vmid] = reach.without_any_answer(found[vmid])
        return found

    def _whole_health(self, deciding: Mapping[VmId, Health]) -> Mapping[VmId, Health]:
        guests = self._guests.values()
        silent = reach.all_silent(guests, only_deciding=False)
        if not silent:
            reach.note_lost_networks(guests)
        found = {}
        for vmid, checked in self._readable():
            if checked.reporting or deciding[vmid].no_guest_answers:
                health = checked.health(len(checked.checks))
            else:
                health = deciding[vmid]
            if vmid in silent:
                health = reach.without_any_answer(health)
            found[vmid] = reach.with_networks(checked, health)
        return found


def _is_off(power: Power) -> bool:
    return power not in {Power.RUNNING, Power.UNKNOWN}


def _is_open(checked: CheckedGuest) -> bool:
    """Return whether a command waits for a guest: for its checks that decide, or a first answer."""
    if checked.power is not Power.RUNNING:
        return False
    if not checked.deciding:
        return not checked.answers
    return checked.health(checked.deciding).condition is Condition.UNKNOWN
