"""During the maintenance of all nodes, no service is interrupted beyond its budget."""

from typing import Any, override

from qlop.cycle.controller.cycle import CycleResult
from tests.scenarios.invariants import Invariants


class OneContainerAtATime(Invariants):
    """Looks at the guests every second. Only one container is ever down, and all guests return."""

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self._down: set[tuple[str, ...]] = set()
        self._places: list[dict[int, str]] = []

    @override
    def record_cycle(self, result: CycleResult) -> None:
        super().record_cycle(result)
        if not self._places:
            self._sample()

    @override
    def check_end(self) -> None:
        super().check_end()
        if self._down != {(), ("files-1",), ("files-2",)}:
            self._report(f"guests that were down together: {self._down}")
        if self._places[0] != self._places[-1]:
            self._report(f"the guests are on {self._places[-1]} instead of {self._places[0]}")

    def _sample(self) -> None:
        guests = [one for one in self._world.guests.values() if not one.is_template]
        self._down.add(
            tuple(one.config.get("hostname", "a VM") for one in guests if not one.is_running)
        )
        self._places.append({one.vmid: one.node for one in guests})
        self._world.schedule(1, self._sample)
