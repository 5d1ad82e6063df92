"""The oracle of protection: at the end, a site has backups and copies of what the guests have now."""

import asyncio

from pvesim.core.state import Guest
from pvesim.guests import drives
from pvesim.storage import volumes
from qlop.model.verdict import held_in
from tests.laws.edits import cluster, manifests
from tests.laws.edits.oracles import LawError
from tests.laws.edits.site import Site

_WITHIN_S = 3600 + 120
"""The backups are hourly."""


def _replicated(guest: Guest, storage: str) -> list[str]:
    """Return the volumes of a guest that its manifest expects on another node."""
    disks = (
        drives.parse(text)
        for key, text in guest.config.items()
        if (drives.is_drive(key) or drives.is_mount(key)) and not drives.is_cdrom(text)
    )
    files = (one.get("file", "") for one in disks if one.get("replicate") != "0")
    return [one for one in files if one.startswith(f"{storage}:") and f"-{guest.vmid}-" in one]


async def check(site: Site) -> None:
    """Wait for the jobs. Only a hold of the replication excuses a missing copy."""
    world = site.scene.world
    began = world.now
    await asyncio.sleep(_WITHIN_S)
    await site.settle()
    verdicts = {one.name: one.verdict for one in site.daemon.last.status.objects}
    for status in site.subjects:
        guest = world.guests[status.vmid]
        if held := held_in(verdicts.get(f"survive/{status.name}", status.verdict)):
            site.log.append(f"  [{held.reason.value}] {held.message} {held.remedy}")
            site.reached[f"replication held {held.reason.value}"] += 1
        own = [one for one in world.volumes.values() if one.vmid == guest.vmid]
        if not any(one.content == "backup" and one.ctime >= began for one in own):
            raise LawError("protection", f"guest {guest.vmid} gets no backups")
        site.reached["backed up"] += 1
        for node in {*manifests.entries(site.spec, "replication.nodes")} - {guest.node}:
            for volid in _replicated(guest, cluster.disks_of(site.name)):
                copy = volumes.find(world, volid, node)
                if copy is not None and any(at >= began for _, at in copy.syncs):
                    site.reached["replicated"] += 1
                elif held is None:
                    raise LawError("protection", f"{volid} has no new copy on {node}")
