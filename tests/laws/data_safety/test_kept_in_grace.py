"""Kept in grace: a removed guest is destroyed only if all conditions are met."""

from datetime import timedelta

from qlop.model.action.action import DestroyGuest
from qlop.model.archives.archives import Verification
from qlop.model.desired.site_policy import BackupNeed, Prune
from qlop.model.guest.guest import Power
from qlop.model.history.folds.fold import fold
from qlop.model.plan.plan import PlannedAction
from qlop.model.reading import Known
from tests import builders as b
from tests.laws.support.owners import is_ours
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.laws.support.world import config_of
from tests.strategies.worlds import World, worlds


@for_all(worlds())
def test_guest_is_destroyed_only_if_all_conditions_hold(world: PlannedWorld) -> None:
    for planned in world.plan.actions:
        if isinstance(planned.action, DestroyGuest):
            check(world, planned)


@for_all(worlds())
def test_conditions_of_destruction_hold_at_every_step(world: PlannedWorld) -> None:
    before = world
    for stage in world.stages:
        if stage.done is not None and isinstance(stage.done.action, DestroyGuest):
            check(before, stage.done)
        before = stage.world


def check(world: World, planned: PlannedAction) -> None:
    """Check all conditions for a destruction, without using code of the planner."""
    vmid, pruning = planned.action.vmid, world.desired.cluster.policy.prune
    guest = world.observed.guests[vmid]
    assert is_ours(guest, world)
    have = config_of(guest)
    assert have.mark is not None
    place = (have.mark.service, have.mark.index)

    assert pruning.mode is Prune.DESTROY
    assert all((one.service, one.index) != place for one in world.desired.guests.values())
    assert all(
        one.until <= b.NOW
        for where, one in world.source.orders.undeleted.items()
        if where == place
    )
    assert (guest.power, guest.lock, guest.template) == (Power.STOPPED, "", False)
    assert guest.ha_state in {"", "ignored"}
    assert have.options.get("protection") != "1"
    assert have.hardware_id == have.mark.hardware_id
    stone = fold(world.records).tombstones[vmid]
    assert (stone.service, stone.index) == place
    assert (stone.hardware_id, stone.digest) == (have.hardware_id, have.digest)
    assert stone.at + pruning.grace <= b.NOW
    if pruning.backup is BackupNeed.REQUIRED:
        check_backup(world, planned)


def check_backup(world: World, planned: PlannedAction) -> None:
    """Check that the backup is complete, valid, and from after the guest was stopped."""
    vmid = planned.action.vmid
    guest = world.observed.guests[vmid]
    have, stone = config_of(guest), fold(world.records).tombstones[vmid]
    listed = world.observed.backups[vmid]
    assert isinstance(listed, Known)
    assert planned.precondition is not None
    backup = planned.precondition.backup
    assert backup in listed.value
    assert backup is not None
    assert any(saved.is_protected for saved in listed.value if saved == backup)
    assert backup.kind is guest.kind
    assert backup.taken_at > stone.at + timedelta(seconds=4)
    assert backup.verification not in {Verification.FAILED, Verification.PENDING}
    assert not have.unused
    assert all(disk.properties.get("backup") != "0" for disk in have.disks.values())


@for_all(worlds())
def test_node_destroys_one_guest_at_a_time(world: PlannedWorld) -> None:
    nodes = [
        planned.action.node
        for planned in world.plan.actions
        if isinstance(planned.action, DestroyGuest)
    ]

    assert len(nodes) == len(set(nodes))
