"""Carried over: a persistent disk is never lost, and never belongs to two guests."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import timedelta

import hypothesis
import pytest
from hypothesis import given
from hypothesis import strategies as st

from pvesim.cluster_spec import VolumeSpec, hospital
from pvesim.core.faults import Effect, Fault, Match
from pvesim.core.state import Guest, Volume
from pvesim.guests import drives
from qlop.model.action.verb import Verb
from qlop.model.desired.change_policy import REPLACE, ChangeMode, ChangePolicy
from qlop.model.desired.state import (
    ArchiveSource,
    CloneSource,
    DesiredDisk,
    DesiredGuest,
    ImageSource,
)
from qlop.model.guest.guest import GuestKind
from qlop.model.history.folds.fold import fold
from qlop.model.ids import OrderId
from qlop.model.orders.orders import ConfirmMissing
from qlop.model.units import GIB
from qlop.model.verdict import Converged, Held
from tests import virtual_time
from tests.laws.support.closed_loop import Simulation
from tests.laws.support.guest_strategies import IMAGE, LOCAL, container, vm, wanted
from tests.virtual_time import BEGAN

NEWER = "local:vztmpl/debian-13-standard_13.1-1_amd64.tar.zst"
ALLOWED = ChangePolicy(fields={REPLACE: ChangeMode.DO})
SPEC = replace(hospital(), volumes=(*hospital().volumes, VolumeSpec(volid=NEWER, size_gib=0.1)))


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """A replacement, and what goes wrong: a kill, a lost journal, or a failed task."""

    kind: GuestKind
    persistent: int
    others: int
    cut: int
    loses_journal: bool
    fails_after: float | None

    def before(self) -> DesiredGuest:
        """Return the first version of the guest."""
        slots = ("scsi1", "scsi2", "scsi3") if self.kind is GuestKind.VM else ("mp0", "mp1", "mp2")
        kept = [
            DesiredDisk(
                slot=slot,
                size_bytes=GIB,
                storage=LOCAL,
                persistent=number < self.persistent,
                properties={} if self.kind is GuestKind.VM else {"mp": f"/srv/{number}"},
            )
            for number, slot in enumerate(slots[: self.persistent + self.others])
        ]
        if self.kind is GuestKind.VM:
            system = DesiredDisk(slot="scsi0", size_bytes=4 * GIB, storage=LOCAL)
            source = CloneSource(template="debian-12-cloud", storage=LOCAL)
            return vm("db", source=source, disks=(system, *kept), change_policy=ALLOWED)
        made = container("db", change_policy=ALLOWED)
        return replace(made, disks=(*made.disks, *kept))

    def after(self) -> DesiredGuest:
        """Return the new version of the guest."""
        newer = self.kind is GuestKind.VM
        source = ImageSource(volume=IMAGE) if newer else ArchiveSource(volume=NEWER)
        return replace(self.before(), source=source)


CASES = st.builds(
    Case,
    kind=st.sampled_from(GuestKind),
    persistent=st.integers(1, 3),
    others=st.just(0),
    cut=st.integers(1, 40),
    loses_journal=st.booleans(),
    fails_after=st.one_of(st.none(), st.floats(0.02, 0.6)),
)


def users(simulation: Simulation, volume: Volume) -> Iterator[Guest]:
    """Yield the guests that have a volume, attached or unused."""
    for guest in simulation.cluster.world.guests.values():
        files = {drives.parse(value).get("file") for value in guest.config.values()}
        if volume.volid in files:
            yield guest


def persistent_volumes(simulation: Simulation, guest: DesiredGuest) -> dict[str, Volume]:
    """Return the volumes of the persistent disks by slot."""
    world = simulation.cluster.world
    (there,) = [one for one in world.guests.values() if not one.is_template]
    files = {
        disk.slot: drives.parse(there.config[disk.slot])["file"]
        for disk in guest.disks
        if disk.persistent
    }
    return {
        slot: next(volume for volume in world.volumes.values() if volume.volid == file)
        for slot, file in files.items()
    }


def misplaced_disks(simulation: Simulation, kept: dict[str, Volume]) -> list[str]:
    """Return what is wrong with the persistent disks at the end."""
    assert simulation.last is not None
    subjects = {str(one.name): one for one in simulation.last.status.subjects}
    verdict = subjects["db"].verdict
    wrong = []
    for slot, volume in kept.items():
        if volume not in simulation.cluster.world.volumes.values():
            wrong.append(f"{slot} was destroyed")
            continue
        guests = list(users(simulation, volume))
        is_reported = isinstance(verdict, Held) and slot in verdict.message
        if len(guests) > 1:
            wrong.append(f"{slot} is in {[one.vmid for one in guests]}")
        elif isinstance(verdict, Converged) and not (guests and guests[0].is_running):
            wrong.append(f"{slot} is in no running guest, but the guest counts as converged")
        elif not isinstance(verdict, Converged) and not is_reported:
            wrong.append(f"{slot} is misplaced, but its hold does not say so: {verdict}")
    return wrong


def confirmed() -> ConfirmMissing:
    """Return the confirmation of missing guests, which a new journal needs."""
    return ConfirmMissing(
        id=OrderId("c1"),
        at=BEGAN,
        by="siti@pve1",
        reason="",
        until=BEGAN + timedelta(days=30),
        replicas=frozenset(),
    )


def is_creating(simulation: Simulation) -> bool:
    """Return whether a guest is being created.

    Until it has its mark, only the journal identifies it.
    """
    in_flight = fold(simulation.records).inflight.values()
    return any(one.intended.verb in {Verb.CREATE, Verb.CLONE} for one in in_flight)


async def _replaced(case: Case) -> None:
    simulation = Simulation(wanted(case.before()), spec=SPEC)
    assert await simulation.run(), simulation.problems()
    kept = persistent_volumes(simulation, case.before())
    simulation.desired = wanted(case.after())
    if case.fails_after is not None:
        task = "qmmove" if case.kind is GuestKind.VM else "move_volume"
        fault = Fault(
            match=Match(task=task),
            effect=Effect.TASK,
            times=1,
            seconds=case.fails_after,
            text="got signal 9",
        )
        simulation.cluster.arm(fault)
    begun = len(simulation.records)
    rested = await simulation.run(kill_after=begun + case.cut)
    if not rested:
        await asyncio.sleep(3)
        if case.loses_journal and not is_creating(simulation):
            simulation.records.clear()
            simulation.invariants.forget()
            # qlop must find the missing guests before a person can confirm them.
            await simulation.run()
            simulation.book.append(confirmed())
        await simulation.run()
    simulation.invariants.check_end()

    assert (simulation.invariants.broken, simulation.errors) == ([], [])
    assert misplaced_disks(simulation, kept) == [], simulation.problems()
    if case.fails_after is None:
        assert simulation.last is not None
        verdicts = {str(one.name): one.verdict for one in simulation.last.status.subjects}
        assert isinstance(verdicts["db"], Converged), simulation.problems()


@pytest.mark.slow  # builds a guest and replaces it, some dozens of times
@pytest.mark.timeout(180)
@given(CASES)
@hypothesis.settings(max_examples=hypothesis.settings().max_examples * 4 // 5)
def test_persistent_disk_survives_interrupted_replacement(case: Case) -> None:
    virtual_time.run(_replaced(case))
