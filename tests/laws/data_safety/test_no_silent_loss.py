"""No silent loss: changes that can lose data must be allowed in a manifest."""

import re

from qlop.model.action.action import (
    Action,
    ConfigureGuest,
    DeleteSnapshot,
    DestroyGuest,
    ResizeDisk,
)
from qlop.model.archives.retention import is_scheduled
from qlop.model.desired.site_policy import Prune
from qlop.model.guest.impact import Impact
from qlop.model.observed.state import ObservedGuest
from qlop.model.reading import Known
from tests.laws.support.shared_worlds import PlannedWorld, for_all
from tests.laws.support.world import config_of
from tests.strategies.worlds import worlds

_DISK = re.compile(r"(scsi|virtio|sata|ide|efidisk|tpmstate|mp)\d+|rootfs|unused\d+")


@for_all(worlds())
def test_data_is_lost_only_if_a_manifest_allows_it(world: PlannedWorld) -> None:
    prune = world.desired.cluster.policy.prune.mode
    for planned in world.plan.on_guests:
        match planned.action:
            case DestroyGuest(vmid=vmid):
                assert prune is Prune.DESTROY
                assert not _is_protected(world.observed.guests[vmid])
                wanted = {(one.service, one.index) for one in world.desired.guests.values()}
                assert (planned.service, planned.index) not in wanted
            case DeleteSnapshot(subject=name, snapshot=snapshot, vmid=vmid):
                want = world.desired.guests[name].snapshots
                assert want.prune or (want.schedule and is_scheduled(snapshot))
                assert snapshot not in want.keep
                listed = world.observed.guests[vmid].snapshots
                assert isinstance(listed, Known)
                assert all(one.ours for one in listed.value if one.name == snapshot)
            case _:
                assert planned.impact is not Impact.DATA_LOSS


def _is_protected(guest: ObservedGuest) -> bool:
    return isinstance(guest.config, Known) and guest.config.value.options.get("protection") == "1"


@for_all(worlds())
def test_disk_is_never_shrunk_removed_or_replaced(world: PlannedWorld) -> None:
    for planned in world.plan.on_guests:
        guest = world.observed.guests.get(planned.action.vmid)
        if guest is not None:
            _check_disks(planned.action, guest)


def _check_disks(action: Action, guest: ObservedGuest) -> None:
    disks = config_of(guest).disks
    match action:
        case ResizeDisk(slot=slot, size_bytes=size):
            assert size > (disks[slot].size_bytes or 0)
        case ConfigureGuest(set=values, delete=gone):
            assert not any(_DISK.fullmatch(key) for key in gone)
            for key in set(values) & set(disks):
                assert values[key].partition(",")[0] == disks[key].volume
        case _:
            pass
