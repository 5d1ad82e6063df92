"""Return why a guest must be replaced, which disks move, and which data stays behind."""

from collections.abc import Iterable

from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.source_name import (
    has_version,
    is_same_source,
    source_name,
    source_text,
    without_version,
)
from qlop.model.desired.state import BackupSource, DesiredGuest
from qlop.model.guest.guest import GuestKind, OptionValue
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import rule_for
from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest
from qlop.model.observed.system_disk import system_disk
from qlop.model.plan import change_text
from qlop.model.plan.plan import Change
from qlop.model.units import format_size
from qlop.model.value_class import value_class
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import config_diff, existing_volumes, other_firmware
from qlop.rules.dead_node import moved_guest
from qlop.rules.existence import known_sources
from qlop.rules.ownership.ownership import needs_hardware_id
from qlop.rules.replacement import following

SOURCE, KIND = "source", "type"
"""Fields of a change: the source of the guest, and whether it is a VM or a container."""

_UNKNOWN = "an unknown source"
_LOST = "disks on a dead node"

_FIRMWARE = frozenset({"efidisk0"})
"""Disks without data: the new guest gets its own boot entries. The state of a TPM counts as data,
because it may have the key of an encrypted disk."""


@value_class
class ReplacementReason:
    """Why a guest must be replaced. ``options`` are the options that require it."""

    changes: tuple[Change, ...]
    options: frozenset[str]
    only_follows: bool = False
    """The only reason is a new version of the template, and no data stays behind."""


def reason_for(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> ReplacementReason | None:
    """Return why a managed guest must be replaced; None if it can be changed.

    A guest with an unknown source, such as an adopted one, is replaced only if it follows a
    template. The version of a template counts if ``want`` has one, and follows the template.
    """
    assert have.mark is not None, "only owned guests are compared"
    if isinstance(want.source, BackupSource) and want.source.replaces is not None:
        return _restore_reason(want.source, guest, have.mark)
    build = source_name(want.source)
    build = build if following.follows(want) else without_version(build)
    if moved_guest.is_rebuilt(builder, guest):
        lost = Change(field=SOURCE, old=_LOST, new=source_text(build), impact=Impact.DATA_LOSS)
        return ReplacementReason(changes=(lost,), options=frozenset())
    is_ignored = want.change_policy.of_field(REPLACE) is ChangeMode.IGNORE
    old = known_sources.build_of(builder, want, have.mark)
    must_follow = following.follows(want) and want.replica not in builder.orders.restores
    if not build or not (old or must_follow) or needs_hardware_id(have) or is_ignored:
        return None
    differing: list[tuple[str, str, str]] = []
    templates = [(template.vmid, template.name) for template in builder.templates]
    is_outdated = has_version(build) and build != old
    if is_outdated or not is_same_source(old, build, templates):
        differing.append((SOURCE, source_text(old) if old else _UNKNOWN, source_text(build)))
    options: list[str] = []
    if guest.kind is not want.kind:
        differing.append((KIND, guest.kind.name.lower(), want.kind.name.lower()))
    else:
        options = sorted(key for key in want.options if _needs_rebuild(want, key, have))
    differing += ((key, _text(have.options.get(key)), _text(want.options[key])) for key in options)
    if not differing:
        return None
    is_only_version = (
        is_outdated and without_version(build) == without_version(old) and len(differing) == 1
    )
    keeps_data = not _leaves_data(want, guest, have)
    only_follows = is_only_version and keeps_data
    # Without a persistent disk, the data is on the system disk, unless the guest has none.
    is_downtime = only_follows or (old and keeps_data and moved_disks(want, guest, have))
    impact = Impact.DOWNTIME if is_downtime else Impact.DATA_LOSS
    changes = (Change(field=name, old=old, new=new, impact=impact) for name, old, new in differing)
    return ReplacementReason(
        changes=tuple(changes), options=frozenset(options), only_follows=only_follows
    )


def next_build(why: ReplacementReason | None, want: DesiredGuest) -> str:
    """Return the next source for the owner mark. An approval is valid for every version."""
    build = source_name(want.source)
    return build if why is not None and why.only_follows else without_version(build)


def _restore_reason(
    source: BackupSource, guest: ObservedGuest, mark: OwnerMark
) -> ReplacementReason | None:
    """Return the reason of a guest that a person replaces by its backup, None for the new one."""
    if guest.vmid != source.replaces:
        return None
    change = Change(
        field=SOURCE,
        old=source_text(mark.build) if mark.build else "",
        new=source_text(source_name(source)),
        impact=Impact.DATA_LOSS,
    )
    return ReplacementReason(changes=(change,), options=frozenset())


def moved_disks(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> tuple[str, ...]:
    """Return the slots of the persistent disks that move to the new guest, in order.

    A guest from a backup has its own disks, except for those that have outlived a dead node.
    """
    if guest.kind is not want.kind:
        return ()
    if isinstance(want.source, BackupSource):
        return tuple(sorted(have.disks.keys() & want.source.keeps))
    persistent = {disk.slot for disk in want.disks if disk.persistent}
    return tuple(sorted(persistent & have.disks.keys()))


def reason_text(
    why: ReplacementReason,
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    observed: Observed,
) -> str:
    """Return the differences, which disks stay, and which disks move, as text for people."""
    existing = existing_volumes.handed_over(want, guest)
    moving = (*moved_disks(want, guest, have), *existing)
    own = (slot for slot in _staying(want, guest, have) if slot not in existing)
    staying = [*_with_sizes(have, own), *sorted(have.unused.values())]
    is_restore = isinstance(want.source, BackupSource) and want.source.replaces is not None
    cause = "the ordered restore" if is_restore else f"the change ({changes_text(why, want.kind)})"
    parts = [f"{cause} requires a new guest"]
    if staying:
        parts.append(
            f"The new guest does not get the present data of {', '.join(staying)}. That data stays"
            f" with guest {guest.vmid}, which is stopped and kept"
        )
    if moving:
        parts.append(f"The data of {', '.join(_with_sizes(have, moving))} moves to the new guest")
    else:
        parts.append("No disk moves to the new guest, because none is persistent")
    may_have_variables = "env" in have.options or observed.hides_variables(guest)
    if may_have_variables and not isinstance(want.source, BackupSource):
        parts.append(
            "Variables that were set by hand are lost, unless container.env has them. Changes of"
            " container.env wait for the new guest"
        )
    return ". ".join(parts)


def changes_text(why: ReplacementReason, kind: GuestKind) -> str:
    """Return the old and new values, such as ``template debian-12 -> template debian-13``."""
    texts = (change_text.changes_text(kind, [one]) for one in why.changes if one.field != SOURCE)
    sources = (f"{one.old or _UNKNOWN} -> {one.new}" for one in why.changes if one.field == SOURCE)
    return ", ".join((*sources, *texts))


def _leaves_data(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> bool:
    """Return whether a disk with data stays behind.

    The system disk does not count, because the new guest gets its own from its source.
    """
    return bool(set(_staying(want, guest, have)) - {system_disk(guest.kind, have)} or have.unused)


def _staying(want: DesiredGuest, guest: ObservedGuest, have: GuestConfig) -> list[str]:
    """Return the slots of the disks that stay with the old guest."""
    return sorted({*_volumes(have)} - {*moved_disks(want, guest, have)} - _FIRMWARE)


def _volumes(have: GuestConfig) -> list[str]:
    """Return the slots of disks on storages, without ISO files."""
    return [
        slot for slot, disk in have.disks.items() if disk.storage is not None and not disk.is_cdrom
    ]


def _needs_rebuild(want: DesiredGuest, key: str, have: GuestConfig) -> bool:
    """Return whether an option differs and can't be changed in an existing guest.

    PVE accepts another machine type or firmware for every VM, but few systems start with it. If
    the system supports it, the manifest can allow the change (``changes.fields.machine``).
    """
    rule = rule_for(want.kind, key)
    is_fixed = rule is not None and rule.create_only
    if not is_fixed and key not in other_firmware.OPTIONS:
        return False
    found = config_diff.ConfigDiff()
    config_diff.compare_option(found, want.kind, key, want.options[key], have)
    if is_fixed:
        return bool(found.holds)
    if want.change_policy.of_field(key) is not None or not found.changes:
        return False
    if key == "machine":
        family = other_firmware.machine_family
        return family(want.options[key]) != family(have.options.get(key))
    return True


def _with_sizes(have: GuestConfig, slots: Iterable[str]) -> list[str]:
    sizes = {slot: have.disks[slot].size_bytes for slot in slots}
    return [slot if not size else f"{slot} ({format_size(size)})" for slot, size in sizes.items()]


def _text(value: OptionValue | None) -> str:
    if value is None or isinstance(value, str):
        return value or ""
    return ",".join(f"{key}={text}" for key, text in sorted(value.items()))
