"""Turn differences between a guest and its manifest into actions."""

from collections.abc import Collection, Iterable, Mapping

from qlop.model.action import expect
from qlop.model.action.action import AssignPool, ConfigureGuest
from qlop.model.desired.state import CloneSource, DesiredGuest
from qlop.model.guest import variables, wording
from qlop.model.guest.device import disk_text, is_cloud_init, nic_text
from qlop.model.guest.guest import Disk, GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import base_of, is_met, merged, render
from qlop.model.guest.option_table import DISK_BASES
from qlop.model.guest.value_record import strip_record
from qlop.model.guest.wording import DIFFERS
from qlop.model.history.records import History
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import NOTES, ProposedAction
from qlop.model.reading import Known
from qlop.rules.builder.proposal import on_guest, on_vmid, precondition_of
from qlop.rules.config import (
    clone_check,
    cloud_init_drive,
    config_diff,
    disk_growth,
    hiding_mounts,
    root_only,
)


def steps_for(
    want: DesiredGuest,
    guest: ObservedGuest,
    have: GuestConfig,
    diff: config_diff.ConfigDiff,
    history: History,
    *,
    digest: str,
) -> tuple[ProposedAction, ...]:
    """Return the actions that remove a difference: first the growth of disks, then the options.

    In this order the options of a disk contain its new size, even if PVE applies them later,
    with a reboot. Only a new clone gets its options first, because they include its hardware id.

    ``digest`` is that of the configuration before the first action. It is empty if an earlier
    action changes the configuration.
    """
    growth = disk_growth.steps(
        want, guest, have, diff, history, digest="" if diff.sets_hardware_id else digest
    )
    if not diff.set and not diff.delete:
        return growth
    expects = expect.DIGEST.of(have.digest)
    if diff.sets_hardware_id:
        expects |= expect.HARDWARE_ID.of(diff.hardware_id)
    if want.kind is GuestKind.VM and any(map(is_cloud_init, (*diff.set, *diff.delete))):
        expects |= expect.CLOUD_INIT.of("changed")
    if mounts := sorted(
        key for key in diff.set.keys() - have.disks.keys() if base_of(key) == "mp"
    ):
        expects |= expect.NEW_MOUNTS.of(mounts)
    if paths := {new.slot: new.old for new in hiding_mounts.in_write(diff.set, have) if new.old}:
        expects |= expect.OLD_PATHS.of(paths)
    discards = discarded(want.kind, {**diff.set, **dict.fromkeys(diff.delete, "")}, have)
    bookkeeping = _bookkeeping(want, diff, discards)
    if not bookkeeping:
        expects |= expect.EDIT.of("1")
    write = ProposedAction(
        action=ConfigureGuest(
            **on_guest(want.name, guest),
            digest="" if growth and not diff.sets_hardware_id else digest,
            set=diff.set,
            delete=tuple(diff.delete),
            discards=discards,
        ),
        reason=bookkeeping or DIFFERS,
        impact=diff.impact,
        precondition=precondition_of(have),
        expects=expects,
        changes=tuple(diff.changes),
    )
    return (write, *growth) if diff.sets_hardware_id else (*growth, write)


def _bookkeeping(
    want: DesiredGuest, diff: config_diff.ConfigDiff, discards: Collection[str]
) -> str:
    """Return the reason of a write that sets no value of the manifest, else empty text."""
    fields = [change.field for change in diff.changes]
    if fields == [config_diff.OWNER_MARK]:
        return "the owner mark is missing or outdated"
    if {*fields} <= {config_diff.OWNER_MARK, "smbios1"}:
        return "the clone needs its hardware id"
    if len(discards) == len(fields):
        keys = ", ".join(wording.option_names(want.kind, fields))
        return f"no manifest wants the pending value of {keys}"
    return ""


def pool_step(
    want: DesiredGuest, guest: ObservedGuest, have: GuestConfig
) -> ProposedAction | None:
    """Return the action that moves a guest to its pool, None if it is not necessary."""
    pool = guest.pool if want.leaves_pool else want.pool
    if pool is None or want.pool == guest.pool:
        return None
    if want.leaves_pool and pool.lower() == "none":
        return None  # The manifest may mean this pool.
    action = AssignPool(**on_guest(want.name, guest), pool=pool, leaves=want.leaves_pool)
    return ProposedAction(
        action=action,
        reason=f"the guest belongs in {'no pool' if want.leaves_pool else f'pool {pool}'}",
        impact=Impact.NONE,
        precondition=precondition_of(have),
        changes=(config_diff.change_of("pool", guest.pool or "", want.pool or "", Impact.NONE),),
    )


def projected_after_clone(
    want: DesiredGuest, vmid: VmId, node: NodeName, template: ObservedGuest
) -> tuple[ProposedAction, ...]:
    """Return the probable changes after a clone of ``template``.

    They are only shown. After the clone, the next plan compares the new guest with its manifest.
    """
    if not isinstance(template.config, Known):
        return ()
    have = template.config.value
    diff = clone_check.clone_diff(want, have)
    if isinstance(want.source, CloneSource):
        cloud_init_drive.place(diff, want, clone_check.cloned(have, want.source))
    for nic in want.nics:
        current = have.nics.get(nic.slot)
        properties = current.properties if current is not None else {}
        if current is None or not is_met(want.kind, nic.slot, nic.properties, properties):
            old = nic_text(want.kind, "", properties) if current is not None else ""
            after = merged(want.kind, nic.slot, nic.properties, properties)
            new = nic_text(want.kind, nic.mac or "", after)
            diff.write(nic.slot, new, config_diff.change_of(nic.slot, old, new, Impact.NONE))
    root_only.leave_out(diff, want, have)
    steps = [
        ProposedAction(
            action=disk_growth.resize(want, vmid, node, slot, size_bytes),
            reason=disk_growth.TOO_SMALL,
            impact=Impact.NONE,
            changes=(change,),
        )
        for slot, size_bytes, change in diff.grow
    ]
    if not diff.set and not diff.delete:
        return tuple(steps)
    write = ProposedAction(
        action=ConfigureGuest(
            **on_vmid(want, vmid, node), digest="", set=diff.set, delete=tuple(diff.delete)
        ),
        reason="the manifest differs from the template",
        impact=Impact.NONE,
        changes=tuple(diff.changes),
    )
    return (write, *steps)


# Return the values of options before a change, as PVE accepts them.

SECRET = frozenset({"cipassword", "password"})
"""Options whose values are never recorded. They can't be restored."""


def value_of(kind: GuestKind, key: str, have: GuestConfig) -> str:
    """Return the value of an option, disk or NIC as PVE accepts it, empty if it is not set."""
    if (nic := have.nics.get(key)) is not None:
        return nic_text(kind, nic.mac, nic.properties)
    if (disk := have.disks.get(key)) is not None:
        return disk_text(disk.volume, disk.size_bytes, disk.properties)
    value = have.options.get(key)
    return strip_record(render(kind, key, value)) if value is not None else ""


def discarded(kind: GuestKind, values: Mapping[str, str], have: GuestConfig) -> tuple[str, ...]:
    """Return the pending options that get their running value again with these values."""
    return tuple(
        key
        for key in sorted(have.pending & values.keys())
        if have.running is not None
        and value_of(kind, key, have.running)
        == (values[key] if values[key] != variables.EMPTY else "")
    )


def values_in_effect(kind: GuestKind, keys: Iterable[str], have: GuestConfig) -> dict[str, str]:
    """Return the values with which a guest runs, as far as a rollback may restore them.

    A pending value was never in effect. Secrets are left out. So are new disks, and those that get
    another volume, because their removal could lose data.
    """
    found = {}
    for key in keys:
        running = have.running if key in have.pending and have.running is not None else have
        old, new = running.disks.get(key), have.disks.get(key)
        is_same_disk = old is not None and new is not None and old.volume == new.volume
        if key not in SECRET and (is_same_disk or base_of(key) not in DISK_BASES[kind]):
            found[key] = value_of(kind, key, running)
    return found


def values_before(
    write: ConfigureGuest, have: GuestConfig, predecessor: Mapping[str, str]
) -> Mapping[str, str]:
    """Return the values that would undo a write.

    ``predecessor`` has the values from before earlier writes of the same trial. They take
    precedence.
    """
    before = values_in_effect(write.kind, (*write.set, *write.delete), have)
    before.pop(NOTES, None)  # They affect no guest, and often contain passwords.
    return {**before, **predecessor}


def differing(kind: GuestKind, before: Mapping[str, str], have: GuestConfig) -> dict[str, str]:
    """Return the values of ``before`` that the guest no longer has.

    Disks keep their size. Protection, backups and replication are never switched off.
    """
    found = {key: _as_now(value, have.disks.get(key)) for key, value in sorted(before.items())}
    if have.options.get("protection") == "1":
        found.pop("protection", None)
    if (old := found.get(variables.OPTION)) is not None:
        found[variables.OPTION] = variables.restorable(old, value_of(kind, variables.OPTION, have))
    return {key: value for key, value in found.items() if value_of(kind, key, have) != value}


def runs_with(kind: GuestKind, before: Mapping[str, str], have: GuestConfig) -> bool:
    """Return whether those values of ``before`` that have a pending change are in effect."""
    pending = {key: value for key, value in before.items() if key in have.pending}
    return not pending or (have.running is not None and not differing(kind, pending, have.running))


def _as_now(value: str, disk: Disk | None) -> str:
    """Return the old value of a disk with its present size, which PVE does not check."""
    if disk is None:
        return value
    volume, *parts = value.split(",")
    old = dict(part.partition("=")[::2] for part in parts)
    old.pop("size", None)
    for flag in ("backup", "replicate"):
        values = (old.get(flag, ""), disk.properties.get(flag, ""))
        old[flag] = max(values, key=lambda one: (one != "0", one))  # Off, the default, on.
    return disk_text(volume, disk.size_bytes if volume == disk.volume else None, old)
