"""A guest with the order of a timed snapshot."""

from dataclasses import replace

from qlop.model.history.records import Failure, History
from qlop.model.reading import Known
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.backups.plan.test_timed_snapshots import GUEST, ORDER, TAKEN
from tests.features.healing.plan.site import CHECK, GOOD, Site, health

WITH_SNAPSHOT = replace(GUEST, snapshots=Known((TAKEN,)))
HEALTHY = replace(health(GOOD), is_confirmed=True)


def source(guest=WITH_SNAPSHOT, orders=(ORDER,), *, state=HEALTHY, windows=(), **observed):
    """Return the input of the planner. With the ``state`` None, the guest has no checks."""
    site = Site(rules={}, changed={"web": guest}, health={}, checks=())
    if state is not None:
        site.checks = (CHECK,)
        site.health["web"] = state
    desired = site.desired()
    guests = {**desired.guests, "web": replace(desired.guests["web"], windows=windows)}
    have = replace(site.observed(), **observed)
    return b.plan_input(replace(desired, guests=guests), have, History(), orders=orders)


def with_disk(guest, volume):
    config = replace(guest.config.value, disks={"scsi0": b.disk(volume=volume)})
    return replace(guest, config=Known(config))


def pausing(guest):
    """Return the guest with a qcow2 disk on a network storage."""
    return with_disk(guest, "nas:10000/vm-10000-disk-0.qcow2")


def outcome(inputs):
    """Return the state of the one order, and the verbs of the planned actions."""
    plan = planning.audited(inputs)
    (timed,) = plan.timed_snapshots
    return timed, planning.verbs(plan)


def after_failure(inputs, order, message, error="transient"):
    """Return the input after PVE has failed to take the snapshot of an order."""
    at_order = source(GUEST, [order])
    (planned,) = planning.audited(replace(at_order, now=order.at)).actions
    failure = Failure(count=1, at=order.at, error=error, message=message)
    return replace(inputs, history=replace(inputs.history, failures={planned.id: failure}))
