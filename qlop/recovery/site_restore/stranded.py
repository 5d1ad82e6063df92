"""Find the guests of a dead node, also those whose configurations have left it."""

from collections.abc import Iterator, Mapping

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.guest.purpose import purpose_of
from qlop.model.ids import GuestName, NodeName, ServiceName, VmId
from qlop.model.observed.last_known import KnownGuest, KnownHardware
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Relocate
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import relocation_of
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node import means


@value_class
class Stranded:
    """A guest of the node ``dead``. ``want`` is None if qlop does not manage it."""

    dead: NodeName
    guest: ObservedGuest
    known: KnownGuest
    want: DesiredGuest | None
    hardware: KnownHardware
    is_known: bool
    """False if qlop has never read the guest. ``hardware`` is then empty."""
    local: tuple[str, ...]
    """The disks that stay on the node."""
    earlier: Relocate | None
    """The order of an earlier run, if it still counts or root has carried it out."""

    @property
    def name(self) -> GuestName:
        """Return its name in options. That of an unmanaged guest may not be unique, unlike its VMID."""
        return self.want.name if self.want is not None else GuestName(str(self.guest.vmid))

    @property
    def title(self) -> str:
        """Return its name for people."""
        if self.want is not None:
            return self.want.name
        return self.known.name or f"guest {self.guest.vmid}"

    @property
    def has_left(self) -> bool:
        """Return whether its configuration is on another node."""
        return self.guest.node != self.dead

    @property
    def is_template(self) -> bool:
        """Return whether it is a template. PVE forgets that some minutes after the failure."""
        return self.guest.template or self.known.is_template

    def was_ordered(self, how: Means) -> bool:
        """Return whether an earlier run has chosen this way."""
        return self.earlier is not None and self.earlier.means is how

    def slot_of(self, volume: str) -> str:
        """Return the slot of a disk, or its volume if an old record does not have the slot."""
        slots = {name: slot for slot, name in self.known.disks.volumes}
        slots |= {disk.volume: disk.slot for disk in self.hardware.disks}
        return slots.get(volume, volume)


def find(
    builder: PlanBuilder, dead: NodeName, records: Mapping[VmId, KnownGuest]
) -> Iterator[Stranded]:
    """Yield these guests by VMID. Replaced guests and test copies need nothing."""
    inputs = builder.inputs
    for vmid, guest in sorted(inputs.observed.guests.items()):
        known = records.get(vmid)
        if guest.node != dead and not _was_taken(builder, guest, known, dead):
            continue
        if known is None:
            known = KnownGuest(
                vmid=vmid, kind=guest.kind, name=guest.name, node=dead, replica=None
            )
        known = builder.renames.known(known, inputs.desired.services)
        want = builder.wanted.get(known.replica) if known.replica else None
        if _is_displaced(builder, guest, known, dead):
            want = None
        elif _is_unused(builder, known):
            continue
        hardware = means.hardware_of(guest) if isinstance(guest.config, Known) else known.hardware
        yield Stranded(
            dead=dead,
            guest=guest,
            known=known,
            want=want,
            hardware=hardware or KnownHardware(),
            is_known=hardware is not None,
            local=means.local_volumes(hardware or KnownHardware(), inputs.observed),
            earlier=_earlier(builder, vmid, dead),
        )


def was_running(inputs: PlanInput, stranded: Stranded) -> bool:
    """Return whether a guest ran until the failure, or else whether its node would start it."""
    if stranded.is_template:
        return False
    outage = inputs.history.offline_nodes.get(stranded.dead)
    if outage is not None and outage.running is not None:
        if stranded.guest.vmid in outage.running:
            return True
        if outage.running:  # A node that is shut down stops all its guests first.
            return False
    return stranded.hardware.starts_at_boot or bool(stranded.guest.ha_state)


def _was_taken(
    builder: PlanBuilder, guest: ObservedGuest, known: KnownGuest | None, dead: NodeName
) -> bool:
    """Return whether a guest on another node still needs something because of the dead one."""
    moved = relocation_of(builder.inputs, guest.vmid)
    if moved is not None and moved.order.node == dead:
        is_run_by_ha = guest.power is Power.RUNNING and guest.is_ha_managed
        return is_run_by_ha or not moved.has_run
    if known is None or known.taken_from != dead:
        return False
    return known.disks_on == dead or guest.is_ha_managed


def _is_displaced(
    builder: PlanBuilder, guest: ObservedGuest, known: KnownGuest, dead: NodeName
) -> bool:
    """Return whether a person has claimed another guest in its place, and its node would start it."""
    in_use = builder.ownership.owned.get(known.replica) if known.replica else None
    if in_use is None or in_use.vmid == guest.vmid or guest.node != dead:
        return False
    return known.hardware is not None and known.hardware.starts_at_boot


def _is_unused(builder: PlanBuilder, known: KnownGuest) -> bool:
    if known.replica is None:
        return not known.is_template and bool(purpose_of(ServiceName(known.marked_as)))
    generations = builder.ownership.generations.get(known.replica)
    line = generations.lineage if generations is not None else known.line
    return bool(line) and line[-1].vmid != known.vmid


def _earlier(builder: PlanBuilder, vmid: VmId, dead: NodeName) -> Relocate | None:
    moved = relocation_of(builder.inputs, vmid)
    if moved is None or moved.order.node != dead:
        return None
    return moved.order if moved.is_confirmed or moved.is_moved else None
