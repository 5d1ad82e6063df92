"""An earlier qlop is recognised by its tasks."""

from dataclasses import dataclass, field

from qlop.model.ids import NodeName
from qlop.observer.plan_questions.earlier_qlop import PastReader
from qlop.ports import ErrorKind, Json, PortError, PveCall

NODES = [NodeName("pve1"), NodeName("pve2")]


@dataclass(slots=True)
class Cluster:
    """A node that does not answer."""

    asked: list[str] = field(default_factory=list)

    async def call(self, call: PveCall) -> Json:
        self.asked.append(call.path)
        assert call.params["userfilter"] == "qlop@pve", "PVE compares the user without the token"
        if call.at["node"] == "pve2":
            raise PortError(ErrorKind.TRANSIENT, "no answer")
        upid = "UPID:pve1:0000AAAA:0000BBBB:6B239B96:qmclone:9000:qlop@pve!daemon:"
        return [{"upid": upid, "starttime": 1797495702, "endtime": 1797495712, "status": "OK"}]


async def test_tasks_are_read_once_from_every_node_that_answers() -> None:
    cluster = Cluster()
    reader = PastReader(cluster)

    for _ in range(2):
        await reader.read_tasks("qlop@pve!daemon", NODES)

    assert len(cluster.asked) == 2
    assert reader.tasks is not None
    assert [(one.verb, one.vmid, one.user) for one in reader.tasks] == [
        ("qmclone", 9000, "qlop@pve!daemon")
    ]


async def test_tasks_are_unknown_until_a_node_answers() -> None:
    reader = PastReader(Cluster())

    await reader.read_tasks("qlop@pve!daemon", NODES[1:])
    assert reader.tasks is None

    await reader.read_tasks("qlop@pve!daemon", NODES)
    assert [one.verb for one in reader.tasks] == ["qmclone"]
