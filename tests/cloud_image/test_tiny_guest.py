"""The tiny VM of scripts/accept boots, and keeps a value on its disk but not in its memory."""

import json
import subprocess

import pytest

from accept.tiny import build
from tests.cloud_image import vm as vms
from tests.cloud_image.test_template import MAC

pytestmark = [pytest.mark.real, pytest.mark.timeout(900)]


def test_value_on_the_disk_outlasts_a_reboot(tmp_path):
    disk, seen = tmp_path / "disk.qcow2", []
    raw = build.built(tmp_path) / build.DISK
    subprocess.run(["qemu-img", "convert", "-Oqcow2", raw, disk], check=True)

    for query in ("write=c0ffee", ""):
        with vms.running(disk, bytes(2048), MAC) as vm:
            assert vm.sh(f"tiny used {vms.GATEWAY} 192.0.2.99") == (0, f"{vms.GATEWAY}\n")
            assert vm.sh("tiny get http://127.0.0.1/") == (0, "silent\n")
            _, text = vm.sh(f"httpd -h /www; tiny get 'http://127.0.0.1/cgi-bin/state?{query}'")
            seen.append([json.loads(text)[key] for key in ("system", "memory")])
            vm.shut_down()

    assert seen == [["c0ffee", "c0ffee"], ["c0ffee", ""]]
