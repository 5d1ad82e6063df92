"""Replace a guest by its backup, because a person ordered it.

This is a normal replacement (``planner.replacement``) with the backup as the source: the new guest
is restored, the old one is stopped and kept, and the new one starts.
"""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.config import environment, select_fields
from qlop.guests.creation import restored_options
from qlop.guests.ownership.marks import config_of, mark_of
from qlop.guests.rollback import bad_revision
from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.source_name import OLD_IMAGE
from qlop.model.desired.state import BackupSource, DesiredGuest, Identity
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders import Restore


def is_ordered(want: DesiredGuest) -> bool:
    """Return whether ``with_ordered_backup`` has found an order."""
    return isinstance(want.source, BackupSource) and want.source.replaces is not None


def with_ordered_backup(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> DesiredGuest:
    """Return the desired guest with the backup as its source, if a person ordered to restore it.

    The order is also the approval, and it does not wait for a maintenance window.
    """
    order = builder.orders.restores.get(want.replica)
    if not isinstance(order, Restore) or order.replaces != guest.vmid:
        return want
    found = config_of(guest).hardware_id, mark_of(guest).generation
    if found != (order.hardware_id, order.generation):
        return want
    content = restored_options.content_of(builder, order.volume)
    source = BackupSource(
        volume=order.volume,
        storage=StorageId(order.storage) if order.storage else None,
        identity=Identity.SUCCESSOR,
        build=restored_options.kept_build(want, content),
        replaces=guest.vmid,
        ignores_disk_size=bool(order.ignores_disk_size),
    )
    if source.build.endswith(OLD_IMAGE):
        want = environment.left_out(want)
    policy = want.change_policy
    fields = {**policy.fields, REPLACE: ChangeMode.DO}
    return replace(want, source=source, vmid=None, change_policy=replace(policy, fields=fields))


def without_doubtful_revision(
    builder: PlanBuilder, want: DesiredGuest, restored: ObservedGuest
) -> DesiredGuest:
    """Return what a restored guest gets before its turn: nothing of a revision that is in doubt.

    A revision that is bad, or on trial, may be the reason for the swap. The guest in use gets it by
    the usual rules: in a trial of its own, or not at all.
    """
    is_on_trial = want.replica in builder.source.history.trials
    if not is_on_trial and bad_revision.why_not_applied(builder, want) is None:
        return want
    return select_fields.only_fields(
        environment.left_out(want), config_of(restored), lambda key: key == "onboot"
    )
