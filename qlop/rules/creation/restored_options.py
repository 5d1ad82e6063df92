"""Return the options that a guest needs when it is restored from a backup.

PVE writes these options in place of those in the backup, before the guest can start.
"""

from collections.abc import Mapping

from qlop.model.desired.same_source import respelled
from qlop.model.desired.source_name import OLD_IMAGE, source_name, without_version
from qlop.model.desired.state import BackupSource, DesiredGuest, Identity
from qlop.model.guest.device import nic_text
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option import render_properties
from qlop.model.guest.owner_mark import OPEN_HARDWARE_ID, derived_mac, derived_uuid
from qlop.model.guest.source_file import OCI
from qlop.model.ids import ClusterName, VmId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import BackupContent
from qlop.model.value_class import value_class
from qlop.model.verdict import Held


@value_class
class RestoredGuest:
    """A guest that will be restored."""

    cluster: ClusterName
    guest: DesiredGuest
    vmid: VmId
    generation: int
    identity: Identity
    content: BackupContent


def hardware_id(restored: RestoredGuest) -> str:
    """Return the hardware id of the guest after the restore, in the form of the owner mark."""
    found = restored.content.config.hardware_id
    if restored.guest.kind is GuestKind.VM:
        keeps_it = restored.identity is Identity.SAME and found
        return found if keeps_it else f"uuid:{_uuid(restored)}"
    if restored.identity is not Identity.NEW:
        return found if found.startswith("mac:") else OPEN_HARDWARE_ID
    macs = _new_macs(restored)
    if not macs:
        return OPEN_HARDWARE_ID
    first = min(macs, key=lambda slot: int(slot.removeprefix("net")))
    return f"mac:{macs[first].lower()}"


def options(restored: RestoredGuest) -> Mapping[str, str]:
    """Return the options that replace those in the backup, without the notes."""
    found = _connected_networks(restored)
    if restored.identity is Identity.SAME:
        is_complete = restored.guest.kind is GuestKind.CONTAINER or bool(
            restored.content.config.hardware_id
        )
        return found if is_complete else {**found, "smbios1": _smbios(restored)}
    found["onboot"] = "0"
    if kept_slots(restored.guest) and restored.content.config.options.get("protection") == "1":
        found["protection"] = "0"  # Otherwise PVE refuses to exchange its disks.
    if restored.guest.kind is GuestKind.VM:
        found["smbios1"] = _smbios(restored)
    if restored.identity is Identity.NEW:
        key = "name" if restored.guest.kind is GuestKind.VM else "hostname"
        found[key] = str(restored.guest.options.get(key, restored.guest.name))
        found |= _networks(restored)
    return found


def kept_slots(want: DesiredGuest) -> tuple[str, ...]:
    """Return the slots in which a restored guest gets the disks of the guest that it replaces."""
    return want.source.keeps if isinstance(want.source, BackupSource) else ()


def to_connect(
    want: DesiredGuest, content: BackupContent | Held, last: KnownGuest | None
) -> tuple[str, ...]:
    """Return the NICs with *Disconnect* in a backup that nobody wants disconnected now.

    Only with ``byHand: keep`` does a manifest name each lasting *Disconnect* of its NICs. For the
    others, ``last`` must show that the *Disconnect* has ended.
    """
    if isinstance(content, Held):
        return ()
    nics = content.config.nics
    slots = set()
    if want.change_policy.keeps_by_hand:
        slots = {nic.slot for nic in want.nics}
    if last is not None and last.hardware is not None:
        macs = {address for address, _, _ in last.hardware.disconnected}
        slots |= {slot for slot, nic in nics.items() if nic.mac not in macs}
    slots -= {nic.slot for nic in want.nics if nic.properties.get("link_down") == "1"}
    disconnected = {slot for slot, nic in nics.items() if nic.properties.get("link_down") == "1"}
    return tuple(sorted(slots & disconnected))


def _connected_networks(restored: RestoredGuest) -> dict[str, str]:
    source = restored.guest.source
    if not isinstance(source, BackupSource):
        return {}
    networks = {}
    for slot in source.connects:
        nic = restored.content.config.nics[slot]
        properties = {key: value for key, value in nic.properties.items() if key != "link_down"}
        networks[slot] = nic_text(restored.guest.kind, nic.mac, properties)
    return networks


def _uuid(restored: RestoredGuest) -> str:
    want = restored.guest
    replica = (restored.cluster, want.service, want.index, restored.vmid)
    return derived_uuid(*replica, restored.generation)


def _smbios(restored: RestoredGuest) -> str:
    """Return the hardware data in the backup, such as the serial number, with another UUID."""
    board = restored.content.config.options.get("smbios1", {})
    rest = {} if isinstance(board, str) else board
    return render_properties({**rest, "uuid": _uuid(restored)})


def _networks(restored: RestoredGuest) -> Mapping[str, str]:
    """Return all networks with new MACs: those of the manifest, or else those in the backup."""
    macs, kind = _new_macs(restored), restored.guest.kind
    declared = {nic.slot: nic.properties for nic in restored.guest.nics}
    archived = {slot: nic.properties for slot, nic in restored.content.config.nics.items()}
    return {
        slot: nic_text(kind, macs[slot], properties)
        for slot, properties in sorted({**archived, **declared}.items())
    }


def _new_macs(restored: RestoredGuest) -> Mapping[str, str]:
    want = restored.guest
    replica = (restored.cluster, want.service, want.index, restored.vmid)
    given = {nic.slot: nic.mac for nic in want.nics}
    return {
        slot: given.get(slot) or derived_mac(*replica, slot, generation=restored.generation)
        for slot in {*restored.content.config.nics, *given}
    }


def kept_build(want: DesiredGuest, content: BackupContent | Held) -> str:
    """Return the source for the owner mark of a restored guest.

    If the guest in the backup was built from another source than the manifest names, the source
    counts as unknown. Otherwise qlop would replace the restored guest, without its data.
    An OCI image stays known, because only a replacement can update it.
    """
    build = without_version(source_name(want.source))
    mark = content.config.mark if isinstance(content, BackupContent) else None
    old = respelled(mark.build, want.source) if mark is not None else ""
    if without_version(old) == build:
        return old
    return old.removesuffix(OLD_IMAGE) + OLD_IMAGE if OCI in old and OCI in build else ""
