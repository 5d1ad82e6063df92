"""The backups of all guests are read once for each storage, and again after each backup."""

import asyncio
from dataclasses import dataclass, field, replace
from datetime import timedelta

from qlop.adapters.pve.reads.assemble import Overview
from qlop.features.backups.run.read_archives import PERIOD, WAIT_S, ArchiveReader
from qlop.model.archives.archives import PruneRequest, Verification
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName, StorageId, Upid, VmId
from qlop.model.observed.state import ObservedTask
from qlop.model.reading import Known, Unknown
from qlop.ports import ErrorKind, Json, PortError, PveCall
from tests.adapters.pve.reads.test_backups import NOW, overview, store

STORES = overview(
    store("nas", "pve1"),
    store("nas", "pve2"),
    store("local", "pve1", shared=False),
    store("local", "pve2", shared=False),
)
NAS, LOCAL = StorageId("nas"), StorageId("local")
ASKED = PruneRequest(storage=NAS, vmid=VmId(110), kind=GuestKind.VM, keep="keep-last=1")


def row(volume: str, ctime: int, **more: Json) -> Json:
    return {
        "volid": volume,
        "content": "backup",
        "subtype": "qemu",
        "vmid": 110,
        "ctime": ctime,
        "size": 4096,
        **more,
    }


LISTS: dict[tuple[str, str], Json] = {
    ("nas", "pve1"): [
        row("nas:backup/new", 1795496400, notes="web [qlop/v1 clinic]\nmore", protected=1),
        row("nas:backup/old", 1795490000, verification={"state": "failed"}),
        {"volid": "nas:backup/notes.txt", "content": "backup", "ctime": 1795490000},
    ],
    ("local", "pve1"): [row("local:backup/a", 1795490000)],
    ("local", "pve2"): [row("local:backup/b", 1795480000)],
}


@dataclass(slots=True)
class Cluster:
    """Storages with backups."""

    asked: list[str] = field(default_factory=list)
    silent: tuple[str, str] = ("", "")
    delay_s: float = 0

    async def call(self, call: PveCall) -> Json:
        self.asked.append(call.path)
        if call.path == "/storage":
            return [
                {"storage": "nas", "type": "nfs"},
                {"storage": "pbs", "type": "pbs", "encryption-key": "ab:cd"},
                {"storage": "open", "type": "pbs"},
            ]
        if call.path.endswith("/time"):
            return {"timezone": "Asia/Jakarta", "time": 1, "localtime": 1}
        place = str(call.at["storage"]), str(call.at["node"])
        await asyncio.sleep(self.delay_s)
        if place == self.silent:
            raise PortError(ErrorKind.TRANSIENT, "no answer")
        if call.path.endswith("/prunebackups"):
            return [
                {"volid": "nas:backup/old", "mark": "remove"},
                {"volid": "nas:backup/new", "mark": "keep"},
            ]
        return LISTS[place]


@dataclass(slots=True)
class Reads:
    """A reader, with the arguments that most tests don't change."""

    cluster: Cluster = field(default_factory=Cluster)
    tasks: tuple[ObservedTask, ...] = ()
    previews: frozenset[PruneRequest] = frozenset()
    stores: Overview = field(default_factory=lambda: STORES)

    async def read(self, reader: ArchiveReader, after: timedelta = timedelta()) -> int:
        """Read what is due, and return the number of calls."""
        before = len(self.cluster.asked)
        await reader.read_due(
            NOW + after,
            wanted=True,
            previews=self.previews,
            tasks=self.tasks,
            overview=self.stores,
        )
        return len(self.cluster.asked) - before


async def test_backups_are_listed_by_storage_and_guest() -> None:
    reads = Reads()
    reader = ArchiveReader(reads.cluster)

    await reads.read(reader)

    assert reader.found is not None
    nas = reader.found.of(VmId(110), GuestKind.VM, NAS)
    assert isinstance(nas, Known)
    old, new = nas.value
    assert (old.volume, old.verification) == ("nas:backup/old", Verification.FAILED)
    assert (new.notes, new.is_protected) == ("web [qlop/v1 clinic]", True)
    local = reader.found.of(VmId(110), GuestKind.VM, LOCAL)
    assert isinstance(local, Known)
    assert [backup.node for backup in local.value] == ["pve2", "pve1"]
    assert reader.found.of(VmId(110), GuestKind.CONTAINER, NAS) == Known(())
    assert reader.found.encrypting == Known(frozenset({"pbs"}))
    assert reader.found.zones == {"pve1": "Asia/Jakarta", "pve2": "Asia/Jakarta"}


async def test_storage_is_unknown_if_one_of_its_nodes_does_not_answer() -> None:
    reads = Reads(cluster=Cluster(silent=("local", "pve2")))
    reader = ArchiveReader(reads.cluster)

    await reads.read(reader)

    assert reader.found is not None
    assert isinstance(reader.found.of(VmId(110), GuestKind.VM, LOCAL), Unknown)
    assert isinstance(reader.found.of(VmId(110), GuestKind.VM, NAS), Known)


async def test_lists_are_read_again_when_old_and_after_a_backup() -> None:
    reads = Reads()
    reader = ArchiveReader(reads.cluster)
    running = ObservedTask(
        upid=Upid("UPID:a"),
        node=NodeName("pve1"),
        verb="vzdump",
        vmid=None,
        user="root@pam",
        started_at=NOW,
    )
    assert await reads.read(reader) > 0

    reads.tasks = (running,)
    assert await reads.read(reader, PERIOD / 2) == 0
    reads.tasks = (replace(running, exit_status="OK"),)
    assert await reads.read(reader, PERIOD / 2) > 0
    assert await reads.read(reader, PERIOD / 2) == 0
    assert await reads.read(reader, PERIOD * 2) > 0


async def test_storage_that_returns_is_read_at_once() -> None:
    reads = Reads(stores=overview(store("nas", "pve1", active=False)))
    reader = ArchiveReader(reads.cluster)
    await reads.read(reader)
    reads.stores = STORES

    await reads.read(reader, timedelta(seconds=30))

    assert reader.found is not None
    assert isinstance(reader.found.of(VmId(110), GuestKind.VM, NAS), Known)


async def test_slow_storage_does_not_delay_the_observation_for_long() -> None:
    reads = Reads(cluster=Cluster(delay_s=20))
    reader = ArchiveReader(reads.cluster)
    begun = asyncio.get_running_loop().time()

    await reads.read(reader)
    assert reader.found is None
    assert asyncio.get_running_loop().time() - begun == WAIT_S
    await asyncio.sleep(20)
    assert await reads.read(reader) == 0
    assert reader.found is not None


async def test_current_read_is_cancelled_at_the_end() -> None:
    reads = Reads(cluster=Cluster(delay_s=20))
    reader = ArchiveReader(reads.cluster)
    await reads.read(reader)

    await reader.close()

    assert len(asyncio.all_tasks()) == 1


async def test_preview_has_the_volumes_that_pve_would_delete() -> None:
    reads = Reads(previews=frozenset({ASKED}))
    reader = ArchiveReader(reads.cluster)

    await reads.read(reader)

    assert reader.pruned == {ASKED: Known(("nas:backup/old",))}
    assert await reads.read(reader) == 0


async def test_nothing_is_kept_without_a_question() -> None:
    reads = Reads()
    reader = ArchiveReader(reads.cluster)
    await reads.read(reader)

    await reader.read_due(NOW, wanted=False, previews=frozenset(), tasks=(), overview=STORES)

    assert reader.found is None


async def test_lists_for_the_status_delay_nothing_and_reach_no_plan() -> None:
    cluster, loop = Cluster(delay_s=20), asyncio.get_running_loop()
    reader, began = ArchiveReader(cluster), loop.time()

    async def read(*, wanted: bool = False) -> None:
        await reader.read_due(
            NOW, wanted=wanted, previews=frozenset(), tasks=(), overview=STORES, for_status=True
        )

    await read()
    assert (loop.time() - began < 1, reader.listed) == (True, None)
    await asyncio.sleep(21)
    await read()
    assert reader.listed is not None
    assert reader.found is None
    calls = len(cluster.asked)
    await read()
    await asyncio.sleep(1)
    assert len(cluster.asked) == calls
    cluster.delay_s = 0
    await read(wanted=True)
    assert (len(cluster.asked), reader.found) == (2 * calls, reader.listed)
