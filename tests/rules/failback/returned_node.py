"""Build clusters whose node pve3 has failed, and whose guest web has moved to pve2."""

from dataclasses import replace
from datetime import timedelta

from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.observed.replication import ReplicationJob
from qlop.model.orders.orders import Relocate, ReturnHome
from qlop.model.reading import Known
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b

FAILED_AT = b.NOW - timedelta(hours=5)
HEAD = {"at": FAILED_AT, "by": "siti", "reason": "", "until": None}
VOLUME = "local-lvm:vm-10000-disk-0"
LOCAL_DISK = b.disk(volume=VOLUME)
WEB = {"vmid": b.WEB_VMID, "name": "web", "hardware_id": b.mark().hardware_id, "node": b.PVE3}
RELOCATE = Relocate(
    id="relocate",
    target=b.PVE2,
    means=Means.REPLICA,
    volumes=(VOLUME,),
    jobs=("10000-0",),
    had_ha_failback=False,
    **WEB,
    **HEAD,
)
HOME = ReturnHome(id="home", since=FAILED_AT, **WEB, **HEAD)
JOB = ReplicationJob(
    id="10000-0", vmid=b.WEB_VMID, source=b.PVE2, target=b.PVE3, schedule="*/15", is_enabled=False
)
BOOTED = replace(b.node(b.PVE3), uptime_s=600)
DEAD = b.node(b.PVE3, online=False)


def moved(*, disk=LOCAL_DISK, unused=None, node=b.PVE2, power=Power.RUNNING, ha_state=""):
    config = b.config(b.mark(), disks=[disk], unused=unused)
    return b.guest(node=node, power=power, ha_state=ha_state, config=config)


def cluster(
    *guests, orders=(RELOCATE,), jobs=(JOB,), pve3=BOOTED, want=None, history=None, **facts
):
    """Return the builder of a plan. The local storages are ZFS pools."""
    stores = [
        store if store.shared else replace(store, plugin="zfspool") for store in b.storages()
    ]
    observed = replace(
        b.observed(*guests, nodes=[b.node(b.PVE1), b.node(b.PVE2), pve3], stores=stores),
        replication=Known({b.WEB_VMID: jobs}),
        guest_tasks={b.WEB_VMID: Known(())},
        **facts,
    )
    desired = b.desired(want or b.desired_guest())
    return PlanBuilder(b.plan_input(desired, observed, history, orders=orders))
