"""Check the endpoints, the token, the policies and the own disk beside the cycles of the daemon."""

import asyncio
import re
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace

from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.settings import Settings
from qlop.adapters.settings.values import Address
from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.adapters.system import disk, progress
from qlop.model.desired.state import Desired
from qlop.model.messages.finding import TOKEN_EXPIRES, Finding
from qlop.model.reading import Unknown
from qlop.model.status.status import Status
from qlop.ports import Clock, PveApi
from qlop.upkeep.early_warnings import endpoints, own_disk, policies
from qlop.upkeep.early_warnings.endpoints import Answer

PERIOD_S = 300.0
WARNED_PERIOD_S = 60.0
"""A person who follows a remedy sees its result after this time."""
SECOND_TRY_S = 10.0
"""A node that restarts its services refuses connections and tokens for a moment."""
_DISK = "disk"
_TOKEN_IN_1_3 = re.compile(r"(\S+) expires$")
_REFUSAL_IN_1_3 = re.compile("PVE refuses")

_Warnings = dict[str, tuple[Finding, ...]]


@dataclass(slots=True, kw_only=True)
class AccessWatch:
    """The warnings of each check. Only a successful read ends one, also after a restart."""

    settings: Settings
    api: PveApi
    clock: Clock
    store: StateStore
    on_change: Callable[[], None]
    answering: Callable[[], Mapping[str, bool]] = dict
    """Returns which endpoints answer the cycles. A change is checked at once."""
    ask: Callable[[ApiSettings, Address], Awaitable[Answer]] = endpoints.ask
    _found: _Warnings = field(default_factory=dict)
    _file: StateFile[_Warnings] = field(init=False)
    _saved: _Warnings = field(default_factory=dict)
    _desired: Desired | None = None
    _answered: Mapping[str, bool] | None = None
    _due: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        """Begin with the warnings of the last run, except those of removed endpoints."""
        self._file = StateFile(self.store, table.WARNINGS, _Warnings)
        if self.store.saves and not self._file.is_inherited:  # A watcher has another token.
            self._saved = self._file.load({})
        urls = (one.url for one in self.settings.api.endpoints)
        keys = (_DISK, policies.TOKENS, policies.VMIDS, *urls)
        for key in keys:
            saved = self._saved.get(key, ())
            self._found[key] = tuple(self._with_subject(key, warning) for warning in saved)

    def _with_subject(self, key: str, warning: Finding) -> Finding:
        """Return a saved warning. Releases up to 1.3 stored subject and cause only as text."""
        if warning.subject:
            return warning
        if warning.code == TOKEN_EXPIRES and (name := _TOKEN_IN_1_3.search(warning.title)):
            return replace(warning, subject=name[1])
        if warning.code == endpoints.UNUSABLE:
            cause = "token" if _REFUSAL_IN_1_3.match(warning.detail) else "certificate"
            warning = replace(warning, cause=cause)
        names = {endpoint.url: endpoint.authority for endpoint in self.settings.api.endpoints}
        return replace(warning, subject=names.get(key, ""))

    def added_to(self, status: Status, desired: Desired | None) -> Status:
        """Return the status of a cycle with the warnings."""
        self._desired = desired or self._desired
        if (answered := self.answering()) != self._answered:
            self._answered = answered
            self._due.set()
        found = [one for some in self._found.values() for one in some]
        return replace(status, findings=(*status.findings, *found)) if found else status

    async def run(self) -> None:
        """Check after the first cycle, which reads the manifests, and then regularly."""
        await progress.rest(self._due.wait())
        while True:
            self._due.clear()
            self._check_disk()
            await asyncio.gather(self._check_policies(), self._check_endpoints())
            self._save()
            await progress.rest(asyncio.sleep(SECOND_TRY_S))
            period_s = WARNED_PERIOD_S if any(self._found.values()) else PERIOD_S
            with suppress(TimeoutError):
                async with asyncio.timeout(period_s - SECOND_TRY_S):
                    await progress.rest(self._due.wait())

    def _check_disk(self) -> None:
        directory, was_low = self.settings.journal.parent, bool(self._found[_DISK])
        with suppress(OSError):
            free, total = disk.free_and_total(directory)
            self._note(_DISK, own_disk.warnings(directory, free, total, was_low=was_low))

    async def _check_policies(self) -> None:
        found = await policies.check(self.api, self.settings, self._desired, self.clock.now())
        for key, warnings in found.items():
            if not isinstance(warnings, Unknown):
                self._note(key, warnings)

    async def _check_endpoints(self) -> None:
        api = self.settings.api
        answers = await asyncio.gather(*map(self._answer, api.endpoints))
        judged = [one for one in answers if one.error is None or one.is_denied]
        # If no endpoint works, the cycles report that. One remedy is enough then.
        if all(answer.error is not None for answer in answers):
            judged = judged[:1]
        for one in judged:
            found, key = endpoints.warnings(one, api, self.clock.now()), one.endpoint.url
            if one.error is not None or one.certificate is None:
                found += tuple(old for old in self._found[key] if old.code == endpoints.EXPIRES)
            self._note(key, found)

    async def _answer(self, endpoint: Address) -> Answer:
        answer = await self.ask(self.settings.api, endpoint)
        is_known = any(one.code == endpoints.UNUSABLE for one in self._found[endpoint.url])
        if is_known or not answer.is_denied:
            return answer
        await progress.rest(asyncio.sleep(SECOND_TRY_S))
        return await self.ask(self.settings.api, endpoint)

    def _note(self, key: str, found: tuple[Finding, ...]) -> None:
        before, self._found[key] = self._found[key], found
        if _identities(before) != _identities(found):
            self._save()
            self.on_change()

    def _save(self) -> None:
        found = {key: some for key, some in self._found.items() if some}
        if found != self._saved:
            self._file.save(found)
            self._saved = found


def _identities(warnings: tuple[Finding, ...]) -> list[tuple[str, str, str]]:
    return [(warning.code, warning.subject, warning.cause) for warning in warnings]
