"""qlop says which cloud-init values are not in effect."""

import pytest

from qlop.model.guest.guest import Power
from tests import builders as b
from tests.planner import planning

HAVE = b.config(b.mark(), disks=(b.disk("ide2", volume="nas:vm-10000-cloudinit", media="cdrom"),))


@pytest.mark.parametrize(
    ("key", "power", "says"),
    [
        ("searchdomain", Power.RUNNING, True),
        ("ciuser", Power.RUNNING, True),
        ("ciuser", Power.STOPPED, False),
        ("description", Power.RUNNING, False),
    ],
)
def test_plan_says_that_cloud_init_needs_a_boot(key, power, says):
    want = b.desired_guest(options={key: "lab"}, power=power)
    write, *_ = planning.plan_one(want, b.guest(config=HAVE, power=power)).actions
    assert any("next boot" in hint for hint in write.hints) is says
