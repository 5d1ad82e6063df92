"""Read the firewall rules that a plan asks for. PVE does not log changes, so they are read regularly."""

import asyncio
from collections.abc import Collection, Mapping
from datetime import datetime, timedelta

from qlop.features.firewall.run import read_firewall
from qlop.model.features.firewall import FirewallQuestion, FirewallReading, ServiceFirewall
from qlop.model.ids import ServiceName
from qlop.model.reading import Known, Unknown
from qlop.ports import PortError, PveApi

PERIOD = timedelta(minutes=2)
"""After this time a change by hand is noticed."""
RETRY = timedelta(seconds=20)
WAIT_S = 3.0
"""How long an observation waits. Slower reads continue, and a later observation has their results."""
FIRST_WAIT_S = 15.0
"""The wait if there is no earlier result. A command has no later observation."""
PARALLEL = 2


class FirewallReader:
    """Reads and keeps the firewall of each service, as long as a plan asks for it."""

    def __init__(self, api: PveApi) -> None:
        self._api = api
        self._reads: dict[ServiceName, asyncio.Task[FirewallReading]] = {}
        self._places = asyncio.Semaphore(PARALLEL)
        self.found: Mapping[ServiceName, FirewallReading] = {}

    def forget(self, service: ServiceName) -> None:
        """Read a service again, because qlop has changed its rules."""
        self.found = {name: one for name, one in self.found.items() if name != service}
        if running := self._reads.pop(service, None):
            running.cancel()

    async def close(self) -> None:
        """Cancel all reads."""
        running = [*self._reads.values()]
        for service in [*self._reads]:
            self.forget(service)
        await asyncio.gather(*running, return_exceptions=True)

    async def read_due(self, now: datetime, wanted: Collection[FirewallQuestion]) -> None:
        """Read what is missing or old, and forget the other services."""
        for service in {*self.found, *self._reads} - {question.service for question in wanted}:
            self.forget(service)
        started = {
            question.service: asyncio.create_task(self._read(question, now))
            for question in sorted(wanted, key=lambda question: question.service)
            if question.service not in self._reads and self._is_due(question, now)
        }
        self._reads |= started
        if started:
            await asyncio.wait(started.values(), timeout=WAIT_S if self.found else FIRST_WAIT_S)
        if done := [name for name, task in self._reads.items() if task.done()]:
            self.found = {**self.found, **{name: self._reads.pop(name).result() for name in done}}

    def _is_due(self, question: FirewallQuestion, now: datetime) -> bool:
        last = self.found.get(question.service)
        if last is None or last.question != question:
            return True
        return abs(now - last.read_at) >= (PERIOD if isinstance(last.found, Known) else RETRY)

    async def _read(self, question: FirewallQuestion, now: datetime) -> FirewallReading:
        found: Known[ServiceFirewall] | Unknown
        try:
            async with self._places:
                found = Known(await read_firewall.service_firewall(self._api, question))
        except PortError as error:
            found = Unknown(str(error))
        return FirewallReading(question=question, found=found, read_at=now)
