"""Steps that the tests of restored guests share."""

import re

from pvesim.core.state import Guest
from tests.inherited.site import InheritedSite
from tests.simulated import pasted_block


def running(site: InheritedSite, name: str) -> list[Guest]:
    """Return the running guests with a name. A replaced guest keeps its name."""
    guests = [guest for guest in site.cluster.world.guests.values() if guest.is_running]
    return [guest for guest in guests if name in map(guest.config.get, ("name", "hostname"))]


def backups_of(site: InheritedSite, vmid: int) -> list:
    """Return the backups that the NAS has under a VMID, the oldest first."""
    volumes = site.cluster.world.volumes.values()
    return [volume for volume in volumes if volume.vmid == vmid and "nas:backup/" in volume.volid]


def run_printed(site: InheritedSite, text: str) -> None:
    """Paste the only command for root in a text into a shell."""
    (line,) = set(re.findall(r"as root on a node: `([^`]+)`", " ".join(text.split())))
    pasted = pasted_block.paste(site.cluster, line)
    assert pasted.status == 0, pasted.output


def lose_node(site: InheritedSite, node: str, helper: str = "pve1") -> None:
    """Pull the plug of a node, order its restore, and paste the block on another node."""
    site.do(f"node {node} down", wait_s=150)
    plan = site.type(f"qlop restore --node {node} --node-is-off --no-wait")
    assert pasted_block.paste(site.cluster, pasted_block.block_in(plan), helper).status == 0
