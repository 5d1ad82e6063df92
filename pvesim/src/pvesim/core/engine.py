"""Hold the state of the simulated cluster: its time, events, locks, and what each node sees.

``World`` is the only mutable object. Other modules change it through the methods here, which keep
configuration versions, the cluster log and the published status correct.
"""

import heapq
import random
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from typing import Any

from pvesim.cluster_spec import ClusterSpec
from pvesim.core import lock_files
from pvesim.core.access import Access
from pvesim.core.faults import Fault
from pvesim.core.ha_state import HaState
from pvesim.core.real_systems import RealSystem, RealSystems
from pvesim.core.sdn_state import AppliedSdn
from pvesim.core.software import Flaw, Software
from pvesim.core.state import (
    Guest,
    JobState,
    Kind,
    LogEntry,
    Node,
    Pool,
    Replication,
    Run,
    Seen,
    Storage,
    Task,
    Volume,
    Worker,
)
from pvesim.core.truth import Truth
from pvesim.messages import ApiError, LockWait, TaskError

LOCK_WAIT_S = 10.0
"""How long PVE waits for a guest's or a storage's lock file (``lock_file`` callers)."""

_POLL_S = 0.25
"""How often a waiting worker checks a lock again."""

_LOG_MAX = 5_000
"""Entries kept of the cluster log. The real log is a ring buffer of some hundred kilobytes."""

SHARED = (
    "guests",
    "pools",
    "access",
    "options",
    "log",
    "jobs",
    "firewall",
    "rules",
    "mappings",
    "zones",
    "vnets",
    "sdn",
    "vmlist_version",
    "file_versions",
    "left_seen",
    "pushed_at",
    "dirty",
)
"""The attributes of ``World`` that ``pmxcfs`` stores. An isolated node has its own copy."""

_ATTRIBUTES_S = 1.0
"""How long the kernel caches the mode of ``/etc/pve/local``, which shows the quorum."""

_REMEMBERED_S = 300.0
"""How long pmxcfs keeps the last status of a VMID (``rrd_entry_is_old`` in ``status.c``)."""

_SAME_COPY = nullcontext()
_TASKS_MAX = 20_000
"""Finished tasks that are kept. The oldest are deleted first."""


class Members(dict[str, Node]):
    """The nodes of the cluster. A removed node is not listed, but its guests can still name it."""

    def __init__(self) -> None:
        super().__init__()
        self.removed: dict[str, Node] = {}

    def __missing__(self, name: str) -> Node:
        return self.removed[name]


@dataclass(slots=True, kw_only=True)
class World:
    """Everything that exists in the simulated cluster at ``now`` (epoch seconds)."""

    spec: ClusterSpec
    random: random.Random
    now: float
    started_at: float
    nodes: Members = field(default_factory=Members)
    guests: dict[int, Guest] = field(default_factory=dict)
    storages: dict[str, Storage] = field(default_factory=dict)
    volumes: dict[tuple[str, str], Volume] = field(default_factory=dict)
    """By volume id and node. The node is empty on shared storages."""
    stems: set[tuple[str, str, str]] = field(default_factory=set)
    """Image names in use, by storage, node and name without prefix (``101-disk-0``)."""
    tasks: dict[str, Task] = field(default_factory=dict)
    pools: dict[str, Pool] = field(default_factory=dict)
    access: Access = field(default_factory=Access)
    ha: HaState = field(default_factory=HaState)
    truth: Truth = field(default_factory=Truth)
    options: dict[str, str] = field(default_factory=dict)
    log: deque[LogEntry] = field(default_factory=lambda: deque(maxlen=_LOG_MAX))
    faults: list[Fault] = field(default_factory=list)
    jobs: dict[str, dict[str, str]] = field(default_factory=dict)
    """Backup jobs by id."""
    job_states: dict[tuple[str, str], JobState] = field(default_factory=dict)
    """The state of backup jobs by node and job."""
    replications: dict[str, Replication] = field(default_factory=dict)
    firewall: dict[str, dict[str, str]] = field(default_factory=dict)
    """Firewall options by scope (``cluster``, ``node/pve1``, ``guest/100``)."""
    firewall_logs: dict[str, deque[tuple[float, str]]] = field(default_factory=dict)
    """The lines of each node's firewall log, with their times."""
    rules: dict[str, list[dict[str, str]]] = field(default_factory=dict)
    locks: dict[str, dict[str, bool]] = field(default_factory=dict)
    """Held lock files: the holders by key, and whether each holds it as a shared lock."""
    loaded: dict[str, dict[int, Guest]] = field(default_factory=dict)
    """The guests that each running task works on, by UPID and VMID. It fails if one vanishes."""
    vmlist_version: int = 1
    file_versions: dict[str, int] = field(default_factory=dict)
    forced_quorum: bool | None = None
    qdevice_state: str = "Connected"
    """For a cluster with a QDevice. Empty after its removal."""
    corosync_edits: int = 0
    zones: dict[str, dict[str, str]] = field(default_factory=dict)
    mappings: dict[str, dict[str, dict[str, str]]] = field(default_factory=dict)
    """Mappings of devices and directories, by kind and name."""
    vnets: dict[str, dict[str, str]] = field(default_factory=dict)
    sdn: AppliedSdn = field(default_factory=AppliedSdn)
    """The zones and vnets at the last apply. Each node also has those that it has loaded."""
    frozen_list: dict[str, bytes] | None = None
    dirty: dict[str, set[int]] = field(default_factory=dict)
    """Guests by node whose status changes with the next push of the node."""
    clock_offset_s: float = 0.0
    dropped_vlans: set[str] = field(default_factory=set)
    """The VLANs that no machine outside the cluster reaches."""
    left_running: dict[tuple[str, Kind, int], Run] = field(default_factory=dict)
    """Processes of guests without a configuration file on their node, by node, kind and VMID."""
    incoming: dict[str, tuple[str, Guest]] = field(default_factory=dict)
    """The target and the VM of each live migration that has started a process there, by UPID."""
    left_seen: dict[int, tuple[float, Seen]] = field(default_factory=dict)
    """When each deleted guest was deleted, and its last published status, by VMID."""
    pushed_at: dict[str, float] = field(default_factory=dict)
    """When each node's status daemon last published the status of its guests."""
    isolated_at: dict[str, float] = field(default_factory=dict)
    """Nodes that have lost their links to all others, and since when."""
    certificate: dict[str, str] = field(default_factory=dict)
    """The certificate of all nodes, which is also their CA. Empty without a server."""
    viewer: str = ""
    """The isolated node whose copy of the shared attributes is in place. Empty: the copy of the
    other nodes."""
    copies: dict[str, dict[str, Any]] = field(default_factory=dict)
    """The copies of the shared attributes that are not in place, by viewer."""
    lost: list[Worker] = field(default_factory=list)
    """Workers that died with their node. Python would close a dropped generator, and its
    ``finally`` blocks would clean up."""
    real: RealSystems | None = None
    on_boot: Callable[[World, Guest], None] = lambda _, __: None
    """Called when the operating system of a VM begins to boot."""
    image_flaws: frozenset[Flaw] = frozenset()
    """The flaws that a cloud image has if it is imported now."""
    has_package_mirror: bool = True
    _events: list[tuple[float, int, str, Callable[[], None]]] = field(default_factory=list)
    _sequence: int = 0
    _log_uid: int = 0
    former_vmids: set[int] = field(default_factory=set)
    """The VMIDs of deleted guests."""

    def schedule(self, after_s: float, action: Callable[[], None]) -> None:
        """Run ``action`` in ``after_s`` seconds."""
        self._sequence += 1
        heapq.heappush(self._events, (self.now + after_s, self._sequence, self.viewer, action))

    def next_event_at(self) -> float | None:
        """Return the time of the next scheduled event."""
        return self._events[0][0] if self._events else None

    def advance(self, now: float) -> None:
        """Run all events that are due until ``now``. Time never runs backwards."""
        while self._events and self._events[0][0] <= now:
            at, _, viewer, action = heapq.heappop(self._events)
            self.now = max(self.now, at)
            with self.seen_from(viewer):
                action()
        self.now = max(self.now, now)

    def seen_from(self, node: str) -> AbstractContextManager[None]:
        """Use the copy of ``/etc/pve`` that ``node`` has."""
        wanted = node if node in self.isolated_at else ""
        return _SAME_COPY if wanted == self.viewer else self._other_copy(wanted)

    @contextmanager
    def _other_copy(self, wanted: str) -> Iterator[None]:
        before = self.viewer
        self._use_copy(wanted)
        try:
            yield
        finally:
            self._use_copy(before if before in self.isolated_at else "")

    def _use_copy(self, viewer: str) -> None:
        if viewer == self.viewer:
            return
        self.copies[self.viewer] = {name: getattr(self, name) for name in SHARED}
        for name, value in self.copies.pop(viewer).items():
            setattr(self, name, value)
        self.viewer = viewer

    def real_system(self, guest: Guest) -> RealSystem | None:
        """Return the running operating system of a guest, if it is a real one."""
        return self.real.system(guest) if self.real else None

    def saved(self, software: Software) -> Software:
        """Return the software of a disk as it is now, for a snapshot or a backup."""
        return self.real.saved(software) if self.real and software.disk else software

    def stamp(self) -> int:
        """Return the time as the cluster's own clocks show it."""
        return int(self.now + self.clock_offset_s)

    def is_reachable(self, node: str) -> bool:
        """Return whether the proxy of ``node`` accepts connections."""
        host = self.nodes[node]
        return host.up and host.proxy_up

    def is_linked(self, node: str) -> bool:
        """Return whether the current viewer has a link to ``node``."""
        return self.viewer == (node if node in self.isolated_at else "")

    def is_online(self, node: str, *, ago_s: float = 0.0) -> bool:
        """Return whether the current viewer counts ``node`` as a member of the cluster."""
        host = self.nodes[node]
        if not host.up:
            gone_at = min(host.down_at, self.isolated_at.get(node, host.down_at))
        elif not self.is_linked(node):
            gone_at = self.isolated_at[self.viewer or node]
        else:
            return True
        return self.now - ago_s - gone_at < self.spec.timing.detect_s

    def is_quorate(self, *, ago_s: float = 0.0) -> bool:
        """Return whether the members have more than half of the votes.

        A QDevice has one vote. With an odd number of nodes, it has one less than all of them. It
        never votes for an isolated node.
        """
        if self.forced_quorum is not None:
            return self.forced_quorum
        is_whole = not self.isolated_at and all(node.up for node in self.nodes.values())
        if is_whole and not self.spec.qdevice:
            return True
        votes = dict.fromkeys(self.nodes, 1) | {one.name: one.votes for one in self.spec.nodes}
        total = sum(votes[name] for name in self.nodes)
        given = sum(votes[name] for name in self.nodes if self.is_online(name, ago_s=ago_s))
        if self.spec.qdevice and self.qdevice_state:
            third = total - 1 if len(self.nodes) % 2 else 1
            total += third
            if self.qdevice_state == "Connected" and not self.viewer:
                given += third
        return 2 * given > total

    @property
    def has_stale_members(self) -> bool:
        """Return whether the viewer has lost corosync. Its API goes on listing the last members."""
        return bool(self.viewer) and "corosync" in self.nodes[self.viewer].stopped_units

    def seems_quorate(self) -> bool:
        """Return the result of ``check_cfs_quorum`` in ``PVE/Cluster.pm``, which is a second late."""
        return self.is_quorate() or self.is_quorate(ago_s=_ATTRIBUTES_S)

    def need_quorum(self, what: str = "") -> None:
        """Refuse a change without quorum.

        ``what`` names the configuration file behind a cluster lock, if there is one. Such a call
        waits 9 s first and fails with a text of its own. The lock needs an answer of the other
        nodes, so an isolated node does not get it, even before it has noticed the isolation.
        """
        is_alone = bool(self.viewer) and len(self.nodes) > 1 and self.forced_quorum is None
        if self.is_quorate() and not (what and is_alone):
            return
        if what:
            raise ApiError(f"cfs-lock '{what}' error: no quorum!", delay_s=9.0)
        if not self.seems_quorate():
            raise ApiError("cluster not ready - no quorum?")

    def need_quorum_prefixed(self, prefix: str, what: str) -> None:
        """Refuse a change without quorum, with ``prefix`` before the error text."""
        try:
            self.need_quorum(what)
        except ApiError as error:
            raise ApiError(prefix + error.text, delay_s=error.delay_s) from error

    def new_pid(self, node: str) -> int:
        """Return an unused process id on ``node``."""
        host = self.nodes[node]
        host.next_pid += 1 + self.random.randrange(7)
        return host.next_pid

    def wrote(self, guest: Guest) -> None:
        """Record that the guest's configuration file was written.

        PVE knows a guest's process and its last status by VMID alone. A new file with the
        VMID of a deleted guest therefore shows the old process and status.
        """
        if self.guests.get(guest.vmid) is not guest:
            return  # A task cleans up after its guest has vanished.
        if guest.run is None and self.left_running:
            guest.run = self.left_running.pop((guest.node, guest.kind, guest.vmid), None)
        if guest.seen is None and guest.vmid in self.left_seen:
            gone_at, seen = self.left_seen.pop(guest.vmid)
            guest.seen = seen if self.now - gone_at <= _REMEMBERED_S else None
        self.vmlist_version += 1
        guest.version = self.vmlist_version
        guest.drop_unused_in_use()
        guest.keep()
        self.changed(guest)

    def forget(self, guest: Guest) -> None:
        """Remove the guest's configuration file. A process that still runs is left running."""
        if self.guests.get(guest.vmid) is not guest:
            return
        self.leave_running(guest)
        if guest.seen is not None:
            self.left_seen[guest.vmid] = (self.now, guest.seen)
        self.guests.pop(guest.vmid, None)
        self.former_vmids.add(guest.vmid)
        self.vmlist_version += 1

    def leave_running(self, guest: Guest) -> None:
        """Separate a running process from its configuration file, which moves or is deleted."""
        if guest.run is not None:
            self.left_running[guest.node, guest.kind, guest.vmid] = guest.run
            guest.run = None

    def changed(self, guest: Guest) -> None:
        """Record that the guest's status may differ at the next push."""
        guest.row = None
        self.dirty.setdefault(guest.node, set()).add(guest.vmid)

    def wrote_file(self, name: str) -> None:
        """Record that a cluster-wide configuration file was written."""
        self.file_versions[name] = self.file_versions.get(name, 1) + 1

    def note(self, node: str, user: str, text: str, *, priority: int = 6, pid: int = 0) -> None:
        """Append a line to the cluster log."""
        self._log_uid += 1
        entry = LogEntry(
            uid=self._log_uid,
            at=self.now,
            node=node,
            pid=pid or self.nodes[node].next_pid,
            user=user,
            tag="pvedaemon",
            priority=priority,
            text=text,
        )
        self.log.append(entry)

    def push(self, node: str, see: Callable[[Guest], Seen]) -> None:
        """Publish the status of the node's guests now and every few seconds."""
        self.schedule(self.spec.timing.push_s, lambda: self.push(node, see))
        self.publish(node, see)

    def publish(self, node: str, see: Callable[[Guest], Seen]) -> None:
        """Publish the status of the node's guests now."""
        if not self.nodes[node].up or not self.nodes[node].statd_up:
            return
        with self.seen_from(node):
            self.pushed_at[node] = self.now
            for vmid in self.dirty.pop(node, ()):
                guest = self.guests.get(vmid)
                if guest is not None and guest.node == node:
                    guest.seen = see(guest)
                    guest.row = None

    def enter(self, key: str, waited_s: float, *, wait_s: float = LOCK_WAIT_S) -> None:
        """Let a synchronous call pass if the lock is free.

        Such a call holds the lock only for that moment.

        Raises:
            LockWait: the lock is held, and the call has not waited long enough yet.
            ApiError: the lock is still held after ``wait_s`` seconds.
        """
        if self._is_free(key, shared=False):
            return
        if waited_s < wait_s:
            raise LockWait
        raise ApiError(lock_files.complaint(key, self.guests))

    def hold(
        self, task: Task, key: str, *, shared: bool = False, wait_s: float = LOCK_WAIT_S
    ) -> Worker:
        """Wait for a lock file and hold it until ``release_lock`` or the end of the task.

        Raises:
            TaskError: the lock was not free for ``wait_s`` seconds.
        """
        if (vmid := locked_vmid(key)) in self.guests:
            self.load(task, self.guests[vmid])
        waited_s = 0.0
        while not self._is_free(key, shared=shared, holder=task.upid):
            if waited_s >= wait_s:
                raise TaskError(lock_files.complaint(key, self.guests))
            yield _POLL_S
            waited_s += _POLL_S
        self.locks.setdefault(key, {})[task.upid] = shared
        task.held.add(key)

    def load(self, task: Task, guest: Guest) -> None:
        """Record that a task works on a guest, and no longer on those that it has unlocked."""
        before = self.loaded.get(task.upid, {})
        kept = {vmid: one for vmid, one in before.items() if guest_lock(vmid) in task.held}
        self.loaded[task.upid] = kept | ({guest.vmid: guest} if guest.node == task.node else {})

    def release_lock(self, task: Task, key: str) -> None:
        """Release a lock file."""
        task.held.discard(key)
        holders = self.locks.get(key, {})
        holders.pop(task.upid, None)
        if not holders:
            self.locks.pop(key, None)

    def _is_free(self, key: str, *, shared: bool, holder: str = "") -> bool:
        holders = {name: mode for name, mode in self.locks.get(key, {}).items() if name != holder}
        return not holders or (shared and all(holders.values()))

    def forget_old_tasks(self) -> None:
        """Delete the oldest finished tasks beyond the limit."""
        if len(self.tasks) <= _TASKS_MAX:
            return
        done = [upid for upid, task in self.tasks.items() if task.end_at is not None]
        for upid in done[: len(self.tasks) - _TASKS_MAX]:
            del self.tasks[upid]


def guest_lock(vmid: int) -> str:
    """Return the key of a guest's lock file."""
    return f"guest/{vmid}"


def locked_vmid(key: str) -> int:
    """Return the VMID in the key of a guest's lock file. 0 for other keys."""
    kind, _, name = key.partition("/")
    return int(name) if kind == "guest" else 0


def migration_lock(vmid: int, node: str) -> str:
    """Return the key of the lock that migrations and rollbacks of a guest hold on a node."""
    return f"migrate/{node}/{vmid}"
