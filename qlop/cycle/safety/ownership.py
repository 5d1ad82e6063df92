"""Check that a plan changes only guests that are provably qlop's."""

from collections.abc import Iterator

from qlop.cycle.safety.features.drain import moves_included_guest
from qlop.cycle.safety.features.restore_tests import removes_remains
from qlop.cycle.safety.finding import broken
from qlop.cycle.safety.identity.identity import only_marks
from qlop.cycle.safety.managed_guests import known_config, remembered_guests
from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest, Creation, MigrateGuest, ProtectBackup
from qlop.model.guest.guest import MigrationMode
from qlop.model.guest.owner_mark import OWN_TAG, OwnerMark, is_ours, parse_mark, strip_mark
from qlop.model.ids import VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction, Precondition


def check_ownership(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield a finding about the whole plan for each action on a guest that may not be ours."""
    created = {
        planned.action.vmid for planned in plan.on_guests if isinstance(planned.action, Creation)
    }
    for planned in plan.on_guests:
        vmid = planned.action.vmid
        config = known_config(inputs.observed.guests.get(vmid))
        if vmid in created or _needs_no_owner_mark(inputs, planned, config):
            continue
        expected = planned.precondition
        if config is None or config.mark is None or expected is None:
            yield broken(
                "not-ours",
                f"{planned.id} changes guest {vmid}, which has no owner mark of this qlop",
            )
        elif not is_ours(config.mark, inputs.desired.cluster.name, vmid):
            yield broken(
                "not-ours", f"{planned.id} changes guest {vmid}, which belongs to somebody else"
            )
        elif expected.mark != config.mark or expected.hardware_id != config.hardware_id:
            yield broken("premise", f"{planned.id} expects another identity than guest {vmid} has")
        elif config.mark.hardware_id != config.hardware_id:
            # A new clone does not have the hardware id of its mark yet.
            if not _sets_hardware_id_first(plan, vmid) and not _ends_clone(inputs, planned):
                yield broken(
                    "unsealed", f"{planned.id} changes guest {vmid} before its hardware id is set"
                )


def _ends_clone(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action is the offline move that the journal has recorded with a clone."""
    action = planned.action
    reserved = inputs.history.reservations.get((planned.service, planned.index))
    if not isinstance(action, MigrateGuest) or action.mode is not MigrationMode.OFFLINE:
        return False
    if reserved is None or reserved.moves_to is None or not reserved.made or reserved.ran:
        return False
    return (reserved.vmid, reserved.node) == (action.vmid, action.node)


def _needs_no_owner_mark(
    inputs: PlanInput, planned: PlannedAction, config: GuestConfig | None
) -> bool:
    """Return whether an action is one of the few that may touch a guest without a valid mark."""
    if removes_remains(inputs, planned) or _protects_last_backup(inputs, planned):
        return True
    if config is None:
        return False
    if _adopts(inputs, planned, config):
        return True
    if only_marks(inputs, planned, config):
        return True
    return moves_included_guest(inputs, planned, config)


def _protects_last_backup(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action only protects a backup of a former guest of its replica."""
    action = planned.action
    if not isinstance(action, ProtectBackup) or not action.protected or planned.precondition:
        return False
    former = {(guest.replica, guest.vmid) for guest in remembered_guests(inputs)}
    return ((planned.service, planned.index), action.vmid) in former


def _adopts(inputs: PlanInput, planned: PlannedAction, config: GuestConfig) -> bool:
    """Return whether an action only adds the owner mark to a guest that a person adopts."""
    action = planned.action
    order = inputs.orders.adoptions.get(action.vmid)
    if order is None or order.has_ended(inputs.now):
        return False
    if (planned.service, planned.index) != (order.service, order.index):
        return False
    if not isinstance(action, ConfigureGuest) or not _changes_only_mark_and_tag(action, config):
        return False
    if _has_valid_mark(config, action.vmid):
        return False  # The guest would be taken from another service, or from another qlop.
    if planned.precondition != Precondition(mark=config.mark, hardware_id=config.hardware_id):
        return False  # Another guest may have the VMID when the write is sent.
    ordered_mark = OwnerMark(
        cluster=inputs.desired.cluster.name,
        service=order.service,
        index=order.index,
        vmid=action.vmid,
        hardware_id=config.hardware_id,
    )
    return parse_mark(action.set.get("description", "")) == ordered_mark


def _changes_only_mark_and_tag(write: ConfigureGuest, config: GuestConfig) -> bool:
    """Return whether a write keeps all options, notes and tags, except qlop's mark and tag."""
    if write.delete:
        return False
    if any(option not in {"description", "tags"} for option in write.set):
        return False
    old_notes = config.options.get("description", "")
    old_tags = config.options.get("tags", "")
    if not isinstance(old_notes, str) or not isinstance(old_tags, str):
        return False
    new_notes = write.set.get("description", "")
    if strip_mark(new_notes) != strip_mark(old_notes):
        return False
    new_tags = write.set.get("tags", old_tags)
    return _tags_of_people(new_tags) == _tags_of_people(old_tags)


def _tags_of_people(tags: str) -> set[str]:
    return {tag for tag in tags.split(";") if tag not in {OWN_TAG, ""}}


def _has_valid_mark(config: GuestConfig, vmid: VmId) -> bool:
    """Return whether a guest has a mark, of any cluster, that was not copied from another guest."""
    if config.mark is None:
        return False
    return config.mark.vmid == vmid and config.mark.hardware_id == config.hardware_id


def _sets_hardware_id_first(plan: Plan, vmid: VmId) -> bool:
    """Return whether the first action on a guest sets its hardware id."""
    first = next(planned for planned in plan.on_guests if planned.action.vmid == vmid)
    return expect.HARDWARE_ID.is_in(first)
