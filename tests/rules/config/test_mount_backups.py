"""Only a mount point whose volume is new gets the flag for backups."""

from dataclasses import replace

import pytest

from qlop.rules.config import mount_backups
from tests import builders as b
from tests.rules.config.test_new_volumes import disk


@pytest.mark.parametrize(
    ("new", "flag"),
    [
        pytest.param(disk("mp0", mp="/srv"), "1", id="own-volume"),
        pytest.param(disk("mp0", mp="/srv", backup="0"), "0", id="manifest-says-no"),
        pytest.param(disk("mp0", "/mnt/photos", mp="/srv"), None, id="bind-mount"),
        pytest.param(disk("mp0", "nas:999/vm-999-disk-0.raw"), None, id="existing-volume"),
        pytest.param(disk("rootfs"), None, id="root"),
        pytest.param(disk("scsi1"), None, id="disk-of-a-vm"),
    ],
)
def test_flag_of_a_new_volume(new, flag):
    assert mount_backups.as_created(new).properties.get("backup") == flag


@pytest.mark.parametrize(("copied", "flag"), [({}, "1"), ({"backup": "0"}, None)])
def test_clone_keeps_the_choice_of_its_template(copied, flag):
    have = b.config(None, disks=[replace(b.disk("mp0"), properties=copied)])
    want = b.desired_guest(disks=(disk("mp0", mp="/srv"),))

    (mount,) = mount_backups.of_new_clone(want, have).disks

    assert mount.properties.get("backup") == flag
