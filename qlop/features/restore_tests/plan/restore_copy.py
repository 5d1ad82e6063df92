"""Restore a backup as a copy on the test network, or return why this is not possible now."""

from qlop.features.restore_tests.plan import closed
from qlop.features.restore_tests.plan.wanted import WantedCopy
from qlop.model.action import expect
from qlop.model.action.action import RestoreGuest
from qlop.model.features.restore_tests import TestNetwork
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import render_properties
from qlop.model.guest.owner_mark import OwnerMark, derived_mac, derived_uuid, mark_text
from qlop.model.guest.purpose import Purpose, name_of_copy
from qlop.model.ids import NodeName, ServiceName, VmId
from qlop.model.observed.state import BackupContent, Observed, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.times.local_time import utc_text
from qlop.model.units import GIB, MIB
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import thin_disks
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.capacity import queue_of, storage_on
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.creation import choose_vmid, restored_disks, root_restore
from qlop.rules.existence import interrupted_creation

TAG = "qlop-copy"
"""The tag of copies, for people who look at PVE's interface."""


@value_class
class _Place:
    """Where a copy is restored."""

    vmid: VmId
    runner: ObservedGuest
    over_remains: bool


def restore(
    builder: PlanBuilder, wanted: WantedCopy, network: TestNetwork
) -> ProposedAction | Held:
    """Return the restore of a copy, or why it has to wait."""
    likely = frozenset(filter(None, [builder.free_vmid(*network.vmids)]))
    builder.ask(
        Questions(vmid_uses=True, vmids=likely, backup_contents=frozenset({wanted.backup}))
    )
    runner = runner_of(builder, network)
    if isinstance(runner, Held):
        return runner
    content = content_of(builder, wanted.backup)
    if isinstance(content, Held):
        return content
    if content.kind is GuestKind.CONTAINER and not content.config.nics:
        return Held(
            reason=Hold.IDENTITY_MISMATCH,
            message="The container has no network interface, so a copy would have no hardware id.",
            remedy="Restore it by hand to test its backup.",
        )
    if why := root_restore.refused(content, builder.capacity.token_rights):
        return Held(
            reason=Hold.DENIED,
            message=f"No copy is made, because only root can restore this backup: {'; '.join(why)}.",
            remedy="Give the token what it lacks. For a device of the node, use a resource mapping"
            " of PVE, and make a new backup. Or restore the backup by hand to test it.",
        )
    held = _capacity_hold(builder, wanted.original.service, runner, content, network)
    if held is not None:
        return held
    place = _place(builder, wanted, network, runner)
    return place if isinstance(place, Held) else _action(builder, wanted, content, network, place)


def runner_of(builder: PlanBuilder, network: TestNetwork) -> ObservedGuest | Held:
    """Return the VM that runs the checks, or why copies can't be made without it.

    A bridge without a port connects only guests of one node. So copies run on the node of this VM.
    """
    runner = builder.inputs.observed.guests.get(network.runner)
    name = f"Guest {network.runner} (testNetwork.runner)"
    remedy = (
        "Create a small VM with the guest agent and curl, only on the test network, and start it."
    )
    if runner is None:
        return Held(
            reason=Hold.NO_NODE,
            message=f"{name} was not found. It runs the health checks of copies.",
            remedy=f"{remedy} If it exists, the token lacks VM.Audit on it.",
        )
    if not isinstance(runner.config, Known):
        why = runner.config.reason if isinstance(runner.config, Unknown) else "not known"
        return Held(
            reason=Hold.CONFIG_UNREAD,
            message=f"The configuration of {name[0].lower()}{name[1:]} could not be read: {why}.",
            remedy=f"Check that the token has VM.Audit on /vms/{network.runner}. Privileges on this"
            " path replace those on /vms.",
        )
    if runner.power is not Power.RUNNING:
        return Held(
            reason=Hold.NO_NODE,
            message=f"{name} is not running. It runs the health checks of copies.",
            remedy=builder.start_remedy(runner, f"Start guest {network.runner}."),
        )
    bridges = {nic.properties.get("bridge") for nic in runner.config.value.nics.values()}
    if runner.kind is not GuestKind.VM or bridges != {network.bridge}:
        return Held(
            reason=Hold.NO_BRIDGE,
            message=f"{name} must be a VM that is connected only to {network.bridge}.",
            remedy=remedy,
        )
    site = builder.capacity.site()
    bridge = site.bridges.get(runner.node, {}).get(network.bridge) if site is not None else None
    if bridge is not None and bridge.is_closed:
        return runner
    return Held(
        reason=Hold.NO_BRIDGE,
        message=f"No copy is made: bridge {network.bridge} on {runner.node}"
        + (
            " could not be read."
            if bridge is None
            else " is not closed, so copies could reach guests in use."
        ),
        remedy="Use a Linux bridge without a port and without an address.",
    )


def _capacity_hold(
    builder: PlanBuilder,
    service: ServiceName,
    runner: ObservedGuest,
    content: BackupContent,
    network: TestNetwork,
) -> Held | None:
    """Return the hold of a copy for which the node or the storage has no room, else None."""
    if content.node not in {None, runner.node}:
        return Held(
            reason=Hold.NO_TEMPLATE,
            message=f"The backup is on {content.node}, and copies run on {runner.node}.",
            remedy="Write backups to a shared storage.",
        )
    observed = builder.inputs.observed
    if held := content_hold(observed, network, content.kind):
        return held
    layout = restored_disks.layout(content, network.storage)
    needed = sum(restored_disks.bytes_needed(observed, layout, runner.node).values())
    storage = storage_on(observed, network.storage, runner.node)
    stated = network.data_bytes.get(service)
    if not thin_disks.is_thin(observed, storage, content.kind):
        advice = thin_disks.advice(observed, [storage], content.kind)
    elif stated is None:
        advice = (
            "qlop expects full disks. If their data is smaller, write its size into"
            f" testNetwork of the Cluster document: dataSizes: {{{service}: SIZE}}. If the data is"
            " larger than you write, the copy can fill the storage, and stop all guests on it."
        )
    else:
        # The data may have outgrown the manifest. The size of the backup can prove that.
        needed = min(needed, max(stated, content.data_bytes))
        advice = ""
    return why_no_capacity(builder, runner.node, network, needed, _memory(content), advice=advice)


def content_hold(observed: Observed, network: TestNetwork, kind: GuestKind) -> Held | None:
    """Return the hold if the storage for copies does not allow this kind of guest, else None."""
    runner = observed.guests.get(network.runner)
    storage = storage_on(observed, network.storage, runner.node) if runner is not None else None
    content = "images" if kind is GuestKind.VM else "rootdir"
    if storage is None or content in storage.content:
        return None
    return Held(
        reason=Hold.NO_STORAGE,
        message=f"Storage {network.storage} (testNetwork.storage) does not allow {content}.",
        remedy=f"Add the content type {content} to it in PVE, or choose another storage.",
    )


def why_no_capacity(
    builder: PlanBuilder,
    node: NodeName,
    network: TestNetwork,
    needed: int,
    memory: int,
    *,
    advice: str = "",
) -> Held | None:
    """Reserve ``needed`` bytes for disks of a copy, or return why they or its memory do not fit.

    ``advice`` says how the disks could need less space.
    """
    storage = storage_on(builder.inputs.observed, network.storage, node)
    if storage is None:
        return Held(
            reason=Hold.NO_STORAGE,
            message=f"Storage {network.storage} is not active on {node}.",
            remedy="Bring the storage back, or choose another one in testNetwork.",
        )
    free = max(0, builder.capacity.storage_free(storage))
    if needed > free:
        return Held(
            reason=Hold.NO_CAPACITY,
            message=f"Storage {network.storage} has {free / GIB:.1f}GiB left above its reserve, and"
            f" the copy needs {needed / GIB:.1f}GiB.",
            remedy=f"Free space, or choose another storage in testNetwork. {advice}".strip(),
        )
    free = max(0, builder.capacity.memory_free(node))
    if memory > free:
        return Held(
            reason=Hold.NO_CAPACITY,
            message=f"{node} has {free / GIB:.1f}GiB of memory left for guests, and the copy"
            f" needs {memory / GIB:.1f}GiB.",
            remedy="Move guests to other nodes, or move the VM testNetwork.runner.",
        )
    builder.capacity.reserve_space(storage, needed)
    return None


def _memory(content: BackupContent) -> int:
    memory = content.config.options.get("memory", "512")
    return int(memory) * MIB if isinstance(memory, str) and memory.isdecimal() else 0


def _place(
    builder: PlanBuilder, wanted: WantedCopy, network: TestNetwork, runner: ObservedGuest
) -> _Place | Held:
    """Return the VMID of a copy. The empty VM of an interrupted restore is used again."""
    before = builder.inputs.history.copies.get(wanted.replica)
    remains = builder.inputs.observed.guests.get(before.vmid) if before is not None else None
    if (
        remains is not None
        and remains.vmid in builder.inputs.history.interrupted_creations
        and interrupted_creation.is_empty_vm(remains)
        and remains.node == runner.node
    ):
        return _Place(vmid=remains.vmid, runner=runner, over_remains=True)
    vmid = builder.free_vmid(*network.vmids)
    if vmid is not None and (held := choose_vmid.unread_hold(builder, vmid)):
        return held
    if vmid is None:
        low, high = network.vmids
        return Held(
            reason=Hold.NO_FREE_VMID,
            message=f"No VMID from {low} to {high} (testNetwork.vmids) is free.",
            remedy="Delete the guests, disks and backups that use them, or choose a larger range.",
        )
    builder.vmids.add(vmid)
    return _Place(vmid=vmid, runner=runner, over_remains=False)


def _action(
    builder: PlanBuilder,
    wanted: WantedCopy,
    content: BackupContent,
    network: TestNetwork,
    place: _Place,
) -> ProposedAction:
    cluster, (service, index) = builder.inputs.desired.cluster.name, wanted.replica
    replica = (cluster, service, index, place.vmid)
    macs = {slot: derived_mac(*replica, slot) for slot in content.config.nics}
    networks = {
        slot: closed.closed_nic(content.kind, nic, macs[slot], network.bridge)
        for slot, nic in content.config.nics.items()
    }
    uuid = derived_uuid(*replica)
    first = min(macs, key=lambda slot: int(slot.removeprefix("net")), default="")
    is_vm = content.kind is GuestKind.VM
    mark = OwnerMark(
        cluster=cluster,
        service=service,
        index=index,
        vmid=place.vmid,
        hardware_id=f"uuid:{uuid}" if is_vm else f"mac:{macs.get(first, '').lower()}",
        until=wanted.kept_until,
    )
    name = f"{_PREFIXES[wanted.purpose]}-{wanted.original.name}"[:63].rstrip("-")
    params = {
        "name" if is_vm else "hostname": name,
        "description": f"{_notes(wanted)}\n\n{mark_text(mark)}",
        "onboot": "0",
        "protection": "0",
        "tags": TAG,
        **networks,
        **restored_disks.layout(content, network.storage).mounts,
    }
    if is_vm:
        params["smbios1"] = _smbios(content, uuid)
    storage = storage_on(builder.inputs.observed, network.storage, place.runner.node)
    return ProposedAction(
        action=RestoreGuest(
            subject=name_of_copy(wanted.purpose, wanted.original.name),
            vmid=place.vmid,
            kind=content.kind,
            node=place.runner.node,
            volume=wanted.backup,
            params=builder.capacity.permitted(params, wanted.original.pool),
            storage=network.storage,
            over_remains=place.over_remains,
        ),
        reason=wanted.reason,
        impact=Impact.NONE,
        queues=(queue_of(storage),) if storage is not None else (),
        hardware_id=mark.hardware_id,
        expects=expect.COPY_REASON.of(wanted.run)
        | expect.BACKUP.of(wanted.backup)
        | expect.TAKEN_AT.of(wanted.taken_at),
    )


_PREFIXES = {
    Purpose.RESTORE_TEST: "restore-test",
    Purpose.TEST_COPY: "copy",
    Purpose.LOAD_TEST: "load-test",
}


def _notes(wanted: WantedCopy) -> str:
    end = f"qlop deletes it after {utc_text(wanted.kept_until)}"
    if wanted.purpose is not Purpose.TEST_COPY:
        end = "qlop deletes it after the checks"
    return (
        f"Copy of {wanted.original.name} from the backup of {utc_text(wanted.taken_at)}, on a"
        f" closed network. {end}."
    )


def _smbios(content: BackupContent, uuid: str) -> str:
    board = content.config.options.get("smbios1", {})
    return render_properties({**({} if isinstance(board, str) else board), "uuid": uuid})
