"""The CD gives cloud-init the name, the network and the scripts of a VM."""

import json
import subprocess

import pytest

from qlop.model.desired.state import DesiredNic
from qlop.rules.creation.cloud_init_cd import cd, install_script
from tests import builders as b

NIC = DesiredNic(slot="net0", mac="BC:24:11:00:00:0A", properties={})


def _files(user_data="", **options):
    return dict(cd(b.desired_guest(options=options, nics=(NIC,)), user_data, "#!/bin/sh").cd_files)


@pytest.mark.parametrize(
    ("ipconfig", "subnets"),
    [
        ({"ip": "dhcp", "ip6": "auto"}, [{"type": "dhcp4"}, {"type": "ipv6_slaac"}]),
        ({"ip6": "2001:db8::5/64"}, [{"type": "static6", "address": "2001:db8::5/64"}]),
        (
            {"ip": "192.0.2.5/24", "gw": "192.0.2.1"},
            [{"type": "static", "address": "192.0.2.5/24", "gateway": "192.0.2.1"}],
        ),
    ],
)
def test_network_has_the_addresses_and_name_servers(ipconfig, subnets):
    files = _files(ipconfig0=ipconfig, nameserver="192.0.2.2 192.0.2.3", searchdomain="a.test")

    assert json.loads(files["network-config"])["config"] == [
        {
            "type": "physical",
            "name": "eth0",
            "mac_address": "bc:24:11:00:00:0a",
            "subnets": subnets,
        },
        {"type": "nameserver", "address": ["192.0.2.2", "192.0.2.3"], "search": ["a.test"]},
    ]


def test_user_data_stays_as_it_is_and_makes_a_new_instance():
    text = "#!/bin/sh\necho 'ü' # $HOME\n"

    assert _files(text)["user-data"] == text
    assert _files(text)["meta-data"] == _files(text)["meta-data"] != _files()["meta-data"]


@pytest.mark.real
@pytest.mark.parametrize("packages", [[], ["a", "b'; reboot"]])
def test_install_script_is_valid_for_the_shell(packages):
    checked = subprocess.run(["sh", "-n"], input=install_script(packages).encode(), check=False)

    assert checked.returncode == 0
