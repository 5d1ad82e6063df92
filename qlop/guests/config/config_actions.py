"""Turn differences between a guest and its manifest into actions."""

from qlop.guests.builder.proposal import on_guest, on_vmid, precondition_of
from qlop.guests.config import clone_check, config_diff, disk_growth, root_only
from qlop.model.action.action import AssignPool, ConfigureGuest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import is_cloud_init, nic_text
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import is_met, merged
from qlop.model.history.records import (
    EXPECTS_CLOUD_INIT,
    EXPECTS_DIGEST,
    EXPECTS_HARDWARE_ID,
    History,
)
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.state import GuestConfig, ObservedGuest
from qlop.model.plan.plan import ProposedAction
from qlop.model.reading import Known
from qlop.model.units import format_size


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
    expects = {EXPECTS_DIGEST: have.digest}
    if diff.sets_hardware_id:
        expects[EXPECTS_HARDWARE_ID] = diff.hardware_id
    if want.kind is GuestKind.VM and any(map(is_cloud_init, (*diff.set, *diff.delete))):
        expects[EXPECTS_CLOUD_INIT] = "changed"
    fields = [change.field for change in diff.changes]
    write = ProposedAction(
        action=ConfigureGuest(
            **on_guest(want.name, guest),
            digest="" if growth and not diff.sets_hardware_id else digest,
            set=diff.set,
            delete=tuple(diff.delete),
        ),
        reason="the owner mark is missing or outdated"
        if fields == [config_diff.OWNER_MARK]
        else f"the manifest sets {', '.join(fields)}",
        impact=diff.impact,
        precondition=precondition_of(have),
        expects=expects,
        changes=tuple(diff.changes),
    )
    return (write, *growth) if diff.sets_hardware_id else (*growth, write)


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
            reason=f"{slot} should be {format_size(size_bytes)}",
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
