"""Measure a simulated hospital every minute, and repair guests as a colleague does in office hours."""

from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import chain
from typing import Any

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import files, power
from pvesim.messages import TaskError
from tests.faults.accidents.harm import answers
from tests.faults.accidents.hospital import DATA_LOSS_MAX_H
from tests.faults.accidents.month_causes import Cause, cause_of
from tests.scenarios.invariants import mark_of

STEP_S = 60.0
_FINE_STEP_S = 5.0
OFFICE_DAYS, OFFICE_HOURS = range(5), range(8, 16)
TIMEOUT_S = 1800.0
"""How long users try again before they call the colleague."""

_ALERT_S = 1800.0
"""An alert must come within this time."""

_WORK_FILE = "/srv/minutes-of-work"
_LOSING = frozenset({Cause.DELETED, Cause.FAILOVER, Cause.COMEBACK})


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


@dataclass(frozen=True, slots=True, kw_only=True)
class Loss:
    """Minutes of work that a guest had stored, and no longer had when it answered again."""

    service: str
    day: int
    minutes: int
    cause: Cause | None


@dataclass(slots=True, kw_only=True)
class MonthRecord:
    """What happened in the hospital.

    ``services`` are the first VMIDs of each service. They name a guest also after a restore under
    a new VMID. Set ``alerted`` to the present VMIDs of the guests with an alert about their
    backups, and ``holds`` to the messages of held guests.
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
    losses: list[Loss] = field(default_factory=list)
    _moved: dict[int, tuple[str, ...] | None] = field(default_factory=dict)
    """The replicas of the guests that have left a dead node, and have not answered since."""
    _later_vmids: dict[int, list[int]] = field(default_factory=dict)
    _stored: Counter[int] = field(default_factory=Counter)
    _loses_by: dict[int, Cause] = field(default_factory=dict)
    _silent_since: dict[int, float] = field(default_factory=dict)
    _answered: set[str] = field(default_factory=set)
    _begun_at: float = field(init=False)

    def __post_init__(self) -> None:
        """Measure from now on."""
        self._begun_at = self.world.now
        self.world.schedule(STEP_S, self._look)

    def present(self, vmid: int) -> int:
        """Return the VMID that a guest has now."""
        return self._later_vmids.get(vmid, [vmid])[-1]

    def note_moved(self, vmids: Collection[int]) -> None:
        """Note that a person has moved these configurations away from a dead node."""
        for first in chain(*self.services.values()):
            if (guest := self._guest(first)) is not None and guest.vmid in vmids:
                self._moved[first], self._loses_by[first] = _replica(guest), Cause.COMEBACK

    def waits_for(self, node: str) -> bool:
        """Return whether a guest is still on this node, or has not answered since its move."""
        nodes = self._nodes_of([*chain(*self.services.values())])
        return bool(self._moved) or any(one.name == node for one in nodes)

    def _guest(self, vmid: int) -> Guest | None:
        return self.world.guests.get(self.present(vmid))

    def _find_moved(self) -> None:
        """Follow each moved guest to the VMID under which it answers."""
        for first, replica in tuple(self._moved.items()):
            for guest in self.world.guests.values():
                if _replica(guest) == replica and answers(self.world, guest):
                    self._later_vmids.setdefault(first, []).append(guest.vmid)
                    del self._moved[first]
                    break

    def _store_work(self, service: str, vmid: int) -> None:
        """Count a minute on the disk of a guest. Backups and replicas then have an older count."""
        guest = self.world.guests[self.present(vmid)]
        found = int(power.installed(self.world, guest).files.get(_WORK_FILE, b"0"))
        cause = self._loses_by.pop(vmid, None)
        if lost := self._stored[vmid] - found:
            cause = cause or (Cause.DELETED if self._was_restored_by_hand(guest) else None)
            day = 1 + self.minutes // (24 * 60)
            self.losses.append(Loss(service=service, day=day, minutes=lost, cause=cause))
        self._stored[vmid] = found + 1
        files.write(self.world, guest, _WORK_FILE, b"%d" % self._stored[vmid])

    def _was_restored_by_hand(self, guest: Guest) -> bool:
        """The colleague restores the backup also if PVE has refused the deletion."""
        return any(
            task.type.endswith("restore") and (task.id, task.user) == (str(guest.vmid), "root@pam")
            for task in self.world.tasks.values()
        )

    def _look_at_data(self) -> None:
        for service, vmids in self.services.items():
            for vmid in vmids:
                if vmid not in self._silent_since:
                    self._store_work(service, vmid)
                elif (cause := self._cause(vmid)) in _LOSING:
                    self._loses_by[vmid] = cause

    def _look(self) -> None:
        world = self.world
        world.schedule(STEP_S, self._look)
        self.minutes += 1
        self._find_moved()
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
        self._look_at_data()
        for vmid, since in self._silent_since.items():
            guest = self._guest(vmid)
            if guest is not None and world.now - since >= TIMEOUT_S and _is_office_hour(world):
                self._repair(vmid, guest)
        if self.minutes % 10 == 0:
            self._look_at_backups()

    def _cause(self, vmid: int) -> Cause:
        if vmid in self._moved:
            return Cause.COMEBACK
        return cause_of(self.world, self.present(vmid), is_qlop_stopped=self.is_qlop_stopped())

    def _nodes_of(self, vmids: Sequence[int]) -> list[Any]:
        return [self.world.nodes[guest.node] for guest in map(self._guest, vmids) if guest]

    def _follow(self, service: str, died_at: float) -> None:
        """Measure an outage in small steps, until the service answers."""
        longest_s = self.node_outage_s.get(service, 0)
        self.node_outage_s[service] = max(longest_s, self.world.now - died_at)
        if not any(map(self._works, self.services[service])):
            self.world.schedule(_FINE_STEP_S, lambda: self._follow(service, died_at))

    def _works(self, vmid: int) -> bool:
        guest = self._guest(vmid)
        if guest is not None and answers(self.world, guest):
            self._silent_since.pop(vmid, None)
            return True
        self._silent_since.setdefault(vmid, self.world.now)
        return False

    def _repair(self, vmid: int, guest: Guest) -> None:
        """Restart a guest, as a person does who knows nothing better."""
        if not self.world.nodes[guest.node].up or guest.lock not in {None, "backup"}:
            return
        repair = Repair(
            service=next(name for name, vmids in self.services.items() if vmid in vmids),
            cause=self._cause(vmid),
            after_h=(self.world.now - self._silent_since[vmid]) / 3600,
            hold="" if self.is_qlop_stopped() else self.holds.get(guest.vmid, ""),
        )
        if guest.is_running:
            power.kill(self.world, guest)
        try:
            power.launch(self.world, guest)
        except TaskError:
            return
        self.repairs.append(repair)
        self._silent_since[vmid] = self.world.now

    def _look_at_backups(self) -> None:
        now = self.world.now
        newest: dict[int, float] = {}
        for volume in self.world.volumes.values():
            if volume.content == "backup" and volume.vmid is not None:
                newest[volume.vmid] = max(newest.get(volume.vmid, 0), volume.ctime)
        for vmid in [vmid for vmids in self.services.values() for vmid in vmids]:
            used = newest.keys() & {vmid, *self._later_vmids.get(vmid, ())}
            made_at = max((newest[one] for one in used), default=self._begun_at)
            if now - made_at <= DATA_LOSS_MAX_H * 3600:
                continue
            last = next((one for one in reversed(self.late) if one.vmid == vmid), None)
            if last is None or now - last.until > _ALERT_S:
                last = LateBackup(vmid=vmid, since=now, until=now)
                self.late.append(last)
            last.until = now
            last.alerted |= self.present(vmid) in self.alerted


def _replica(guest: Guest) -> tuple[str, ...] | None:
    """Return the service and the index of a guest. A copy for a restore test has none."""
    mark = mark_of(guest.config.get("description", ""))
    return mark.group(2, 3) if mark is not None and not mark["until"] else None


def _is_office_hour(world: World) -> bool:
    now = datetime.fromtimestamp(world.now, UTC)
    return now.weekday() in OFFICE_DAYS and now.hour in OFFICE_HOURS
