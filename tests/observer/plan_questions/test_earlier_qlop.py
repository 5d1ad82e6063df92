"""An earlier qlop is recognised by its tasks and by backups of its guests."""

from dataclasses import dataclass, field
from urllib.parse import quote

from qlop.model.guest.guest import GuestKind
from qlop.model.guest.owner_mark import mark_text
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.vmid_uses import StoredVolume, VmidUses
from qlop.observer.plan_questions.earlier_qlop import PastReader
from qlop.ports import ErrorKind, Json, PortError, PveCall
from tests import builders as b

NODES = [NodeName("pve1"), NodeName("pve2")]


def backup(vmid: int, name: str = "nas:backup/vzdump-qemu-1.vma") -> StoredVolume:
    return StoredVolume(vmid=VmId(vmid), volume=name, node=b.PVE1, is_backup=True)


def config(text: str) -> str:
    notes = "\n".join(f"#{quote(line, safe=' ')}" for line in text.splitlines())
    return f"{notes}\nmemory: 512\nname: web\nrootfs: local-lvm:vm-1-disk-0,size=8G\n"


@dataclass(slots=True)
class Cluster:
    """A node that does not answer, and backups with these notes."""

    notes: str = ""
    asked: list[str] = field(default_factory=list)

    async def call(self, call: PveCall) -> Json:
        self.asked.append(call.path)
        if call.path.endswith("extractconfig"):
            return config(self.notes)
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


async def test_backup_of_a_deleted_guest_of_qlop_is_recognised() -> None:
    reader = PastReader(Cluster(notes=f"The web.\n\n{mark_text(b.mark())}"))
    uses = VmidUses(volumes={b.WEB_VMID: backup(10000), VmId(10001): backup(10001)})

    await reader.read_archived(uses, frozenset({VmId(10001)}))

    assert reader.archived is not None
    (archive,) = reader.archived
    found = archive.guest
    assert archive.mark == b.mark()
    assert (found.vmid, found.name, found.kind) == (10000, "web", GuestKind.VM)
    assert (found.replica, found.has_run, found.storage) == ((b.WEB, 1), True, "local-lvm")


async def test_backup_without_owner_mark_is_ignored() -> None:
    reader = PastReader(Cluster())

    await reader.read_archived(VmidUses(volumes={b.WEB_VMID: backup(10000)}), frozenset())

    assert reader.archived == ()


async def test_backup_of_a_copy_is_ignored() -> None:
    reader = PastReader(Cluster(notes=mark_text(b.mark())))

    await reader.read_archived(VmidUses(volumes={VmId(500): backup(500)}), frozenset())

    assert reader.archived == ()


async def test_tasks_are_unknown_until_a_node_answers() -> None:
    reader = PastReader(Cluster())

    await reader.read_tasks("qlop@pve!daemon", NODES[1:])
    assert reader.tasks is None

    await reader.read_tasks("qlop@pve!daemon", NODES)
    assert [one.verb for one in reader.tasks] == ["qmclone"]
