"""A backup does not hide an outage that began before it."""

import pytest

from pvesim.cluster_spec import Timing
from qlop.model.status.down import subjects_down
from qlop.ports import Method, PveCall
from tests import virtual_time
from tests.monitoring.small_site import DB, WEB, small_site

pytestmark = pytest.mark.slow  # runs a simulated site


@pytest.mark.parametrize(
    ("name", "vmid", "slot", "node"), [("web", WEB, "rootfs", "pve2"), ("db", DB, "scsi0", "pve1")]
)
def test_crashed_guest_stays_down_during_its_backup(name, vmid, slot, node):
    async def course():
        async with small_site(Timing()) as site:
            await site.after(1, "fault 5xx route=*status/start times=all", f"guest {vmid} crash")
            volume = site.cluster.world.guests[vmid].config[slot].split(",")[0]
            await site.after(5, f"volume {volume}@{node} write {7 if vmid == DB else 3}G")
            params, at = {"vmid": str(vmid), "storage": "nas"}, {"node": node}
            route = "/nodes/{node}/vzdump"
            await site.api.call(PveCall(method=Method.POST, route=route, at=at, params=params))
            await site.after(2)
        return [one.status for one in site.results]

    found = virtual_time.run(course())

    during = [one for one in found if any(g.has_backup_task for g in one.subjects)]
    assert {name in subjects_down(one) for one in during} == {True}
