"""Check before a clone whether the new guest can match its manifest.

Without this check, qlop would create a guest that it can't complete.
"""

from dataclasses import replace

from qlop.model.desired.state import CloneSource, DesiredGuest
from qlop.model.guest.device import CLOUD_INIT_VOLUME
from qlop.model.guest.guest import GuestKind
from qlop.model.observed.reading import Known
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.verdict import Held, Hold
from qlop.planner.config import config_diff


def hold(want: DesiredGuest, source: CloneSource, template: ObservedGuest) -> Held | None:
    """Return why a clone of ``template`` can't match the manifest, None if it can."""
    if not isinstance(template.config, Known):
        return None
    have = _cloned(template.config.value, source)
    # A disk that is too large (``Hold.DATA_LOSS``) does not matter: the guest works with it.
    holds = [
        held for held in clone_diff(want, have).holds if held.reason is Hold.UNSUPPORTED_CHANGE
    ]
    if _lacks_cloud_init_drive(want, have):
        holds.append(
            Held(
                reason=Hold.UNSUPPORTED_CHANGE,
                message=f"Template {template.name} has no cloud-init drive, and"
                " cloudInit.storage is missing in the manifest.",
                remedy="Add cloudInit: {storage: …} to the manifest.",
            )
        )
    if not holds:
        return None
    return Held(
        reason=Hold.UNSUPPORTED_CHANGE,
        message=f"Not created: a clone of template {template.name} could not match the"
        f" manifest. {' '.join(held.message for held in holds)}",
        remedy="; ".join(held.remedy for held in holds),
    )


def clone_diff(want: DesiredGuest, have: GuestConfig) -> config_diff.ConfigDiff:
    """Return the differences between a new clone and its manifest, without NICs."""
    diff = config_diff.ConfigDiff(sets_hardware_id=True)
    config_diff.compare(diff, want, have, {"name", "hostname", "description"})
    return diff


def _cloned(have: GuestConfig, source: CloneSource) -> GuestConfig:
    """Return the configuration of a new clone of a template."""
    disks = dict(have.disks)
    if source.full and source.storage is not None:
        disks = {
            slot: disk if disk.is_cdrom else replace(disk, storage=source.storage)
            for slot, disk in disks.items()
        }
    return replace(have, disks=disks, unused={}, pending=frozenset())


def _lacks_cloud_init_drive(want: DesiredGuest, have: GuestConfig) -> bool:
    """Return whether a VM has cloud-init options but no drive that passes them to the guest."""
    is_needed = want.kind is GuestKind.VM and any(
        key.startswith("ipconfig") or key in {"ciuser", "cipassword", "sshkeys"}
        for key in want.options
    )
    volumes = [disk.volume for disk in have.disks.values()]
    volumes += [disk.volume or "" for disk in want.disks]
    return is_needed and not any(CLOUD_INIT_VOLUME in volume for volume in volumes)
