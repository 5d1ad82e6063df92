"""Measure a simulated hospital every minute, and repair guests as a colleague does in office hours."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import power
from pvesim.messages import TaskError
from tests.faults.accidents.harm import answers
from tests.faults.accidents.hospital import DATA_LOSS_MAX_H
from tests.faults.accidents.month_causes import Cause, cause_of

STEP_S = 60.0
_FINE_STEP_S = 5.0
OFFICE_DAYS, OFFICE_HOURS = range(5), range(8, 16)
TIMEOUT_S = 1800.0
"""How long users try again before they call the colleague."""

_ALERT_S = 1800.0
"""An alert must come within this time."""


@dataclass(slots=True, kw_only=True)
class LateBackup:
    """A time in which the newest backup of a guest was too old."""

    vmid: int
    since: float
    until: float
    alerted: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Repair:
    """A guest that the colleague had to restart. ``hold`` is the reason that qlop showed."""

    service: str
    cause: Cause
    after_h: float
    hold: str


@dataclass(slots=True, kw_only=True)
class MonthRecord:
    """What happened in the hospital.

    ``services`` are the VMIDs of each service. Set ``alerted`` to the guests with an alert about
    their backups, and ``holds`` to the messages of held guests.
    """

    world: World
    services: Mapping[str, Sequence[int]]
    is_qlop_stopped: Callable[[], bool]
    minutes: int = 0
    down: Counter[str] = field(default_factory=Counter)
    """Minutes in which no guest of a service answered."""
    causes: Counter[Cause] = field(default_factory=Counter)
    """The same minutes, by the cause of the guest that failed last."""
    node_outage_s: dict[str, float] = field(default_factory=dict)
    """The longest time in which a service did not answer after the death of its node."""
    repairs: list[Repair] = field(default_factory=list)
    late: list[LateBackup] = field(default_factory=list)
    alerted: frozenset[int] = frozenset()
    holds: Mapping[int, str] = field(default_factory=dict)
    _silent_since: dict[int, float] = field(default_factory=dict)
    _answered: set[str] = field(default_factory=set)
    _begun_at: float = field(init=False)

    def __post_init__(self) -> None:
        """Measure from now on."""
        self._begun_at = self.world.now
        self.world.schedule(STEP_S, self._look)

    def _look(self) -> None:
        world = self.world
        world.schedule(STEP_S, self._look)
        self.minutes += 1
        for service, vmids in self.services.items():
            working = [vmid for vmid in vmids if self._works(vmid)]
            self.down[service] += not working
            if not working:
                self.causes[self._cause(max(vmids, key=self._silent_since.__getitem__))] += 1
            dead = [node.down_at for node in self._nodes_of(vmids) if not node.up]
            if working:
                self._answered.add(service)
            elif service in self._answered:
                self._answered.remove(service)
                if dead:
                    self._follow(service, max(dead))
        for vmid, since in self._silent_since.items():
            guest = world.guests.get(vmid)
            if guest is not None and world.now - since >= TIMEOUT_S and _is_office_hour(world):
                self._repair(guest)
        if self.minutes % 10 == 0:
            self._look_at_backups()

    def _cause(self, vmid: int) -> Cause:
        return cause_of(self.world, vmid, is_qlop_stopped=self.is_qlop_stopped())

    def _nodes_of(self, vmids: Sequence[int]) -> list[Any]:
        guests = self.world.guests
        return [self.world.nodes[guests[vmid].node] for vmid in vmids if vmid in guests]

    def _follow(self, service: str, died_at: float) -> None:
        """Measure an outage in small steps, until the service answers."""
        longest_s = self.node_outage_s.get(service, 0)
        self.node_outage_s[service] = max(longest_s, self.world.now - died_at)
        if not any(map(self._works, self.services[service])):
            self.world.schedule(_FINE_STEP_S, lambda: self._follow(service, died_at))

    def _works(self, vmid: int) -> bool:
        guest = self.world.guests.get(vmid)
        if guest is not None and answers(self.world, guest):
            self._silent_since.pop(vmid, None)
            return True
        self._silent_since.setdefault(vmid, self.world.now)
        return False

    def _repair(self, guest: Guest) -> None:
        """Restart a guest, as a person does who knows nothing better."""
        if not self.world.nodes[guest.node].up or guest.lock not in {None, "backup"}:
            return
        repair = Repair(
            service=next(name for name, vmids in self.services.items() if guest.vmid in vmids),
            cause=self._cause(guest.vmid),
            after_h=(self.world.now - self._silent_since[guest.vmid]) / 3600,
            hold="" if self.is_qlop_stopped() else self.holds.get(guest.vmid, ""),
        )
        if guest.is_running:
            power.kill(self.world, guest)
        try:
            power.launch(self.world, guest)
        except TaskError:
            return
        self.repairs.append(repair)
        self._silent_since[guest.vmid] = self.world.now

    def _look_at_backups(self) -> None:
        now = self.world.now
        newest: dict[int, float] = {}
        for volume in self.world.volumes.values():
            if volume.content == "backup" and volume.vmid is not None:
                newest[volume.vmid] = max(newest.get(volume.vmid, 0), volume.ctime)
        for vmid in [vmid for vmids in self.services.values() for vmid in vmids]:
            made_at = newest.get(vmid, self._begun_at)
            if now - made_at <= DATA_LOSS_MAX_H * 3600:
                continue
            last = next((one for one in reversed(self.late) if one.vmid == vmid), None)
            if last is None or now - last.until > _ALERT_S:
                last = LateBackup(vmid=vmid, since=now, until=now)
                self.late.append(last)
            last.until = now
            last.alerted |= vmid in self.alerted


def _is_office_hour(world: World) -> bool:
    now = datetime.fromtimestamp(world.now, UTC)
    return now.weekday() in OFFICE_DAYS and now.hour in OFFICE_HOURS
