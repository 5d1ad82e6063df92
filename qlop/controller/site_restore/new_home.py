"""Choose the node for a guest of a dead node, and reserve its room there."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime

from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest import start_needs
from qlop.model.guest.means import Means
from qlop.model.guest.start_needs import StartNeeds
from qlop.model.ids import NodeName
from qlop.model.observed.last_known import KnownHardware
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.vmid_uses import VolumePlace
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import MIGRATIONS, relocation_of
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import can_start
from qlop.rules.creation import creation_actions, restored_options
from qlop.rules.dead_node import means
from qlop.rules.placement import choose_node


@dataclass(frozen=True, slots=True)
class Home:
    """A node for a guest, and what a person has to do there."""

    node: NodeName
    note: str = ""
    queues: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Copies:
    """The usable replicas of a guest with their times, the newest first, and why others are not."""

    times: dict[NodeName, datetime | None]
    faults: tuple[str, ...]


def copies(
    builder: PlanBuilder, guest: ObservedGuest, dead: NodeName, hardware: KnownHardware
) -> Copies:
    """Ask for the volumes on the targets of the guest's jobs, and return its replicas."""
    observed, lost = builder.source.observed, builder.source.history.offline_nodes.get(dead)
    last = {one.target: one for one in (lost.copies if lost else ()) if one.vmid == guest.vmid}
    times, faults = dict[NodeName, datetime | None](), list[str]()
    earlier = relocation_of(builder.source, guest.vmid)
    is_own = earlier and (earlier.order.node, earlier.order.means) == (dead, Means.REPLICA)
    is_own = is_own and earlier and (earlier.is_moved or earlier.is_confirmed)
    for node, job in sorted(means.replicas(guest.vmid, dead, hardware, observed).items()):
        if fault := _fault(builder, guest, dead, node, means.local_volumes(hardware, observed)):
            faults.append(f"Its replica on {node} is not used, because {fault}.")
        elif node in last and last[node].synced_at is None:
            faults.append(
                f"Its replica on {node} is not used, because its job had never succeeded."
            )
        elif not (job.is_enabled or is_own or node in last):
            faults.append(f"Its replica on {node} is not used, because its job is disabled.")
        else:
            times[node] = last[node].synced_at if node in last else None
    newest = sorted(times.items(), key=lambda one: -one[1].timestamp() if one[1] else 0)
    return Copies(dict(newest), tuple(faults))


def _fault(
    builder: PlanBuilder,
    guest: ObservedGuest,
    dead: NodeName,
    node: NodeName,
    disks: Sequence[str],
) -> str:
    observed = builder.source.observed
    if guest.node not in {dead, node}:
        return f"its configuration has moved to {guest.node}"
    if not observed.is_online(node):
        return "that node is offline"
    tasks = (one for one in observed.tasks if one.vmid == guest.vmid and not one.exit_status)
    if guest.lock == "migrate" or any(one.verb in MIGRATIONS for one in tasks):
        return "an interrupted migration may have written into it"
    places = {
        one: VolumePlace(vmid=guest.vmid, node=node, storage=means.storage_of(one))
        for one in disks
    }
    builder.ask(Questions(target_volumes=frozenset(places.values())))
    for volume, place in places.items():
        listed = observed.target_volumes.get(place)
        # An unread list is no reason to lose more data. Without the volume, only the start fails.
        if isinstance(listed, Known) and not start_needs.is_among(
            volume, [one.volume for one in listed.value]
        ):
            return f"it lacks {volume}"
    return ""


def needs_of(hardware: KnownHardware, dead: NodeName) -> StartNeeds:
    """Return what a node must have for a guest. A person can remove its CDs and devices."""
    storages = sorted({*map(means.storage_of, hardware.volumes)})
    return StartNeeds(
        home=dead, storages=storages, nics=[{"bridge": one} for one in hardware.bridges]
    )


def for_start(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    hardware: KnownHardware | None,
    among: Sequence[NodeName],
) -> Home | Held:
    """Return the node on which a guest starts as it is. ``among`` has its replicas, the best first."""
    source, capacity, known = builder.source, builder.capacity, hardware or KnownHardware()
    want = _as_it_was(want, hardware)
    size, declared = creation_actions.memory_needed(want), can_start.declared(want)
    declared = replace(declared, home=guest.node)
    files = StartNeeds(home=guest.node, storages=known.storages, volumes=known.files)
    first = among or [job.target for job in means.jobs_of(guest.vmid, source.observed)]

    def choose(*needs: StartNeeds) -> NodeName | Held:
        def refuses(node: NodeName) -> choose_node.Refusal:
            if among and node not in among:
                return Hold.NO_NODE, "has no replica"
            return next(
                filter(None, (can_start.refusal(one, node, capacity) for one in needs)), None
            )

        return choose_node.choose(
            _preferring(builder, want, guest, first),
            source.desired.cluster,
            source.observed,
            capacity,
            refuses=refuses,
            memory_bytes=size,
        )

    own = needs_of(known, guest.node)
    node = choose(own, declared, files)
    node = choose(own, replace(declared, volumes=())) if isinstance(node, Held) else node
    if isinstance(node, Held):
        return _without_room(node)
    capacity.add_guest(node, want.service, size)
    notes = [*_failing_start(builder, files, node)]
    if known.ties:
        notes.append(
            f"It uses devices or folders of {guest.node}: {', '.join(known.ties)}. Provide them on"
            f" {node} before you paste the commands, or add `--skip {want.name}`."
        )
    return Home(node, " ".join(notes))


def for_restore(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    hardware: KnownHardware | None,
    backup: BackupSource,
) -> Home | Held:
    """Return the node for the guest that a backup becomes."""
    source, content = builder.source, restored_options.content_of(builder, backup.volume)
    if isinstance(content, Held):
        return content
    want = _as_it_was(want, hardware)
    request = creation_actions.CreationRequest(
        cluster=source.desired.cluster.name,
        guest=replace(_preferring(builder, want, guest, ()), source=backup, kind=content.kind),
        vmid=guest.vmid,
        observed=source.observed,
        templates=builder.templates,
        capacity=builder.capacity,
    )
    node = creation_actions.place(request, source.desired.cluster, lambda _: None)
    if isinstance(node, Held):
        return _without_room(node, node.remedy)
    found = creation_actions.propose_creation(request, node)
    if found.held is not None:  # Its commands need the new VMID.
        return Home(node, f"{found.held.message} qlop shows the commands after the move.")
    saved = content.config
    files = start_needs.of_hardware(content.kind, saved.options, [*saved.disks.values()]).volumes
    note = " ".join(_failing_start(builder, StartNeeds(home=guest.node, volumes=files), node))
    return Home(
        node, note, tuple(one for one in found.steps[0].queues if one.startswith("storage:"))
    )


def _as_it_was(want: DesiredGuest, hardware: KnownHardware | None) -> DesiredGuest:
    """Return a guest with the memory of its first start. A smaller one is a later change."""
    return replace(
        want, memory_bytes=max(want.memory_bytes, hardware.memory_bytes if hardware else 0)
    )


def _without_room(held: Held, more: str = "") -> Held:
    remedy = (
        "To free memory, write `power: stopped` for less important guests and approve that, or use"
        f" `--skip`. A shutdown in the GUI frees none. Then run this command again. {more}"
    )
    return replace(held, remedy=remedy.strip()) if held.reason is Hold.NO_CAPACITY else held


def _failing_start(builder: PlanBuilder, files: StartNeeds, node: NodeName) -> Iterator[str]:
    if found := can_start.refusal(files, node, builder.capacity):
        yield (
            f"Its first start will fail, because {node} {found.text}. {found.remedy} You can do that"
            f" in the GUI when the guest is on {node}, and qlop then starts it."
        )


def _preferring(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, nodes: Sequence[NodeName]
) -> DesiredGuest:
    """Return a guest that prefers these nodes. A printed block stays right, so its node is first."""
    earlier = relocation_of(builder.source, guest.vmid)
    first = (*([earlier.order.target] if earlier and earlier.is_confirmed else []), *nodes)
    placement = replace(want.placement, preferred=first, spread=False) if first else want.placement
    return replace(want, placement=placement)
