"""What pvesim holds and what people have done. The oracles know nothing else."""

import re
from dataclasses import dataclass, field
from enum import Enum

from pvesim.core.engine import World
from pvesim.core.state import Guest, Run
from tests.laws.edits.interruptions import Interruptions, works
from tests.laws.edits.manifests import value_at
from tests.laws.edits.notes import Notes
from tests.laws.edits.wide.cluster import Services


class Cause(Enum):
    """Why a guest is off or paused."""

    CRASH = "a crash"
    NODE = "a stop with its node"
    PERSON = "a stop by a person"
    QLOP = "a stop by qlop"
    MANIFEST = "a stop by its manifest"
    UNCLEAR = "a stop that may be undone or kept"


@dataclass
class Stop:
    """The end of one process of a guest. It may still be on its way."""

    cause: Cause
    run: Run | None = None
    is_by_root: bool = False
    since: float | None = None


@dataclass
class Truth:
    """The cluster, the manifests that qlop has, and the wishes of people."""

    world: World
    services: Services
    vmids: dict[str, int]
    interruptions: Interruptions
    notes: Notes
    stops: dict[str, Stop] = field(default_factory=dict)
    keep: dict[str, int] = field(default_factory=dict)
    """How many backups people may expect. An older state of qlop does not lower it."""
    failing: set[str] = field(default_factory=set)
    """The guests whose application fails, or has failed or crashed when they last ran."""
    may_roll_back: set[str] = field(default_factory=set)
    """The guests for which a person has approved a rollback."""
    approved: set[str] = field(default_factory=set)
    """The guests for which a person has approved a change since qlop last went back."""
    snapshots: dict[tuple[str, str], float] = field(default_factory=dict)
    """When a person has ordered each timed snapshot, by its guest and its name."""
    imitated: set[tuple[str, str]] = field(default_factory=set)
    """Those that a person has deleted, and taken again with the same name."""
    is_frozen: bool = False
    went_back: bool = False
    """qlop has an older state, and nobody has confirmed it."""
    left_traces: frozenset[str | None] = frozenset()
    """The nodes that show work of qlop which this older state lacks. None is the whole cluster."""

    @property
    def shows_traces(self) -> bool:
        """Return whether anybody could tell this from an ordinary restart beside a dead node."""
        return any(node is None or self.world.nodes[node].up for node in self.left_traces)

    def guest(self, name: str) -> Guest:
        return self.world.guests[self.vmids[name]]

    def declared(self, name: str, key: str):
        return value_at(self.services[name], key)

    def runs(self, name: str) -> bool:
        run = self.guest(name).run
        return run is not None and not run.paused

    def works(self, name: str) -> bool:
        return works(self.world, self.guest(name))

    def cause(self, name: str) -> Cause | None:
        return None if self.runs(name) else self.stops[name].cause

    def must_stay_off(self, name: str) -> bool:
        return self.cause(name) is Cause.PERSON and self.declared(name, "changes.byHand") == "ask"

    def may_get_care(self, name: str) -> bool:
        return not self.is_frozen and self.world.nodes[self.guest(name).node].up

    def backups(self, name: str) -> set[int]:
        """Return the times of the backups of a guest."""
        found, vmid = self.world.volumes.values(), self.vmids[name]
        return {one.ctime for one in found if one.vmid == vmid and one.content == "backup"}

    def job_keeps(self, name: str) -> int | None:
        """Return how many backups the job of a guest keeps. None: no job deletes any."""
        for job in self.world.jobs.values():
            kept = re.search(r"keep-last=(\d+)", job.get("prune-backups", ""))
            if kept and str(self.vmids[name]) in job.get("vmid", "").split(","):
                return int(kept[1])
        return None

    def follow_power(self) -> None:
        """Note new stops and starts. A stop that no step has announced is qlop's."""
        for name in self.vmids:
            if not self.runs(name):
                stop = self.stops.setdefault(name, Stop(Cause.QLOP))
                stop.since = stop.since or self.world.now
                if self.declared(name, "power") == "stopped" and stop.cause is not Cause.MANIFEST:
                    stop.cause = Cause.MANIFEST if stop.cause is Cause.QLOP else Cause.UNCLEAR
            elif (stop := self.stops.get(name)) and (
                stop.since or stop.run is not self.guest(name).run
            ):
                del self.stops[name]

    def follow_health(self) -> None:
        for name in self.vmids:
            if self.runs(name) and self.guest(name).run.booted_at <= self.world.now:
                (self.failing.discard if self.works(name) else self.failing.add)(name)
