"""Record each interruption of a guest in pvesim. Nothing here reads qlop."""

import math
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from http import HTTPStatus

from pvesim.core.engine import World
from pvesim.core.state import Guest
from pvesim.guests import applications
from tests.laws.night.drawing import Change
from tests.laws.untidy.witness import name_of

SAMPLE_S = 1.0
_ENDING_TASKS = ("qmreboot", "qmshutdown", "qmstop", "vzreboot", "vzshutdown", "vzstop")


@dataclass
class Interruption:
    """From the begin of a shutdown until the guest is back, or is off as its commit asks."""

    guest: str
    begin: float
    end: float = math.inf


class Interruptions:
    """``all`` has them in the order of their begin."""

    def __init__(self, world: World, changes: Iterable[Change], note: Callable[[str], None]):
        self.all: list[Interruption] = []
        self._world, self._note = world, note
        self._changes = {change.guest: change for change in changes}
        self._open: dict[str, Interruption] = {}
        self._sample()

    def of(self, name: str) -> list[Interruption]:
        return [interruption for interruption in self.all if interruption.guest == name]

    def _sample(self) -> None:
        world = self._world
        world.schedule(SAMPLE_S, self._sample)
        running = [task for task in world.tasks.values() if task.end_at is None]
        ending = {task.id for task in running if task.type in _ENDING_TASKS}
        for guest in world.guests.values():
            name = name_of(guest)
            is_interrupted = str(guest.vmid) in ending or not self._is_settled(guest)
            if is_interrupted and name not in self._open:
                self._open[name] = Interruption(name, world.now)
                self.all.append(self._open[name])
                self._note(f"PVE: {name} is interrupted")
            elif not is_interrupted and name in self._open:
                self._open.pop(name).end = world.now
                self._note(f"PVE: {name} is {'back' if guest.run else 'off'}")

    def _is_settled(self, guest: Guest) -> bool:
        """Only an agent or a check can show that a system has booted."""
        change = self._changes[name_of(guest)]
        if guest.run is None:
            return change.stops
        if change.has_check:
            served = applications.serves(self._world, guest)
            return served is not None and served.status == HTTPStatus.OK
        return not guest.run.has_agent or guest.run.booted_at <= self._world.now
