"""Record the reads at the port ``PveApi``, fail one of them, and note what qlop creates and deletes."""

import asyncio
import re
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from enum import Enum

from pvesim.core.engine import World
from qlop.adapters.system import progress
from qlop.ports import ErrorKind, Json, Method, PortError, PveApi, PveCall, port_error
from tests.simulated.prober import is_probe

ERROR = "injected read error"
"""PVE's text for each failed read."""
CLIENT_TIMEOUT_S = 90.0
_GUEST = re.compile(r"/nodes/\{node\}/(qemu|lxc)")


class Mode(Enum):
    """How a read fails."""

    ONCE = "once"
    FOR_GOOD = "for good"
    TIMEOUT = "by a timeout"
    WHOLE_KIND = "for good, with all reads of its kind"


@dataclass(frozen=True, slots=True)
class Read:
    """The ``nth`` call with this path and these parameters. Reads of one ``kind`` differ in values."""

    text: str
    nth: int
    kind: str
    call: PveCall = field(compare=False, repr=False)


@dataclass(frozen=True, slots=True)
class Fault:
    """The first read that fails, and which later ones fail too."""

    read: Read
    mode: Mode

    def __str__(self) -> str:
        return f"{self.read.text} (call {self.read.nth}) fails {self.mode.value}"


@dataclass(frozen=True, slots=True)
class Effect:
    """A creation or deletion. ``thing`` is the backup that is restored, or what is deleted."""

    verb: str
    subject: str
    thing: str = ""

    def __str__(self) -> str:
        return f"{self.verb} {self.subject} {self.thing}".strip()


class BlindApi:
    """An API with at most one fault.

    ``reads`` has the first call of each read in each phase. A change begins a new phase, because
    the same read then has another purpose.
    """

    def __init__(self, api: PveApi, world: World, fault: Fault | None) -> None:
        self.reads: list[Read] = []
        self.effects: list[Effect] = []
        self.existing: frozenset[str] | None = None
        """The guests, volumes and snapshots at the first failure, None before it."""
        self._api, self._world, self._fault = api, world, fault
        self.calls: Counter[str] = Counter()
        self._in_phase: set[str] = set()

    def begin_phase(self) -> None:
        """Record each read again."""
        self._in_phase.clear()

    async def call(self, call: PveCall) -> Json:
        """Pass a call on, unless it is the read that fails."""
        if call.is_mutation and not is_probe(call):
            return await self._change(call)
        text = _text(call)
        self.calls[text] += 1
        nth, fault = self.calls[text], self._fault
        if text not in self._in_phase:
            self._in_phase.add(text)
            self.reads.append(Read(text, nth, _kind(call), call))
        if fault is None or not self._fails(fault, Read(text, nth, _kind(call), call)):
            return await self._api.call(call)
        if self.existing is None:
            self.existing = _things(self._world)
        if fault.mode is Mode.TIMEOUT:
            with progress.waiting():
                await asyncio.sleep(CLIENT_TIMEOUT_S)
            raise PortError(ErrorKind.TRANSIENT, f"{call.route}: no answer, {ERROR}")
        raise port_error(call, status=500, reason=ERROR)

    def _fails(self, fault: Fault, read: Read) -> bool:
        if self.existing is None or fault.mode is Mode.ONCE:
            return read == fault.read
        if fault.mode is Mode.WHOLE_KIND:
            return read.kind == fault.read.kind
        return read.text == fault.read.text

    async def _change(self, call: PveCall) -> Json:
        effect, text = _effect(call, self._world), f"{call.method.value} {call.path}"
        if not self.calls[text]:  # The renewals of the lease begin no phases.
            self.calls[text] = 1
            self.begin_phase()
        answer = await self._api.call(call)
        if effect is not None:
            self.effects.append(effect)
        return answer


def comparable(effects: Collection[Effect], existing: Collection[str]) -> set[Effect]:
    """Return the effects without the names of later things. A delay changes times and VMIDs."""
    return {
        one if one.thing in existing or not one.thing else Effect(one.verb, one.subject, "(new)")
        for one in effects
    }


def _text(call: PveCall) -> str:
    values = (f"{name}={value}" for name, value in sorted(call.params.items()))
    return " ".join([call.method.value, call.path, *values])[:300]


def _kind(call: PveCall) -> str:
    return " ".join([call.method.value, call.route, *sorted(call.params)])


def _things(world: World) -> frozenset[str]:
    return frozenset(
        {
            *map(str, world.guests),
            *(volume.volid for volume in world.volumes.values()),
            *(name for guest in world.guests.values() for name in guest.snapshots),
        }
    )


def _effect(call: PveCall, world: World) -> Effect | None:
    """Return what a change creates or deletes. Each DELETE counts, whatever its route is."""
    given = call.params
    if "newid" in given or _GUEST.fullmatch(call.route):
        name = str(given.get("name") or given.get("hostname") or "a guest")
        backup = given.get("archive") or (given.get("restore") and given["ostemplate"])
        return Effect("restores", name, str(backup)) if backup else Effect("creates", name)
    guest = world.guests.get(int(call.at.get("vmid", 0)))
    name = (guest.config.get("name") or guest.config.get("hostname", "")) if guest else ""
    if call.route.endswith("/rollback"):
        return Effect("rolls back", name, str(call.at["snapname"]))
    if "unused" in str(given.get("delete", "")):
        return Effect("deletes a disk of", name)
    if call.method is not Method.DELETE:
        return None
    if guest is None and "volume" not in call.at:
        return Effect("deletes", call.path)
    thing = call.at.get("snapname") or call.at.get("volume") or call.at["vmid"]
    return Effect("deletes", f"{call.route} {name}".strip(), str(thing))
