"""Decide whether an observation proves that an action on a guest was carried out."""

from qlop.model.action import expect
from qlop.model.action.traits import TRAITS, Effect
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import Power
from qlop.model.history.records import Intended
from qlop.model.history.volume_effect import missing_of_volume
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known


def has_taken_effect(intended: Intended, observed: Observed) -> bool:
    """Return whether the cluster proves that an action was carried out."""
    return (
        _is_effect_seen(intended, observed.guests.get(intended.vmid))
        or _has_servers(intended, observed)
        or _is_disk_moved(intended, observed)
        or _is_file_written(intended, observed)
        or _is_backup_protected(intended, observed)
    )


def _is_effect_seen(intended: Intended, guest: ObservedGuest | None) -> bool:
    """Return whether the state of the guest proves that an action was carried out."""
    effect = TRAITS[intended.verb].effect
    if guest is None:
        return effect is Effect.DELETED
    match effect:
        case Effect.CREATED:
            return not guest.lock and _has_our_mark(intended, guest)
        case Effect.CONFIGURED if expect.HARDWARE_ID.is_in(intended):
            return _has_hardware_id(guest, expect.HARDWARE_ID.read(intended))
        case Effect.CONFIGURED:
            return _has_new_digest(intended, guest)
        case Effect.RUNNING:
            return guest.power is Power.RUNNING
        case Effect.STOPPED:
            return guest.power is Power.STOPPED
        case Effect.MOVED:
            return guest.node == intended.target and not guest.lock
        case Effect.VOLUME_GONE:
            if guest.lock or not isinstance(guest.config, Known):
                return False
            return not missing_of_volume(intended, guest.config.value)
        case (
            Effect.TASK
            | Effect.NOTHING
            | Effect.FILE
            | Effect.RUN
            | Effect.OPTIONS
            | Effect.SERVERS
            | Effect.DELETED
            | Effect.DISK_MOVED
        ):
            return False


def _has_our_mark(intended: Intended, guest: ObservedGuest) -> bool:
    if not isinstance(guest.config, Known):
        return False
    mark = guest.config.value.mark
    if mark is None:
        return False
    if mark.vmid != guest.vmid:
        return False  # A clone by hand has the mark of its original.
    return mark.service == intended.service and mark.index == intended.index


def _has_hardware_id(guest: ObservedGuest, hardware_id: str) -> bool:
    """Return whether the guest and its mark have the hardware id that the action has written.

    The digest is not enough, because a write by somebody else changes it too.
    """
    if not isinstance(guest.config, Known):
        return False
    config = guest.config.value
    if config.mark is None:
        return False
    return config.hardware_id == hardware_id and config.mark.hardware_id == hardware_id


def _has_new_digest(intended: Intended, guest: ObservedGuest) -> bool:
    old_digest = expect.DIGEST.get(intended)
    if not old_digest or not isinstance(guest.config, Known):
        return False
    return guest.config.value.digest != old_digest


def _has_servers(intended: Intended, observed: Observed) -> bool:
    """Return whether a load balancer has the servers that the action has set."""
    if intended.verb is not Verb.SET_SERVERS:
        return False
    balancer = observed.load_balancers.get(intended.vmid)
    if not isinstance(balancer, Known):
        return False
    return balancer.value.servers_digest == expect.FILE.get(intended)


def _is_backup_protected(intended: Intended, observed: Observed) -> bool:
    listed = observed.backups.get(intended.vmid)
    if expect.PROTECTED.get(intended) != "lasting" or not isinstance(listed, Known):
        return False
    protected = {backup.volume for backup in listed.value if backup.is_protected}
    return expect.VOLUME.get(intended) in protected


def _is_disk_moved(intended: Intended, observed: Observed) -> bool:
    """Return whether an action has moved its disk to the successor."""
    if intended.verb is not Verb.HAND_OVER:
        return False
    slot = expect.SLOT.get(intended)
    successor = expect.SUCCESSOR.get(intended)
    if slot is None or successor is None:
        return False
    old = observed.guests.get(intended.vmid)
    if old is None or not isinstance(old.config, Known):
        return False
    new = observed.guests.get(successor)
    if new is None or not isinstance(new.config, Known):
        return False
    return slot not in old.config.value.disks and slot in new.config.value.disks


def _is_file_written(intended: Intended, observed: Observed) -> bool:
    """Return whether the guest has the new file. Its digest also depends on its path."""
    if TRAITS[intended.verb].effect is not Effect.FILE:
        return False
    for location, file in observed.guest_files.items():
        if location.vmid != intended.vmid:
            continue
        if isinstance(file, Known) and file.value.version == expect.FILE.get(intended):
            return True
    return False
