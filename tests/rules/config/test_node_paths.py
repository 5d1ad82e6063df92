"""A path of the node in an ``lxc`` line ties a container to its node."""

import asyncio

import pytest

from qlop.model.guest import node_device
from tests.features.survive.plan.site import on_site
from tests.rules.creation.restoring import CT, content, restore, text

STICK = "/dev/ttyUSB0 dev/ttyUSB0 none bind,optional,create=file"
RADIO = """\
apiVersion: qlop/v1
kind: Service
metadata: {name: db}
spec:
  type: container
  source: {archive: "local:vztmpl/debian-12-standard_12.7-1_amd64.tar.zst"}
  rootfs: {storage: tank, size: 1GiB}
  memory: 1GiB
  placement: {preferred: [pve1]}
"""


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        (f"lxc.mount.entry = {STICK}", ["/dev/ttyUSB0"]),
        ("lxc.mount.entry = /tank/media\tmnt/media none bind 0 0", ["/tank/media"]),
        ("lxc.mount.entry = /sys/class/gpio sys/class/gpio none bind", ["/sys/class/gpio"]),
        ("lxc.mount.entry = /dev/net/tun dev/net/tun none bind,create=file", []),
        ("lxc.mount.entry = /dev/net/ dev/net none bind,create=dir", []),
        ("lxc.mount.entry = /dev/kmsg dev/kmsg none bind,create=file", []),
        ("lxc.mount.entry = tmpfs dev/shm tmpfs size=1G", []),
        ("lxc.mount.entry = ", []),
        ("lxc.init.cwd = /srv", []),
    ],
)
def test_only_paths_that_a_node_may_lack_are_ties(line, paths):
    assert node_device.mounted_paths({"lxc": f"lxc.cap.drop = \n{line}"}) == paths


def test_restore_prefers_the_former_node():
    assert "as root on pve2" in text(restore(content(f"{CT}lxc.mount.entry: {STICK}\n")))


async def with_stick(site):
    await site.green()
    guest = site.guest(10000)
    guest.config["lxc.mount.entry"] = STICK
    site.cluster.world.wrote(guest)
    await asyncio.sleep(700)


@pytest.mark.slow  # plays a story
@on_site(db=RADIO)
async def test_container_stays_in_a_drain_until_its_manifest_names_the_nodes(site):
    await with_stick(site)
    (lost,) = (one for failure in site.last.status.node_failures for one in failure.unplaced)
    assert lost.message == "/dev/ttyUSB0 exists only on pve1."
    assert "spec.placement.nodes" in lost.remedy
    await site.do(order="drain pve1 1m")
    await asyncio.sleep(60)
    (guest,) = site.last.status.drains[0].guests
    assert guest.message == "The guest uses devices of pve1: /dev/ttyUSB0."
    assert "spec.placement.nodes" in guest.remedy
    await site.edit("preferred: [pve1]", "nodes: [pve1, pve3]")
    await site.approve()
    await site.until(lambda: site.guest(10000).node == "pve3")


@pytest.mark.slow  # plays a story
@on_site(db=RADIO)
async def test_container_survives_only_on_the_nodes_that_its_manifest_names(site):
    await with_stick(site)
    await site.edit("memory: 1GiB", "memory: 1GiB\n  survive: {maxDataLoss: 5m}")
    assert "/dev/ttyUSB0 exists only on one node" in (await site.holds("no-device")).message
    await site.edit("preferred: [pve1]", "nodes: [pve1, pve3]")
    await site.protected()
    assert site.allowed() == "pve1,pve3"
