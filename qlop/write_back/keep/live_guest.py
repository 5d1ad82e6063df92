"""Collect what an import needs to know of a managed guest, and compare the guest field by field."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import timedelta

from qlop.model.desired.change_policy import POOL, POWER, ChangeMode
from qlop.model.desired.state import CloneSource, DesiredGuest
from qlop.model.guest.device import CLOUD_INIT_VOLUME, ROUNDING_BYTES
from qlop.model.guest.guest import Power
from qlop.model.guest.option import base_of
from qlop.model.guest.owner_mark import signed_description
from qlop.model.history.by_hand import HandChange, HandState
from qlop.model.ids import GuestName, PoolId, StorageId
from qlop.model.observed.config_versions import as_running, as_written
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.edit_around import EditAround
from qlop.model.plan.plan import NOTES, Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.secrets.secret import PASSWORD_OPTION
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import config_diff, drives
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.reverts import fields

SITTING = timedelta(hours=1)
"""Undone changes come back together if they were made within this time."""


@value_class
class LiveGuest:
    """A managed guest with its changes by hand. ``replicas`` has the readable ones, and itself."""

    name: GuestName
    replicas: Mapping[GuestName, ObservedGuest]
    changes: tuple[HandChange, ...]
    templates: tuple[ObservedGuest, ...]
    has_history: bool
    """Whether the journal has earlier values. Without them, any difference may be by hand."""
    around: tuple[EditAround, ...] = ()


def live_guest(inputs: PlanInput, plan: Plan, name: str) -> LiveGuest | None:
    """Return a guest of the manifests, None unless qlop manages it and has read it."""
    want, owned = inputs.desired.guests.get(GuestName(name)), PlanBuilder(inputs).ownership.owned
    if want is None:
        return None
    replicas = {
        one: guest
        for one in inputs.desired.services[want.service].guests
        if (guest := owned.get(inputs.desired.guests[one].replica)) is not None
        and isinstance(guest.config, Known)
    }
    if want.name not in replicas:
        return None
    newest = {one.vmid: one for one in plan.seen.watched} if plan.seen is not None else {}
    watched = {**inputs.history.watched, **newest}.get(replicas[want.name].vmid)
    origin = want.source
    return LiveGuest(
        name=want.name,
        replicas=replicas,
        around=tuple(edit for edit in plan.edits_around if edit.guest == want.name),
        changes=watched.changes if watched is not None else (),
        has_history=replicas[want.name].vmid in inputs.history.watched,
        templates=tuple(
            one
            for one in inputs.observed.guests.values()
            if isinstance(origin, CloneSource) and origin.means(one.vmid, one.name)
        ),
    )


def is_unnamed(change: HandChange) -> bool:
    """Return whether the manifest had no key for a field when it was changed."""
    return change.origin is not None and change.origin.unnamed is not None


def differences(
    want: DesiredGuest, guest: ObservedGuest, templates: Iterable[ObservedGuest]
) -> set[str]:
    """Return the fields in which a guest differs from its manifest, with its pending values."""
    have = config_of(guest)
    want = drives.with_cloud_init_slot(drives.with_source_sizes(want, have, templates), have)
    slots = {*_slots(want, have)}
    diff = config_diff.config_diff(want, guest, have)
    written = {one.field for one in diff.changes}
    found = {
        name
        for name, value in fields.declared(want).items()
        if fields.key_of(name).replace("ipconfig", "net") not in slots
        and not fields.has_value(guest, have, name, value)
        and (name != NOTES or NOTES in written)
    }
    found |= slots | {*_volumes(want, have)} | written & {PASSWORD_OPTION}
    if guest.power is not Power.UNKNOWN and (guest.power is Power.STOPPED) is not (
        want.power is Power.STOPPED
    ):
        found.add(POWER)
    return {name for name in found if want.change_policy.of_field(name) is not ChangeMode.IGNORE}


def _slots(want: DesiredGuest, have: GuestConfig) -> Iterator[str]:
    """Yield the slots whose device is missing, not wanted, or another one."""
    nics = {nic.slot for nic in want.nics}
    yield from nics ^ have.nics.keys() if want.networks_declared else ()
    yield from (
        key for key in have.options.keys() - want.options if base_of(key) in want.declared_devices
    )
    for disk in want.disks:
        current = have.disks.get(disk.slot)
        if current is None or current.is_cdrom is not (
            disk.is_cd_drive or disk.volume == CLOUD_INIT_VOLUME
        ):
            yield disk.slot
        elif current.is_cdrom:
            continue
        elif disk.volume not in {None, current.volume} or (disk.storage and not current.storage):
            yield disk.slot


def _volumes(want: DesiredGuest, have: GuestConfig) -> Iterator[str]:
    for disk in want.disks:
        if (current := have.disks.get(disk.slot)) is None:
            continue
        if current.is_cdrom and disk.volume != CLOUD_INIT_VOLUME:
            continue
        if disk.storage and current.storage not in {None, disk.storage}:
            yield f"{disk.slot}.{fields.STORAGE}"
        wanted, size = disk.size_bytes, current.size_bytes
        if wanted is not None and size is not None and not 0 <= size - wanted < ROUNDING_BYTES:
            yield f"{disk.slot}.{fields.SIZE}"


def unlisted_disks(live: LiveGuest, want: DesiredGuest) -> set[str]:
    """Return the slots of the disks that come neither from the manifest nor from the template."""
    known = {disk.slot for disk in want.disks}
    for template in live.templates:
        if isinstance(template.config, Known):
            known |= template.config.value.disks.keys()
    disks = config_of(live.replicas[live.name]).disks
    return {slot for slot, disk in disks.items() if slot not in known and not disk.is_cdrom}


def last_undone(live: LiveGuest, want: DesiredGuest) -> list[HandChange]:
    """Return the newest changes that qlop has undone, unless a commit has overtaken them."""
    guest = live.replicas[live.name]
    differing = differences(want, guest, live.templates)
    found = [
        one
        for one in live.changes
        if one.state is HandState.UNDONE
        and not one.is_secret
        and one.field not in differing
        and _has_earlier_value(guest, one)
    ]
    newest = max((one.noticed_at for one in found), default=None)
    return [one for one in found if newest is not None and newest - one.noticed_at <= SITTING]


def still_running(live: LiveGuest) -> list[HandChange]:
    """Return the changes that are still in effect, because qlop has left their undoing pending."""
    guest = live.replicas[live.name]
    have = config_of(guest)
    return [
        one
        for one in live.changes
        if (one.state is HandState.UNDONE or (one.state is HandState.OPEN and one.is_written))
        and not one.is_secret
        and fields.key_of(one.field) in have.pending
        and _has_earlier_value(guest, one)
        and not _has_earlier_value(replace(guest, config=Known(as_running(have))), one)
    ]


def _has_earlier_value(guest: ObservedGuest, change: HandChange) -> bool:
    have, name = config_of(guest), change.field
    if name == POWER:
        return guest.power.value == change.before
    if name in {*have.disks, *have.nics} or ("." not in name and fields.is_nic(name)):
        return (name in {*have.disks, *have.nics}) is bool(change.before)
    return fields.has_value(guest, have, name, change.before)


def with_changes(guest: ObservedGuest, changes: Iterable[HandChange]) -> ObservedGuest:
    """Return a guest as it would be with these changes."""
    for change in changes:
        have, (key, _, part) = config_of(guest), change.field.partition(".")
        if key == POWER:
            guest = replace(guest, power=Power(change.after))
        elif key == POOL:
            guest = replace(guest, pool=PoolId(change.after) if change.after else None)
        elif part:
            guest = replace(guest, config=Known(_with_property(have, key, part, change.after)))
        else:
            text = change.after
            if key == NOTES:
                text = signed_description(text, mark_of(guest))
            written = {key: text} if text else {}
            deleted = [] if text else [key]
            after = as_written(guest.kind, have, written, deleted)
            guest = replace(guest, config=Known(after))
    return guest


def _with_property(have: GuestConfig, key: str, part: str, value: str) -> GuestConfig:
    def changed(properties: Mapping[str, str]) -> dict[str, str]:
        return {name: one for name, one in {**properties, part: value}.items() if one}

    if (nic := have.nics.get(key)) is not None:
        is_mac = part == fields.MAC
        nic = (
            replace(nic, mac=value) if is_mac else replace(nic, properties=changed(nic.properties))
        )
        return replace(have, nics={**have.nics, key: nic})
    if (disk := have.disks.get(key)) is not None:
        if part == fields.ISO:
            storage = StorageId(value.partition(":")[0]) if ":" in value else None
            disk = replace(disk, volume=value, storage=storage)
        else:
            disk = replace(disk, properties=changed(disk.properties))
        return replace(have, disks={**have.disks, key: disk})
    return replace(have, options={**have.options, key: changed(fields.properties_of(have, key))})
