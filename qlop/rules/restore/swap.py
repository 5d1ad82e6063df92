"""Replace a guest by its backup, because a person ordered it.

This is a normal replacement (``planner.replacement``) with the backup as the source: the new guest
is restored, the old one is stopped and kept, and the new one starts.
"""

from dataclasses import replace

from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.source_name import OLD_IMAGE
from qlop.model.desired.state import BackupSource, DesiredGuest, Identity
from qlop.model.ids import StorageId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import environment
from qlop.rules.creation import restored_options
from qlop.rules.ownership.marks import config_of, mark_of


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
    return with_backup(builder, want, order)


def with_backup(builder: PlanBuilder, want: DesiredGuest, order: Restore) -> DesiredGuest:
    """Return the desired guest as a swap would build it."""
    content = content_of(builder, order.volume)
    last = builder.inputs.history.last_known.get(order.replaces) if order.replaces else None
    source = BackupSource(
        volume=order.volume,
        storage=StorageId(order.storage) if order.storage else None,
        identity=Identity.SUCCESSOR,
        build=restored_options.kept_build(want, content),
        replaces=order.replaces,
        ignores_disk_size=bool(order.ignores_disk_size),
        keeps=order.kept or (),
        connects=restored_options.to_connect(want, content, last),
    )
    if source.build.endswith(OLD_IMAGE):
        want = environment.left_out(want)
    policy = want.change_policy
    fields = {**policy.fields, REPLACE: ChangeMode.DO}
    return replace(want, source=source, vmid=None, change_policy=replace(policy, fields=fields))
