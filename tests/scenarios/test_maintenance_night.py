"""During the maintenance of all nodes, no service is interrupted beyond its budget."""

import pytest
from typing_extensions import override

from qlop.controller.cycle import CycleResult
from tests.scenarios import stage, story
from tests.scenarios.invariants import Invariants


@pytest.mark.slow  # a whole night
def test_only_one_container_is_ever_down_and_all_guests_return() -> None:
    down: set[tuple[str, ...]] = set()
    places: list[dict[int, str]] = []

    class EachSecond(Invariants):
        @override
        def record_cycle(self, result: CycleResult) -> None:
            if not places:
                self._sample()

        def _sample(self) -> None:
            guests = [one for one in self._world.guests.values() if not one.is_template]
            down.add(
                tuple(one.config.get("hostname", "a VM") for one in guests if not one.is_running)
            )
            places.append({one.vmid: one.node for one in guests})
            self._world.schedule(1, self._sample)

    played = stage.play(story.read("maintenance-night"), EachSecond)

    assert played.transcript.count("power down") == 3
    assert down == {(), ("files-1",), ("files-2",)}
    assert places[0] == places[-1]
