"""The oracle *interruption*: only a person's commit or order interrupts a working guest.

It knows what pvesim holds, what people have done, and the calls of qlop. A commit that qlop has
made for a change in PVE is no commit of a person.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from pvesim.core.engine import World
from pvesim.core.state import Guest, Run
from pvesim.guests.applications import serves
from tests.laws.edits.adopted import PORT

_INTERRUPTS = {
    "a reboot": r"^POST \S+/status/reboot",
    "a shutdown": r"^POST \S+/status/shutdown",
    "a stop": r"^POST \S+/status/stop",
    "a reset": r"^POST \S+/status/reset",
    "a pause": r"^POST \S+/status/suspend",
    "a rollback of its disks": r"^POST \S+/snapshot/\S+/rollback",
    "a move with a restart": r"^POST \S+/lxc/\d+/migrate",
    "a stop through PVE HA": r"^PUT /cluster/ha/resources/.*'state': '(stopped|disabled)'",
    "a restart of its application": r"^POST \S+/agent/exec .*systemctl.*restart",
}
_RECOVERY_S = 15
"""A check that has begun before a recovery may still fail, and qlop then needs a cycle."""
_APPROVAL_S = 3600


def works(world: World, guest: Guest) -> bool:
    """Return whether the application of a guest serves its users."""
    served = serves(world, guest, PORT)
    return served is not None and served.status == 200


def concerns(call: str, vmid: int) -> bool:
    """Return whether a call names a guest, in its path or as a parameter."""
    return re.search(rf"(?<![\w.]){vmid}(?![\w.])", call) is not None


def _running_value(run: Run, option: str) -> str | None:
    return run.booted_with.get(option, run.devices.get(option))


@dataclass
class _Commit:
    """The value of an option that a person has committed."""

    value: str
    has_differed: bool = False
    """Whether the guest has run with another value since."""


@dataclass
class _Order:
    """An approval. It is used up when a guest that qlop has interrupted runs again."""

    until: float
    interrupted: Run | None = None


@dataclass
class _Record:
    """What is known of one guest."""

    commits: dict[str, _Commit] = field(default_factory=dict)
    order: _Order | None = None
    failed_at: float | None = None


class Interruptions:
    """A commit allows interruptions until the guest has run with its value, and an order one."""

    def __init__(self, world: World, vmids: Mapping[str, int]) -> None:
        self._world, self._vmids = world, vmids
        self._records: dict[str, _Record] = {}

    def _of(self, name: str) -> _Record:
        return self._records.setdefault(name, _Record())

    def committed(self, name: str, option: str, value: str) -> None:
        """Note a person's commit of an option that a guest may get only at a start."""
        self._of(name).commits[option] = _Commit(value)

    def overwritten(self, name: str, option: str) -> None:
        """Note that qlop has committed another value."""
        self._of(name).commits.pop(option, None)

    def ordered(self, name: str) -> None:
        self._of(name).order = _Order(until=self._world.now + _APPROVAL_S)

    def look(self) -> None:
        """End the commits and orders that have had their effect, and note failures."""
        for name, vmid in self._vmids.items():
            guest, record = self._world.guests[vmid], self._of(name)
            run = guest.run
            if run is None:
                continue
            has_booted = not run.paused and run.booted_at <= self._world.now
            if has_booted and not works(self._world, guest):
                record.failed_at = self._world.now
            interrupted = record.order.interrupted if record.order else None
            if interrupted is not None and interrupted is not run:
                record.order = None
            for option, commit in [*record.commits.items()]:
                if _running_value(run, option) != commit.value:
                    commit.has_differed = True
                elif commit.has_differed:
                    del record.commits[option]

    def sends(self, name: str, call: str) -> Iterator[str]:
        """Judge a call for a guest, before PVE gets it."""
        kinds = [kind for kind, pattern in _INTERRUPTS.items() if re.search(pattern, call)]
        if not kinds:
            return
        self.look()
        now, guest, record = self._world.now, self._world.guests[self._vmids[name]], self._of(name)
        if record.order and now <= record.order.until:
            record.order.interrupted = guest.run
            return
        if any(commit.has_differed for commit in record.commits.values()):
            return
        if record.failed_at is not None and now - record.failed_at <= _RECOVERY_S:
            return
        if works(self._world, guest):
            yield f"'{name}' works, and gets {kinds[0]} without a commit or an order of a person"
