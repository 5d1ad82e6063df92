"""Cancelled: a revert ends a replacement at every step, while the old guest has all its disks."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from functools import cache
from itertools import count

import pytest

from pvesim.accidents import commands
from pvesim.cluster_spec import VolumeSpec, hospital
from qlop.manifest.load import load
from qlop.model.action.action_id import approval_key
from qlop.model.desired.state import Desired
from qlop.model.guest.owner_mark import parse_mark
from qlop.model.history.folds.fold import fold
from qlop.model.ids import OrderId
from qlop.model.orders.orders import Approve, ConfirmMissing, Order
from qlop.model.verdict import Converged, Held, Hold
from tests.laws.support import closed_loop
from tests.laws.support.closed_loop import Simulation
from tests.manifest import trees
from tests.virtual_time import VirtualClock

OLD, NEW = 10000, 10001
NEWER = "local:vztmpl/debian-13-standard_13.1-1_amd64.tar.zst"
SPEC = replace(hospital(), volumes=(*hospital().volumes, VolumeSpec(volid=NEWER, size_gib=0.1)))
ANY = {"memory": "1GiB", "onBoot": "true", "networks": "[{bridge: vmbr0, address: dhcp}]"}
VM = ANY | {
    "type": "vm",
    "source": "{clone: {template: debian-12-cloud, storage: local-lvm}}",
    "cloudInit": "{user: admin}",
}
CONTAINER = ANY | {
    "type": "container",
    "source": "{archive: 'local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst'}",
    "rootfs": "{storage: local-lvm, size: 1GiB}",
}
DISK = {"disks": "[{slot: scsi1, storage: local-lvm, size: 1GiB, persistent: true}]"}
MOUNT = {
    "mountPoints": "[{slot: mp0, path: /srv, storage: local-lvm, size: 1GiB, persistent: true}]"
}
OCI = "{{archive: {{url: 'docker://docker.io/library/postgres:{}'}}}}"
CHECK = {"agent": "true", "health": "[{http: {port: 8080, path: /healthz}, interval: 10s}]"}
START_FIRST = {"update": "{order: start-first}"}
Q35 = {"machine": "q35"}
EDITS = {
    "machine": (VM | DISK, VM | DISK | Q35),
    "bios": (VM, VM | {"bios": "ovmf", "efiDisk": "{storage: local-lvm}"}),
    "archive": (CONTAINER | MOUNT, CONTAINER | MOUNT | {"source": f"{{archive: '{NEWER}'}}"}),
    "unprivileged": (CONTAINER, CONTAINER | {"container": "{unprivileged: false}"}),
    "tag": (CONTAINER | {"source": OCI.format(17.5)}, CONTAINER | {"source": OCI.format(17.6)}),
    "to-vm": (CONTAINER, VM),
    "to-container": (VM, CONTAINER),
    "start-first": (VM | CHECK | START_FIRST, VM | CHECK | START_FIRST | Q35),
    "start-first-to-vm": (CONTAINER, VM | CHECK | START_FIRST),
}
ALIKE = {"bios": "machine", "unprivileged": "archive", "tag": "archive", "to-container": "to-vm"}
"""Causes whose replacements take nearly the same steps. A run tries one cause of each group."""


@cache
def revisions(cause: str) -> tuple[Desired, ...]:
    cluster = trees.cluster(f"vmidRange: {OLD}-10999\n")
    texts = ("".join(f"{key}: {value}\n" for key, value in one.items()) for one in EDITS[cause])
    found = [load(trees.tree(cluster, trees.service(text, "app"))) for text in texts]
    assert all(one.desired for one in found), [one.findings for one in found]
    return tuple(one.desired for one in found)


class Site:
    """A guest, and the commit that replaces it."""

    def __init__(self, cause: str) -> None:
        self.before, self.after = revisions(cause)
        self.sim = Simulation(self.before, spec=SPEC)
        self.guests = self.sim.cluster.world.guests

    async def settle(self) -> None:
        await closed_loop.settled(self.sim, min_s=60)

    async def commit_and_approve(self) -> None:
        self.sim.desired = self.after
        await closed_loop.settled(self.sim)
        (asked,) = self.sim.last.plan.awaiting_approval
        await asyncio.sleep(1)
        self.order(Approve, action=approval_key(asked.action))

    def order(self, kind: type[Order], **fields: object) -> None:
        now, name = VirtualClock().now(), OrderId(f"o{len(self.sim.book.records())}")
        until = now + timedelta(hours=1)
        self.sim.book.append(kind(id=name, at=now, by="siti", reason="", until=until, **fields))

    async def do(self, command: str) -> None:
        commands.do(self.sim.cluster, command, VirtualClock().now().timestamp())
        await asyncio.sleep(15)

    def verdicts(self) -> dict[str, object]:
        return {str(one.name): one.verdict for one in self.sim.last.status.subjects}

    def options(self) -> dict[str, str]:
        return {key: text for key, text in self.guests[OLD].config.items() if key != "description"}

    def running(self) -> list[int]:
        return [vmid for vmid, one in self.guests.items() if vmid >= OLD and one.is_running]

    def has_sent(self, end: str) -> bool:
        return any(call.endswith(end) for _, call in self.sim.sent)

    def can_cancel(self) -> bool:
        if self.has_sent(f"{OLD}/status/shutdown") and self.has_sent(f"{NEW}/status/start"):
            return False
        has_moved = self.has_sent("/move_disk") or self.has_sent("/move_volume")
        return not has_moved and parse_mark(self.guests[OLD].config["description"]).is_in_use


async def revert_after(cause: str, records: int, *, loses_journal: bool) -> bool:
    """Kill qlop after so many records, and revert. Return False if that is too late."""
    site = Site(cause)
    sim = site.sim
    await closed_loop.settled(sim)
    options = site.options()
    await site.commit_and_approve()
    assert not await sim.run(kill_after=len(sim.records) + records, min_s=300), sim.problems()
    if not site.can_cancel():
        assert site.has_sent(f"{OLD}/status/shutdown")
        return False
    sim.desired, sent = site.before, len(sim.sent)
    if loses_journal:
        sim.records.clear()
        sim.invariants.forget()

    await site.settle()

    calls = [call for _, call in sim.sent[sent:] if "/storage/" not in call]
    harmless = ("/config", "/cloudinit", f"{OLD}/status/start", f"{NEW}/status/shutdown")
    assert all(call.endswith(harmless) for call in calls), calls
    assert (site.running(), site.options()) == ([OLD], options), sim.problems()
    assert isinstance(site.verdicts()["app"], Converged), sim.problems()
    if NEW in site.guests:
        assert site.guests[NEW].config.get("onboot") != "1"
        unused = site.verdicts().get(f"app@{NEW}")
        if unused is None and loses_journal:  # Only the journal proves whose a new clone is.
            await site.do(f"guest {NEW} delete")
        else:
            assert isinstance(unused, Held), sim.problems()
            assert unused.reason is Hold.ORPHANED or unused.is_routine, unused
    if loses_journal:
        site.order(ConfirmMissing, replicas=frozenset())
        await closed_loop.settled(sim)
    if not any("/replace/" in action for action in fold(sim.records).tried):
        await asyncio.sleep(3600)  # An approval without a recorded attempt is valid until its end.
    existing = set(site.guests)

    await site.commit_and_approve()
    await site.settle()

    (in_use,) = site.running()
    assert in_use not in existing, sim.problems()
    assert isinstance(site.verdicts()["app"], Converged), sim.problems()
    return True


@pytest.mark.slow  # replaces a guest twice for each record of a replacement
@pytest.mark.timeout(180)
@pytest.mark.parametrize("journal", ["kept", "lost"])
@pytest.mark.parametrize(
    "cause",
    [pytest.param(one, marks=pytest.mark.alternative(ALIKE.get(one, one))) for one in EDITS],
)
def test_revert_after_each_record_cancels_the_replacement(cause: str, journal: str) -> None:
    results = []

    async def story(records: int) -> None:
        results.append(await revert_after(cause, records, loses_journal=journal == "lost"))

    for records in count(1):
        closed_loop.run(story(records))
        if not results[-1]:
            break
    assert records > 6


def test_revert_returns_from_a_started_guest_that_is_not_healthy() -> None:
    async def story() -> None:
        site = Site("start-first")
        await site.settle()
        await site.commit_and_approve()
        await site.sim.run(until=lambda _: NEW in site.running())
        await site.do(f"guest {NEW} app wrong")
        await site.sim.run(min_s=400)
        assert site.running() == [OLD, NEW]

        site.sim.desired = site.before
        await site.settle()

        assert site.running() == [OLD]
        assert not site.has_sent(f"{OLD}/status/shutdown")
        assert isinstance(site.verdicts()["app"], Converged)

    closed_loop.run(story())


@pytest.mark.parametrize("cause", ["bios", "start-first"])
def test_replaced_guest_that_is_started_by_hand_does_not_return(cause: str) -> None:
    async def story() -> None:
        site = Site(cause)
        await site.settle()
        await site.commit_and_approve()
        await site.settle()

        site.sim.desired = site.before
        await site.do(f"guest {OLD} start")
        await site.settle()

        assert site.running() == [NEW]

    closed_loop.run(story())
