"""Record what really happens in pvesim. Nothing here reads qlop."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum

from pvesim.backup import archives
from pvesim.core.engine import World
from pvesim.core.software import App
from pvesim.core.state import Guest, Node
from pvesim.guests import connections, power
from pvesim.storage import volumes

SAMPLE_S = 5.0
BLINDING = "pvedaemon on pve1"
"""qlop has only this node as its endpoint, and can't read the cluster without this service."""
_FULL = 0.9
_START_MAX_S = 600


class Fault(Enum):
    """Something that is wrong with a guest, a node, a storage or qlop."""

    OUTAGE = "does not work, and nobody wants that"
    OFF = "does not run"
    CRASH = "has stopped by itself"
    LEFT_OFF = "is off after the start order of its node"
    STRANDED = "is on a node without power"
    HIDDEN = "is on a node that can't tell its state"
    LOCK = "has a lock without a task"
    FULL_GUEST = "has a full file system"
    NO_BACKUP = "has no backup"
    MISSING_POOL = "should be in a pool that does not exist"
    OFFLINE = "has no power"
    POWER_CUT = "has lost its power without a shutdown"
    SHUT_DOWN = "was shut down"
    DEAD_SERVICE = "is dead"
    FULL_STORAGE = "is nearly full"
    BAD_POOL = "is damaged or missing"
    FAILED_OVER = "was started from its replica"
    REBOOTS = "reboots from inside, which no task shows"
    LOST_NETWORK = "is cut off from qlop"
    BAD_UPDATE = "has failed a check after its update, and has had no rollback or new attempt"
    SNAPSHOT = "has a snapshot"
    ROUND = "has had a patch round"
    GAP = "does not watch"


Fact = tuple[Fault, str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Cause:
    """The accident behind an outage. ``within_s`` is None if neither the API nor a check shows it."""

    name: str
    within_s: float | None
    node: str = ""
    """The node that has taken the guest with it."""
    is_checked: bool = False
    """Its guest has discovered checks, which promise an earlier message."""


@dataclass(slots=True, kw_only=True)
class Span:
    """A time in which a fact was true."""

    fault: Fault
    subject: str
    begin: float
    end: float = math.inf
    cause: Cause | None = None

    def seconds(self, since: float = 0, until: float = math.inf) -> float:
        return max(0, min(self.end, until) - max(self.begin, since))


def name_of(guest: Guest) -> str:
    return guest.config.get("name") or guest.config["hostname"]


def _network(vlan: str) -> str:
    return "vmbr0" if vlan == connections.UNTAGGED else f"vmbr0, VLAN {vlan}"


def _dead_services(node: Node) -> list[str]:
    own = {"pvedaemon": node.daemon_up, "pveproxy": node.proxy_up, "pvestatd": node.statd_up}
    return [*(service for service, is_up in own.items() if not is_up), *node.stopped_units]


class Truth:
    """Samples the cluster. The play adds what no state shows: intentions and causes."""

    def __init__(self, world: World, *, has_checks: bool = False) -> None:
        """Only with discovered checks does the start of an application belong to an outage."""
        self.world = world
        self.has_checks = has_checks
        guests = [guest for guest in world.guests.values() if not guest.is_template]
        self.vmids = {name_of(guest): guest.vmid for guest in guests}
        self.off_on_purpose = {name_of(guest) for guest in guests if not guest.is_running}
        self.causes: dict[str, Cause] = {}
        self.stated: set[Fact] = set()
        self.spans: list[Span] = []
        self.restarts: list[float] = []
        """When qlop was restarted without a pause."""
        self.is_sampling = True
        self._open: dict[Fact, Span] = {}
        self._unsaved: set[str] = set()
        self._volumes = -1
        self._tick()

    def guest(self, name: str) -> Guest:
        return self.world.guests[self.vmids[name]]

    def works(self, name: str) -> bool:
        if not self.has_booted(name):
            return False
        up_s = self.world.now - self.guest(name).run.booted_at
        return up_s >= _START_MAX_S or up_s >= self.start_s(name)

    def start_s(self, name: str) -> float:
        """Return for how long an outage goes on after the boot of a guest."""
        if not self.has_checks:
            return 0
        return max(unit.start_s for unit in power.installed(self.world, self.guest(name)).units)

    def has_booted(self, name: str) -> bool:
        """Return whether a guest works, or will when its application has started."""
        run = self.guest(name).run
        if run is None or run.paused or run.hung or run.units:
            return False
        return run.booted_at <= self.world.now and not self._is_damaged(name)

    def _is_damaged(self, name: str) -> bool:
        return any(
            unit.app is not App.OK for unit in power.installed(self.world, self.guest(name)).units
        )

    def during(self, fact: Fact, since: float, until: float) -> list[Span]:
        """Return the spans of a fact that touch a time."""
        own = [span for span in self.spans if (span.fault, span.subject) == fact]
        return [span for span in own if span.begin <= until and span.end >= since]

    def note_crash(self, name: str) -> None:
        """Note that the present outage of a guest has begun with a sudden stop."""
        self.stated.add((Fault.CRASH, name))
        self.sample()

    def sample(self) -> None:
        now = self.world.now
        for fault, name in [*self.stated]:
            if fault is Fault.CRASH and self.works(name):
                self.stated.remove((fault, name))
        facts = {*self.stated, *self._of_nodes(), *self._of_backups()}
        facts.update((Fault.LOST_NETWORK, _network(vlan)) for vlan in self.world.dropped_vlans)
        for name in self.vmids:
            facts.update((fault, name) for fault in self._of_guest(name))
        for fact in self._open.keys() - facts:
            self._open.pop(fact).end = now
        for fault, subject in sorted(facts - self._open.keys(), key=str):
            span = Span(fault=fault, subject=subject, begin=now, cause=self.causes.get(subject))
            self._open[fault, subject] = span
            self.spans.append(span)

    def _tick(self) -> None:
        self.world.schedule(SAMPLE_S, self._tick)
        if self.is_sampling:
            self.sample()

    def _of_guest(self, name: str) -> Iterator[Fault]:
        guest = self.guest(name)
        node = self.world.nodes[guest.node]
        if not self.works(name) and name not in self.off_on_purpose:
            yield Fault.OUTAGE
        if guest.snapshots:
            yield Fault.SNAPSHOT
        if guest.run is None or guest.run.paused:
            yield Fault.OFF
            if node.up and not self._starts_guests(node):
                yield Fault.LEFT_OFF
        elif guest.run.load.get("disk", 0) >= _FULL:
            yield Fault.FULL_GUEST
        if any(failover.vmid == guest.vmid for failover in self.world.truth.failovers):
            yield Fault.FAILED_OVER
        if not node.up:
            yield Fault.STRANDED
        if not node.up or _dead_services(node) or not self.world.nodes["pve1"].daemon_up:
            yield Fault.HIDDEN
        if guest.lock and not any(guest.vmid in loaded for loaded in self.world.loaded.values()):
            yield Fault.LOCK

    def _starts_guests(self, node: Node) -> bool:
        running = [self.world.tasks[upid] for upid in self.world.loaded]
        has_task = any((task.type, task.node) == ("startall", node.name) for task in running)
        return has_task or self.world.now - node.boot_at < SAMPLE_S

    def _of_backups(self) -> list[Fact]:
        if self._volumes != len(self.world.volumes):  # The search is slow.
            self._volumes = len(self.world.volumes)
            self._unsaved = {
                name for name, vmid in self.vmids.items() if not archives.newest(self.world, vmid)
            }
        return [(Fault.NO_BACKUP, name) for name in self._unsaved]

    def _of_nodes(self) -> Iterator[Fact]:
        for name, node in self.world.nodes.items():
            if not node.up:
                yield Fault.OFFLINE, name
            for service in _dead_services(node):
                yield Fault.DEAD_SERVICE, f"{service} on {name}"
            if "tank" in node.zfs_gone or node.zfs_health.get("tank", "ONLINE") != "ONLINE":
                yield Fault.BAD_POOL, f"tank on {name}"
            yield from self._of_storages(name)

    def _of_storages(self, node: str) -> Iterator[Fact]:
        for name, storage in self.world.storages.items():
            if volumes.used_bytes(storage, node) >= _FULL * storage.total_bytes:
                yield Fault.FULL_STORAGE, name if storage.shared else f"{name} on {node}"
