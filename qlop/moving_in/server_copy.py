"""Copy a server into a guest, switch to the guest, and undo the switch.

Each step is saved before it begins, and can be repeated. So a copy continues after a kill. The
guest starts the application only while it is stopped on the source, and the other way round.
"""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Literal

from qlop.model.units import counted, rounded_size
from qlop.moving_in import databases, rsync
from qlop.moving_in.connections import Connections
from qlop.moving_in.failure import CopyError
from qlop.moving_in.machine import Machine
from qlop.moving_in.server_record import ServerRecord, Step
from qlop.ports import PortError

ROUNDS_MAX = 10
"""After so many rounds, the source changes too fast for the network."""
REBOOT_MAX_S = 600.0
REBOOT_POLL_S = 0.5
ANSWER_S = 30.0
"""A guest that reboots may not close its connections."""

UNDO_STEPS = (Step.STOP_GUEST, Step.START_SOURCE, Step.CLEAN_SOURCE)
_WITH_COPIED_DATA = (Step.LAST_ROUND, Step.REBOOT_GUEST, Step.COPY_DATABASES, Step.START_GUEST)
FAILURES = (CopyError, PortError, OSError)

HealthCheck = Callable[[str, timedelta], Awaitable[None]]
"""Raises ``CopyError`` unless the checks pass at an address, and go on passing for some time."""


@dataclass(slots=True, kw_only=True)
class ServerCopy:
    """One run of a copy. Each method raises one of ``FAILURES``."""

    record: ServerRecord
    connections: Connections
    save: Callable[[ServerRecord], None]
    say: Callable[[str], None]
    check_allowed: Callable[[], None]
    """Raises an error if qlop may not begin a change now."""
    is_guest_off: Callable[[], Awaitable[bool]]
    """Returns whether PVE reports that the guest is stopped or deleted."""

    async def copy_files(self, small_bytes: int) -> None:
        """Copy files until their difference is small. The source stays in service."""
        self._enter(Step.COPY_FILES, is_used=False)
        guest = await self.connections.guest(self.record.guest)
        await guest.claim(self.record.id)
        await guest.do("remove_added_address")
        await guest.do("forget_use")
        if self.record.request.is_whole:
            await guest.do("keep_system")
        await guest.do("hold", *self.record.held)
        for number in range(1, ROUNDS_MAX + 1):
            self.check_allowed()
            if await self._round(f"Round {number}") <= small_bytes:
                if self.record.request.is_whole:
                    await self._copy_database_files("prepare")
                return
        raise CopyError(
            f"The difference is still above {rounded_size(small_bytes)} after {ROUNDS_MAX} rounds."
            " Try again at a quiet time, or raise --small."
        )

    async def switch(self, check: HealthCheck, watch: timedelta) -> None:
        """Begin or continue the switch. A failure undoes it, unless an earlier run let users in."""
        work: dict[Step, Callable[[], Awaitable[object]]] = {
            Step.ADD_SPARE_ADDRESS: self._add_spare_address,
            Step.STOP_SOURCE: self._stop_source,
            Step.LAST_ROUND: self._last_round,
            Step.REBOOT_GUEST: self._reboot_guest,
            Step.COPY_DATABASES: self._copy_databases,
            Step.START_GUEST: lambda: self._start_guest(check),
            Step.SWITCH: lambda: self._switch(check, watch),
        }
        self.check_allowed()
        self._continue_without_dumps()
        was_used, steps = self.record.is_used, [*work]
        if self.record.step in work:
            steps = steps[steps.index(self.record.step) :]
        try:
            for step in filter(self._is_needed, steps):
                self._enter(step, is_used=step is Step.SWITCH)
                await work[step]()
        except FAILURES as error:
            if was_used or isinstance(error, _InUseError):
                raise
            self.say(f"The switch has failed. {error}")
            self.record = replace(self.record, failure=str(error))
            await self.undo()
            raise CopyError(f"The switch was undone. {error}") from None
        self._enter(Step.DONE, is_used=True)

    async def undo(self) -> None:
        """Put the source into service again. The files of the guest stay as they are."""
        await self.connections.close()
        source = await self._source()  # Keep the guest if the source is unreachable.
        if (await source.facts()).copy_id not in {"", self.record.id}:
            raise CopyError(
                f"{source.name} was switched to another guest, so its units are not started."
                f" If guest {self.record.guest.name} must not run, stop it in PVE."
            )
        work = (self._stop_guest, self._start_source, self._clean_source)
        first = UNDO_STEPS.index(self.record.step) if self.record.step in UNDO_STEPS else 0
        for step, do in [*zip(UNDO_STEPS, work, strict=True)][first:]:
            self.record = replace(self.record, step=step)
            with contextlib.suppress(OSError):  # A full disk must not keep the service down.
                self._enter(step, is_used=self.record.is_used)
            await do()
        self.record = replace(self.record, step=Step.COPY_FILES)
        self.save(self.record)

    def _continue_without_dumps(self) -> None:
        """Go back to the stop of the source, if a qlop that always dumped began this switch."""
        record = self.record
        if record.copied_servers and record.databases[0].outside is None:
            self.record = replace(
                record,
                databases=tuple(replace(one, outside=()) for one in record.databases),
                step=Step.STOP_SOURCE if record.step in _WITH_COPIED_DATA else record.step,
            )

    def _is_needed(self, step: Step) -> bool:
        return {
            Step.ADD_SPARE_ADDRESS: self.record.addresses is not None,
            Step.REBOOT_GUEST: self.record.request.is_whole,
            Step.COPY_DATABASES: bool(self.record.databases),
        }.get(step, True)

    def _enter(self, step: Step, *, is_used: bool) -> None:
        record = replace(self.record, step=step, is_used=is_used)
        self.save(record)
        self.record = record
        self.say(f"Step: {step.value}")

    async def _source(self) -> Machine:
        return await self.connections.source(self.record)

    async def _guest(self) -> Machine:
        """Return the guest, if it has this copy and no newer data than the record knows of."""
        guest = await self.connections.guest(self.record.guest)
        facts = await guest.facts()
        if facts.copy_id != self.record.id:
            raise CopyError(f"Guest {guest.name} no longer has the copied files.")
        if facts.is_used and not self.record.is_used:
            raise _InUseError(
                f"Guest {guest.name} was already in service. The record of the copy is out of date."
            )
        return guest

    async def _stopped_source(self) -> Machine:
        """Return the source, if nobody has started its application again."""
        source = await self._source()
        facts = await source.facts(self.record.held)
        if facts.active:
            raise CopyError(f"Unit {min(facts.active)} is running again on {source.name}.")
        if len(facts.database_processes) > len(self.record.databases) - len(
            self.record.copied_servers
        ):
            names = ", ".join(sorted(facts.database_processes))
            raise CopyError(
                f"A database server is still running on {source.name} ({names}). Add its unit to --stop."
            )
        return source

    async def _round(self, title: str) -> int:
        source, guest = await self._source(), await self._guest()
        arguments = await rsync.round_arguments(self.record, source, guest)
        began = asyncio.get_running_loop().time()
        done = await rsync.run(source, guest, arguments, self.say)
        if self.record.request.is_whole:
            await guest.do("merge_system")
        took_s = asyncio.get_running_loop().time() - began
        self.say(
            f"{title}: {counted(done.files, 'file')}, {rounded_size(done.sent_bytes)}, {took_s:.0f} s."
        )
        return done.sent_bytes

    async def _add_spare_address(self) -> None:
        source, addresses = await self._source(), self.record.addresses
        assert addresses is not None, "otherwise the step is not needed"
        await self._guest()
        await source.claim(self.record.id)
        await source.do("set_addresses", addresses.source_device, addresses.spare)

    async def _stop_source(self) -> None:
        """Stop the application. Without its address, no user can write to the source any more."""
        source, record = await self._source(), self.record
        if record.addresses and (await source.facts()).reached_at != record.request.spare_address:
            raise CopyError(f"qlop can't log in to the source at {record.request.spare_address}.")
        await source.claim(record.id)
        await source.do("hold", *record.schedulers, *record.units)
        if (moving := record.addresses) is not None:
            await source.do("set_addresses", moving.source_device, moving.spare, moving.moved)
        if record.copied_servers:
            await source.do("hold", *record.copied_servers)
            for one in record.databases:
                await source.do(
                    "require_clean_stop", one.engine.value, one.unit, one.program, one.folder
                )

    async def _last_round(self) -> None:
        await self._stopped_source()
        await (await self._guest()).do("hold", *self.record.held)
        await self._round("Last round")

    async def _reboot_guest(self) -> None:
        guest, reason = await self._guest(), ""
        await guest.do("prepare_reboot")
        with contextlib.suppress(*FAILURES):  # The reboot may end the connection.
            await guest.do("systemctl", "reboot", timeout_s=ANSWER_S)
        deadline = asyncio.get_running_loop().time() + REBOOT_MAX_S
        while asyncio.get_running_loop().time() < deadline:
            await self.connections.close()
            await asyncio.sleep(REBOOT_POLL_S)
            try:
                guest = await self.connections.guest(self.record.guest)
                await guest.do("has_rebooted", timeout_s=ANSWER_S)
            except FAILURES as error:
                reason = str(error)
            else:
                return
        raise CopyError(f"Guest {guest.name} has not come back from its reboot: {reason}")

    async def _copy_databases(self) -> None:
        source, guest = await self._stopped_source(), await self._guest()
        if self.record.request.is_whole:
            await self._copy_database_files("exact")
            return
        for database in self.record.databases:
            await databases.copy(database.engine, source, guest, self.say)

    async def _copy_database_files(self, purpose: Literal["prepare", "exact"]) -> None:
        for database in self.record.databases:
            source, guest = await self._source(), await self._guest()
            done = await rsync.copy_database(database, source, guest, self.say, purpose)
            result = " All files are the same as on the source." if purpose == "exact" else ""
            self.say(
                f"Data of {database.unit}: {counted(done.files, 'file')}, {rounded_size(done.sent_bytes)}.{result}"
            )

    async def _start_guest(self, check: HealthCheck) -> None:
        source, guest, servers = (
            await self._stopped_source(),
            await self._guest(),
            self.record.copied_servers,
        )
        await source.do("hold", *(one.unit for one in self.record.databases))
        await guest.do("release", *servers, *reversed(self.record.units))
        await check(self.record.guest.address, timedelta())
        if stopped := {*servers} - (await guest.facts(servers)).active:
            raise CopyError(
                f"Unit {min(stopped)} does not run in {guest.name}. See `journalctl -u {min(stopped)}` there."
            )

    async def _switch(self, check: HealthCheck, watch: timedelta) -> None:
        await self._stopped_source()
        guest, address = await self._guest(), self.record.guest.address
        await guest.do("note_use")
        if (moving := self.record.addresses) is not None:
            await guest.do("set_addresses", moving.guest_device, moving.moved)
            address = moving.moved.partition("/")[0]
        self.say(f"Guest {guest.name} is in service at {address}. Its health is being watched.")
        await check(address, watch)
        await guest.do("release_all")

    async def _stop_guest(self) -> None:
        name = self.record.guest.name
        try:
            guest = await self.connections.guest(self.record.guest)
            await guest.do("remove_added_address")
            await guest.do("hold", *self.record.held)
        except FAILURES as error:
            if self.record.is_used and not await self.is_guest_off():
                raise CopyError(
                    f"Guest {name} may still be in service: {error}\nStop the guest in PVE."
                ) from None
            self.say(
                f"The units of {name} were not stopped: {error}\nWhen this guest runs again, repeat --undo at once."
            )

    async def _start_source(self) -> None:
        await (await self._source()).do("back")

    async def _clean_source(self) -> None:
        await (await self._source()).do("clean_source")


class _InUseError(CopyError):
    """The guest has data that the source does not have, so only a person may undo the switch."""
