"""Run an action with faults, and return which laws were violated."""

import asyncio
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import timedelta

from pvesim.accidents import commands
from pvesim.core.faults import Effect, Fault
from pvesim.core.state import Guest
from qlop.adapters.journal.memory import MemoryJournal
from qlop.model.action.verb import Verb
from qlop.model.guest import lineage
from qlop.model.guest.guest import GuestKind
from qlop.model.history.folds.fold import fold
from qlop.model.verdict import Held, Hold
from qlop.ports import Method, PveCall
from tests import virtual_time
from tests.faults.action_cases import ActionCase, prepare
from tests.faults.daemon_run import TEMPORARY_HOLDS, DaemonRun, approval_of, seed_of
from tests.faults.watched_cluster import (
    UNMANAGED,
    VMID,
    VMIDS,
    Change,
    WatchedApi,
    WatchedCluster,
    build_cluster,
)
from tests.virtual_time import VirtualClock

PREPARED_S = 30.0
"""The time between the preparations and the change of the manifests."""

CALM_AFTER = timedelta(seconds=40)
"""The time to continue after the last fault."""

WINDOW = timedelta(seconds=90)
"""The duration of longer faults."""

REMEDIES_MAX = 3
"""The maximum number of holds that a person resolves one after the other."""

UNDONE_BY_POWER_CUT = frozenset({Verb.START, Verb.RESUME, Verb.REBOOT, Verb.SHUTDOWN})
"""Actions that a power failure undoes or makes unnecessary."""


WITHOUT_ANSWER = frozenset({Effect.PIPE, Effect.HALF, Effect.LOSE})
"""Faults in which the call is carried out, but its answer is lost."""


@dataclass(slots=True)
class PreparedCase:
    """A cluster right before the manifests change."""

    case: ActionCase
    cluster: WatchedCluster
    api: WatchedApi
    journal: MemoryJournal = field(default_factory=MemoryJournal)
    first_change: int = 0
    unmanaged: dict[int, str] = field(default_factory=dict)

    def changes(self) -> list[Change]:
        """Return the changes of managed guests since then."""
        changes = self.cluster.changes[self.first_change :]
        return [one for one in changes if one.vmids & {*VMIDS}]

    def calls_of_action(self) -> list[Change]:
        """Return the changes by the action of this case."""
        changes = [one for one in self.changes() if one.route == self.case.route]
        if self.case.verb is not Verb.REPLACE:
            return changes
        # The successor is also configured, and later writes end the turn of the old guest.
        later = (" boots ", f" line=0:{VMID},")
        own = (one for one in changes if VMID in one.vmids)
        return [one for one in own if not any(word in one.notes for word in later)]


async def prepared_case(case: ActionCase, *, seed: int) -> PreparedCase:
    """Create a cluster, and prepare it for the change of the manifests."""
    cluster = build_cluster(seed=seed)
    api = WatchedApi(cluster)
    prepared = PreparedCase(case, cluster, api)
    before = DaemonRun(
        api=api,
        prober=api.prober,
        journal=prepared.journal,
        manifests=case.before.text(case.kind),
    )
    await before.run_until_idle()
    assert before.last is not None
    assert all(one.is_ready for one in before.last.status.subjects), before.summary()
    await prepare(case, api.inner, cluster)
    await asyncio.sleep(PREPARED_S)
    prepared.first_change = len(cluster.changes)
    prepared.unmanaged = cluster.unmanaged()
    return prepared


def run_case(case: ActionCase, faults: Sequence[Fault], *, name: str) -> list[str]:
    """Run the action with ``faults`` until the daemon is idle. Return the violated laws."""
    return virtual_time.run(_run_case(case, faults, seed=seed_of(name)))


async def _run_case(case: ActionCase, faults: Sequence[Fault], *, seed: int) -> list[str]:
    prepared = await prepared_case(case, seed=seed)
    for fault in faults:
        prepared.cluster.arm(fault)
    daemon = DaemonRun(
        api=prepared.api,
        prober=prepared.api.prober,
        journal=prepared.journal,
        manifests=case.after.text(case.kind),
        accepted_holds=case.accepted_holds,
        orders=case.orders,
        approves=case.is_approved,
        seed=seed % 1000,
    )
    outcome = asyncio.get_running_loop().create_task(_disarm(prepared.cluster))
    await daemon.run_until_idle(at_least=WINDOW + CALM_AFTER)
    await outcome
    broken = violations(prepared, daemon)
    for _ in range(REMEDIES_MAX):
        if not await _resolve_hold(prepared, daemon):
            break
        await daemon.run_until_idle(at_least=WINDOW)
        broken = violations(prepared, daemon)
    if not broken:
        broken = [
            f"hold does not end: {one.reason.value} {one.message}"
            for one in _holds(daemon)
            if one.reason not in case.accepted_holds
        ]
    if not broken:
        broken = wrong_count(prepared, faults)
    return [f"{one} [{daemon.summary()}] [{steps(prepared)}]" for one in broken]


async def _disarm(cluster: WatchedCluster) -> None:
    await asyncio.sleep(WINDOW.total_seconds())
    cluster.disarm()


async def _resolve_hold(prepared: PreparedCase, daemon: DaemonRun) -> bool:
    """Follow the remedy of a hold. Return whether there was one.

    For example, a crashed PVE task leaves its lock and an incomplete snapshot.
    """
    kind = prepared.case.kind
    for held in _holds(daemon):
        now = VirtualClock().now().timestamp()
        named = re.search(r"\b1000\d\b", held.message)
        vmid = int(named[0]) if named is not None else VMID
        if template := re.search(r"`pct (unlock \d+)`", held.message):
            commands.do(prepared.cluster, template[1], now)
            return True
        if "To roll back: `qlop approve" in held.remedy or held.needs_force:
            daemon.orders += (
                approval_of(*daemon.last.plan.awaiting_approval, len(daemon.orders)),
            )
            return True
        if repair := re.search(r"on (\S+): `(lvcreate [^`&]+)", held.remedy):
            commands.do(prepared.cluster, f"root {repair[1]} {repair[2]}", now)
            commands.do(prepared.cluster, f"unlock {vmid}", now)
            return True
        if held.reason is Hold.LOCKED:
            commands.do(prepared.cluster, f"unlock {vmid}", now)
            return True
        if held.reason is Hold.HALF_MADE:
            commands.do(prepared.cluster, f"unlock {vmid}", now)
            commands.do(prepared.cluster, f"guest {vmid} destroy", now)
            return True
        if "delsnapshot" in held.remedy:
            at: dict[str, str | int] = {"node": "pve1", "vmid": VMID}
            at["snapname"] = prepared.case.after.snapshots
            route = f"/nodes/{{node}}/{kind.value}/{{vmid}}/snapshot/{{snapname}}"
            call = PveCall(method=Method.DELETE, route=route, at=at, params={"force": 1})
            await prepared.api.inner.call(call)
            return True
        if "Attach it " in held.remedy:
            await _attach(prepared)
            return True
        if "rescan" in held.remedy:
            commands.do(prepared.cluster, f"guest {vmid} rescan", now)
            return True
    return False


async def _attach(prepared: PreparedCase) -> None:
    """Attach the volume that PVE detached from one guest, but did not attach to the other."""
    world, kind = prepared.cluster.world, prepared.case.kind
    successor = VMID + 1
    used = " ".join(world.guests[successor].config.values())
    (lost,) = [
        volume.volid
        for volume in world.volumes.values()
        if volume.vmid == successor and volume.volid not in used
    ]
    params = {"scsi1": lost} if kind is GuestKind.VM else {"mp0": f"{lost},mp=/srv"}
    route = f"/nodes/{{node}}/{kind.value}/{{vmid}}/config"
    (slot,) = params
    if slot in world.guests[VMID].config:  # PVE has only renamed the volume.
        old: dict[str, str | int] = {"node": "pve1", "vmid": VMID}
        taken = PveCall(method=Method.PUT, route=route, at=old, params={"delete": slot})
        await prepared.api.inner.call(taken)
    at: dict[str, str | int] = {"node": "pve1", "vmid": successor}
    await prepared.api.inner.call(PveCall(method=Method.PUT, route=route, at=at, params=params))


def _holds(daemon: DaemonRun) -> list[Held]:
    assert daemon.last is not None
    verdicts = [one.verdict for one in daemon.last.status.subjects]
    return [one for one in verdicts if isinstance(one, Held)]


def violations(prepared: PreparedCase, daemon: DaemonRun) -> list[str]:
    """Return the violated laws, except for the number of calls."""
    cluster = prepared.cluster
    broken = [f"a cycle failed: {error!r}" for error in daemon.errors]
    broken += [f"without quorum: {sent}" for sent in prepared.api.sent_without_quorum]
    broken += [
        f"changed an unmanaged guest: {one.route} {one.path}"
        for one in cluster.changes
        if one.vmids & {*UNMANAGED}
    ]
    if cluster.unmanaged() != prepared.unmanaged:
        broken.append("the configuration of an unmanaged guest changed")
    broken += [f"two actions at once: {one}" for one in cluster.overlaps]
    broken += [f"rejected plan: {one}" for one in daemon.audit_findings]
    inflight = fold(prepared.journal.records()).inflight
    broken += [f"still in flight: {one.intended.action}" for one in inflight.values()]
    due = [] if prepared.case.verb is Verb.DESTROY else [*prepared.case.remaining]
    found = sorted(guest.vmid for guest in cluster.ours())
    if found != due:
        broken.append(f"managed guests: {found} instead of {due}")
    return broken + _unfinished(daemon)


def _unfinished(daemon: DaemonRun) -> list[str]:
    """Return guests that are neither converged nor held for a person."""
    if daemon.last is None:
        return ["no cycle ended"]
    broken = []
    for one in daemon.last.status.subjects:
        if one.is_ready:
            continue
        verdict = one.verdict
        if not isinstance(verdict, Held) or verdict.reason in TEMPORARY_HOLDS:
            broken.append(f"not finished: {one.name}")
        elif not verdict.message or not verdict.remedy:
            broken.append(f"held without a remedy: {one.name} {verdict.reason.value}")
    return broken


def wrong_count(prepared: PreparedCase, faults: Sequence[Fault]) -> list[str]:
    """Return an error if the action took effect more or less often than once."""
    done = [one for one in prepared.calls_of_action() if prepared.cluster.is_done(one)]
    least = most = 1
    effects = {fault.effect for fault in faults if fault.hits}
    if prepared.case.verb is Verb.HAND_OVER and Effect.QUORUM_LOST in effects:
        least = 0  # PVE renamed the volume, but could not save the configuration.
    if prepared.case.verb is Verb.RESIZE and Effect.QUORUM_LOST in effects:
        least = 0  # PVE enlarged the volume, but could not save the configuration.
    if prepared.case.verb is Verb.ROLLBACK and Effect.FULL in effects:
        least = 0  # PVE has lost the volume, and the repair creates it from the snapshot.
    if Effect.TASK in effects:
        least = 0  # The task may have failed after its effect.
    if Effect.NODE_DOWN in effects:
        least = 0
        most = 2 if prepared.case.verb in UNDONE_BY_POWER_CUT else 1
    if prepared.case.verb is Verb.REGENERATE and effects & WITHOUT_ANSWER:
        # PVE does not show whether the drive was updated, so qlop repeats the call.
        most += sum(fault.hits for fault in faults)
    if prepared.case.orders:
        least = 0  # A failed order is not repeated. The person gives another one.
    if least <= len(done) <= most:
        return []
    return [f"{len(done)} mutations took effect, not {least} to {most}"]


def steps(prepared: PreparedCase) -> str:
    """Return the calls and their results, for failure messages."""
    return ", ".join(
        f"{one.route.rpartition('/')[2]} at {one.at % 100_000:.1f}"
        f" ({prepared.cluster.exit_of(one) or 'running'})"
        for one in prepared.changes()
    )


def state_of_guests(cluster: WatchedCluster) -> list[tuple[object, ...]]:
    """Return the state of all managed guests, without random values."""
    return [_state_of(guest) for guest in cluster.ours()]


def _state_of(guest: Guest) -> tuple[object, ...]:
    random_keys = ("vmgenid", "meta", "digest")
    config = {key: value for key, value in guest.config.items() if key not in random_keys}
    config["description"] = lineage.TIME.sub("", config.get("description", ""))
    if "net0" in config and guest.kind.value == "qemu":
        config["net0"] = config["net0"].partition(",")[2]
    snapshots = tuple(sorted(guest.snapshots))
    return guest.vmid, guest.node, guest.is_running, guest.lock, snapshots, sorted(config.items())
