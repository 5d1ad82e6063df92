"""A cloud image stays simulated, and the clones of its template are real guests."""

import contextlib

import pytest

from pvesim.real.guests import RealGuests
from pvesim.real.network import closed_network
from tests.pvesim.cloud_images import boot, clones, lab_with_image

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_clone_has_the_files_and_packages_of_its_template():
    lab = lab_with_image()
    world = lab.cluster.world

    with closed_network() as network, contextlib.closing(RealGuests(world, network)) as guests:
        boot(lab, "#cloud-config\npackages: [nginx]\nruncmd: [echo built > /srv/note]")
        assert guests.system(world.guests[200]) is None
        next(clones(lab))

        clone = guests.system(world.guests[201])
        assert clone is not None
        assert clone.machine.sh("cat /srv/note; systemctl is-active nginx") == "built\nactive\n"
