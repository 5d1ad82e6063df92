"""An unreadable entry in an answer of PVE never breaks an observation or hides other guests."""

import asyncio
from typing import override

from hypothesis import given
from hypothesis import strategies as st

from qlop.model.observed.state import Observed
from qlop.model.reading import Known
from qlop.ports import Json, PveCall
from tests.adapters.pve.invalid_answers import JSON
from tests.cycle.observer.fake_cluster import NO_EXTRAS, Cluster, observer

LISTS = ("/cluster/resources", "/cluster/status", "/cluster/tasks", "/cluster/log")


class OddCluster(Cluster):
    """Adds an entry to one of its lists, or replaces one."""

    def __init__(self, route: str, entry: Json, place: int | None) -> None:
        super().__init__()
        self.end_task("qmstart", 100)
        self.write_log("update VM 101: -memory 2048")
        self._route, self._entry, self._place = route, entry, place

    @override
    async def call(self, call: PveCall) -> Json:
        answer = await super().call(call)
        if call.route == self._route and isinstance(answer, list):
            if self._place is None:
                answer.append(self._entry)
            else:
                answer[self._place % len(answer)] = self._entry
        return answer


async def observed(cluster: Cluster) -> list[Observed]:
    reader = observer(cluster)
    return [await reader.observe(NO_EXTRAS) for _ in range(3)]


ENTRIES = JSON | st.fixed_dictionaries(
    {},
    optional={
        "type": st.sampled_from(["qemu", "lxc", "oci", "node", "storage", "cluster"]) | JSON,
        "vmid": st.sampled_from([100, "100", 101, 999]) | JSON,
        "node": st.sampled_from(["pve1", "pve9"]) | JSON,
        "name": JSON,
        "status": st.sampled_from(["running", "online"]) | JSON,
        "upid": JSON,
        "endtime": JSON,
        "uid": JSON,
        "msg": JSON,
        "shared": JSON,
        "storage": JSON,
        "online": JSON,
        "quorate": JSON,
    },
)


@given(route=st.sampled_from(LISTS), entry=ENTRIES)
def test_invalid_entry_hides_no_other_guest(route: str, entry: Json) -> None:
    first, *others = asyncio.run(observed(OddCluster(route, entry, None)))

    for seen in (first, *others):
        assert {100, 101, 102} <= {*seen.guests}
        assert isinstance(seen.guests[102].config, Known)  # type: ignore[index] # VMIDs are numbers
        assert seen.nodes.keys() >= {"pve1", "pve2"}


@given(route=st.sampled_from(LISTS), entry=ENTRIES, place=st.integers(0, 9))
def test_invalid_entry_never_breaks_an_observation(route: str, entry: Json, place: int) -> None:
    for seen in asyncio.run(observed(OddCluster(route, entry, place))):
        assert len(seen.guests) >= 2
