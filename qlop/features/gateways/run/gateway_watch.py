"""Read the reports of gateways, and copy their events to the audit trail."""

import asyncio
from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from datetime import timedelta
from typing import NoReturn

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.parsers import parse_agent
from qlop.adapters.pve.reads import api_reads
from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.adapters.system import progress
from qlop.features.gateways.show.gateways import findings_of
from qlop.model.desired.state import Desired
from qlop.model.features.gateways import GatewayEvent, GatewayKind, GatewayReport, GatewayStatus
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName
from qlop.model.reading import Absent, Known, Reading, Unknown
from qlop.model.status.status import Status, SubjectStatus
from qlop.model.text.json_value import Document, json_value
from qlop.ports import Clock, PveApi

PERIOD = timedelta(seconds=15)
"""The pause between two reads, or the interval of the cycles if that is shorter."""

OLD_AFTER = timedelta(minutes=2)
"""A program saves its report every five seconds. The rest allows for clocks that differ."""

UNREAD_MAX = 4
"""After so many failed reads in a row, the state is unknown. Backups pause the agent briefly."""

_OLD = "its report is not current (stopped unit, full disk or wrong clock)"

_Key = tuple[GatewayKind, GuestName]


class GatewayWatch:
    """The state of all gateways. Without one in the manifests, nothing is read."""

    def __init__(self, api: PveApi, clock: Clock, interval: timedelta | None = None) -> None:
        self._api, self._clock = api, clock
        self._period = min(interval or PERIOD, PERIOD)
        self._desired: Desired | None = None
        self._declared: dict[_Key, GatewayStatus] = {}
        self._status: Status | None = None
        self._reports: dict[_Key, GatewayReport] = {}
        self._problems: dict[_Key, str] = {}
        self._failures: dict[_Key, int] = {}
        self._is_needed = asyncio.Event()
        self.trail: GatewayTrail | None = None

    def added_to(self, status: Status, desired: Desired | None) -> Status:
        """Return the status with the gateways and their warnings."""
        if desired is not None and desired is not self._desired:
            self._declared = {(one.kind, one.guest): one for one in _declared(desired)}
            for known in (self._reports, self._problems, self._failures):
                for key in known.keys() - self._declared.keys():
                    del known[key]
            self._desired = desired
        if not self._declared:
            return status
        self._status = status
        self._is_needed.set()
        gateways = tuple(
            replace(one, report=self._reports.get(key), problem=self._problems.get(key, ""))
            for key, one in self._declared.items()
        )
        findings = (found for one in gateways for found in findings_of(one, status.at))
        return replace(status, gateways=gateways, findings=(*status.findings, *findings))

    async def run(self) -> NoReturn:
        """Read the reports regularly, one after another."""
        await progress.rest(self._is_needed.wait())
        while True:
            for kind, name in [*self._declared]:
                guest = self._status.guest_named(name) if self._status is not None else None
                self._note((kind, name), await self._read(kind, guest))
            await self._clock.sleep(self._period)

    async def _read(
        self, kind: GatewayKind, guest: SubjectStatus | None
    ) -> Reading[GatewayReport]:
        from qlop.adapters.pve.parsers.parse_gateways import parse_report  # noqa: PLC0415 - most sites have none

        if guest is None or guest.vmid is None or guest.node is None:
            return Absent()
        if guest.power is not Power.RUNNING:
            return Unknown("the guest does not run") if guest.is_in_service else Absent()
        call = read_calls.agent_file(
            guest.node, guest.vmid, f"/var/lib/qlop-guest/{kind.value}.json"
        )
        found = await api_reads.ask(self._api, call, parse_report)
        return parse_agent.parse_file_error(found.reason) if isinstance(found, Unknown) else found

    def _note(self, key: _Key, found: Reading[GatewayReport]) -> None:
        if isinstance(found, Known):
            self._failures[key], self._reports[key] = 0, found.value
            is_old = abs(self._clock.now() - found.value.at) > OLD_AFTER
            self._problems[key] = found.value.error or (_OLD if is_old else "")
            if self.trail is not None:
                self.trail.copy(key[1], found.value.events)
        elif isinstance(found, Absent) and key not in self._reports:  # It is being installed.
            self._failures[key], self._problems[key] = 0, ""
        else:
            self._failures[key] = self._failures.get(key, 0) + 1
            if self._failures[key] >= UNREAD_MAX:
                reason = found.reason if isinstance(found, Unknown) else "it is missing"
                self._problems[key] = f"its report can't be read: {reason}"


def _declared(desired: Desired) -> Iterator[GatewayStatus]:
    for service in desired.services.values():
        names = service.guests if service.vpn or service.waf_modes else ()
        for name in (name for name in names if desired.guests[name].power is Power.RUNNING):
            if service.vpn is not None:
                yield GatewayStatus(kind=GatewayKind.VPN, guest=name, peers=service.vpn.peers)
            if service.waf_modes:
                yield GatewayStatus(
                    kind=GatewayKind.WAF, guest=name, modes=dict(service.waf_modes)
                )


# Copy the events of gateways to the audit trail: each one once, also after a restart.

RUNS_KEPT = 2000
"""Old runs are remembered, because a restored gateway reports their events again."""


class GatewayTrail:
    """Copies the events of gateways to the audit trail.

    It remembers the last copied event of each run. Without that, events are repeated.
    """

    def __init__(self, write: Callable[[str, Document], None], store: StateStore) -> None:
        self._write = write
        self._file = StateFile(store, table.GATEWAYS, dict[str, int])
        self._copied = self._file.load({})

    def copy(self, guest: GuestName, events: Iterable[GatewayEvent]) -> None:
        """Write the new events, and the number of those that the guest no longer reports."""
        new = [one for one in events if one.number > self._copied.get(one.run, 0)]
        for one in new:
            if (missed := one.number - self._copied.pop(one.run, 0) - 1) > 0:
                self._write("gateway-events-missed", {"subject": guest, "count": missed})
            head: Document = {"subject": guest, "id": f"{one.run}-{one.number}"}
            facts = {"happened_at": one.at, **one.facts}
            self._write(one.event, head | {name: json_value(fact) for name, fact in facts.items()})
            self._copied[one.run] = one.number
        if new:
            self._save()

    def _save(self) -> None:
        self._copied = dict([*self._copied.items()][-RUNS_KEPT:])
        self._file.save(self._copied)
