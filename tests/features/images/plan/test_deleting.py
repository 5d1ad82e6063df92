"""qlop deletes only its own files, and only if no guest may need them."""

import pytest

from pvesim.accidents import commands
from pvesim.cluster_spec import VolumeSpec
from qlop.model.guest.source_file import Content, DesiredImage
from tests import virtual_time
from tests.features.images.site import CLUSTER, ISO, Site, manifests
from tests.simulated import node_commands

VM = "/nodes/pve2/qemu/10000"
EJECT = ("PUT", f"{VM}/config", {"ide2": "none,media=cdrom"})
SNAPSHOT = ("POST", f"{VM}/snapshot", {"snapname": "installed"})


async def without_source(*steps, accident=""):
    """Return a site whose VM was installed from an ISO file that no manifest names any more."""
    site = Site(ISO)
    await site.run(30)
    for method, path, params in steps:
        await site.hand(method, path, **params)
    if accident:
        commands.do(site.cluster, accident, site.cluster.now)
    site.manifests = manifests("empty: true")
    await site.run(300)
    return site


def test_ejected_file_is_deleted():
    assert virtual_time.run(without_source(EJECT)).files == []


def test_file_in_a_drive_is_kept():
    assert len(virtual_time.run(without_source()).files) == 1


def test_file_is_kept_while_a_guest_cannot_be_read():
    site = virtual_time.run(without_source(EJECT, accident="node pve3 down"))

    assert len(site.files) == 1


def test_file_of_a_pending_change_is_kept():
    site = virtual_time.run(without_source(("PUT", f"{VM}/config", {"delete": "ide2"})))

    assert "ide2" in site.cluster.world.guests[10000].config
    assert len(site.files) == 1


def test_file_that_a_snapshot_may_use_is_kept_until_a_person_deletes_it():
    site = virtual_time.run(without_source(SNAPSHOT, EJECT))

    (kept,) = site.last.status.objects
    assert "a snapshot of VM 10000" in kept.verdict.note
    node_commands.run(site.cluster, kept.verdict.note.split("`")[1], "pve2")
    site.cluster.advance(site.cluster.now + 10)
    assert site.files == []


@pytest.mark.parametrize(("cluster", "left"), [("hospital", 0), ("clinic", 1)])
def test_file_of_another_cluster_on_a_shared_storage_is_kept(cluster, left):
    old = DesiredImage(content=Content.ISO, name="old.iso").volume(cluster, "nas")
    site = Site(ISO, volumes=[VolumeSpec(volid=old)])
    site.manifests = site.manifests.replace(
        CLUSTER, CLUSTER.replace("9}", "9, imageStorage: nas}")
    )

    virtual_time.run(site.run(300))

    assert site.is_ready
    assert [one.volid for one in site.files].count(old) == left
