"""With the real cloud-init, a VM switches itself off only after its user data has succeeded."""

import subprocess

import pytest

from qlop.features.images.run.transfers import cd_bytes
from qlop.model.desired.state import DesiredNic
from qlop.model.features.templates import TEST_KEY, TEST_USER
from qlop.rules.creation import cloud_init_cd
from tests import builders
from tests.cloud_image import vm as vms
from tests.cloud_image.test_template import ADDRESS, MAC, UNTIL_FINISHED, _drive_of_pve

pytestmark = [pytest.mark.real, pytest.mark.timeout(3600)]

USER_DATA = """#cloud-config
packages: [qemu-guest-agent]
users: [{name: app}]
write_files: [{path: /srv/log, content: "written\\n", append: true}]
runcmd:
  - systemctl start qemu-guest-agent
  - id -un %s >> /srv/log; hostname >> /srv/log
"""


@pytest.fixture
def machine(tmp_path):
    image = vms.built_image()
    with vms.mirror(image / "packages") as port:
        yield vms.linked_disk(image / "disk.qcow2", tmp_path / "vm.qcow2", gib=2), port


def _cd(more=""):
    vm = builders.desired_guest(
        options={
            "name": "web-1",
            "ciuser": TEST_USER,
            "sshkeys": TEST_KEY,
            "ipconfig0": {"ip": ADDRESS, "gw": vms.GATEWAY},
            "nameserver": vms.GATEWAY,
        },
        nics=(DesiredNic(slot="net0", mac=MAC, properties={}),),
    )
    return cd_bytes(cloud_init_cd.user_data_cd(vm, USER_DATA % TEST_USER + more).cd_files)


def test_user_data_runs_once_and_survives_the_drive_of_pve(machine):
    disk, port = machine
    for _ in range(2):
        with vms.running(disk, _cd(), MAC, port) as vm:
            assert vm.process.wait(vms.BOOT_S) == 0

    with vms.running(disk, _drive_of_pve(MAC.lower(), "192.0.2.10"), MAC) as vm:
        vm.sh(UNTIL_FINISHED)
        assert vm.sh("cat /srv/log; id -un app") == (0, f"written\n{TEST_USER}\nweb-1\napp\n")


def test_interrupted_user_data_is_no_success_until_it_is_repeated(machine):
    disk, port = machine
    cd = _cd("  - test -e /srv/waits || { touch /srv/waits; sync; touch /run/cut; sleep 9999; }\n")
    with vms.running(disk, cd, MAC, port) as vm:
        vm.sh("until test -e /run/cut; do sleep 1; done")

    with vms.running(disk, cd, MAC, port) as vm:
        assert '"errors": []' in vm.sh(f"{UNTIL_FINISHED}; cat /run/cloud-init/result.json")[1]
        with pytest.raises(subprocess.TimeoutExpired):
            vm.process.wait(20)
        vm.sh("systemd-run --on-active=2 cloud-init clean --reboot")
        assert vm.process.wait(vms.BOOT_S) == 0
