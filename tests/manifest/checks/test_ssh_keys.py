"""qlop and pvesim accept the SSH keys that ssh-keygen accepts, which PVE asks."""

import json
import subprocess
from urllib.parse import quote

import pytest

from pvesim.lab import Lab
from tests.manifest import trees

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDw9Pj9AQUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVpb"
LINES = [
    (f"{KEY} ssh-rsa AAAA", True),
    (f'from="198.51.100.*" {KEY} ani', True),
    (f'restrict,command="echo \\"a b\\"",no-pty {KEY}', True),
    (f'command="a {KEY}', False),
    (KEY[:-8], False),
    (KEY[:-1], False),
    (f"restrict {KEY[:40]} {KEY[40:]}", False),
    (KEY.replace("ed25519", "rsa"), False),
]


def loaded(line, spec=trees.VM, part="cloudInit"):
    return trees.loaded(trees.service(f"{spec}{part}: {{sshKeys: [{json.dumps(line)}]}}\n"))


@pytest.mark.real
@pytest.mark.parametrize(("line", "is_valid"), LINES)
def test_key_is_valid_if_ssh_keygen_reads_it(line, is_valid):
    real = subprocess.run(["ssh-keygen", "-lf", "-"], input=line.encode(), check=False)
    answer = Lab().call("POST", "/nodes/pve1/qemu", vmid=100, sshkeys=quote(line, safe=""))
    desired = loaded(line).desired

    assert (real.returncode == 0, answer.status == 200) == (is_valid, is_valid)
    assert (desired and desired.guests["web"].options["sshkeys"]) == (line if is_valid else None)


def test_cut_key_of_a_container_is_a_warning_because_the_container_may_exist():
    finding = trees.only(loaded(KEY[:-8], trees.CONTAINER, "container"))

    assert "incomplete" in finding.text
    assert not trees.is_error(finding)


@pytest.mark.parametrize("line", [f"{KEY} laptop: ani", f'command="true # a" {KEY}'])
def test_key_that_breaks_the_yaml_of_pve_gets_a_warning(line):
    finding = trees.only(loaded(line))

    assert "cloud-init" in finding.text
    assert not trees.is_error(finding)
