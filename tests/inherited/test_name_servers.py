"""qlop omits the question for a reboot only if it is useless, and scripts can still approve it."""

from dataclasses import replace
from datetime import timedelta

import pytest

from tests.inherited.site import adopted, part
from tests.inherited.test_disk_moves import move_to
from tests.inherited.test_outcomes import outcomes
from tests.inherited.test_values_inside import reboots, said, setup_of

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

SERVER = "10.10.20.53"
DNS = f"dns: {{servers: [{SERVER}]}}"
FIXED = "name=eth0,bridge=vmbr0,tag=20,ip=10.10.20.121/24,gw=10.10.20.1"


def unifi_with(**config):
    """Return the site with only unifi, which is a Debian container with DHCP."""
    spec = part("unifi")
    guests = [replace(one, config={**one.config, **config}) for one in spec.guests]
    return replace(spec, guests=guests)


@pytest.mark.parametrize(
    ("config", "inside"),
    [
        ({"ostype": "ubuntu"}, (SERVER,)),
        ({"net0": f"{FIXED},ip6=dhcp"}, (SERVER,)),
        ({"net0": FIXED, "net1": "name=eth1,bridge=vmbr0,ip=dhcp"}, ()),
    ],
    ids=["networkd", "ipv6", "fixed card"],
)
def test_container_that_may_keep_the_file_of_pve_asks_for_its_reboot(tmp_path, config, inside):
    with adopted(tmp_path, spec=unifi_with(**config)) as site:
        site.add("unifi", DNS)
        site.wait(45)
        assert outcomes(site, "report HEAD") == {("unifi", "dns.servers"): "waits-for-person"}
        assert "on the DHCP server too" in said(site, "qlop report HEAD")

        site.type("qlop restart --waiting", "y")

        assert site.guest("unifi").config["nameserver"] == SERVER
        assert setup_of(site, "unifi").name_servers == inside
        assert "on the DHCP server too" in said(site, "qlop report HEAD --wait 2m")


@pytest.mark.parametrize(
    ("ostype", "command", "terminal"),
    [
        ("debian", "unifi --yes", False),
        ("debian", "unifi", True),
        ("unmanaged", "unifi --yes", False),
    ],
)
def test_useless_reboot_asks_nobody_and_can_be_approved(tmp_path, ostype, command, terminal):
    with adopted(tmp_path, spec=unifi_with(ostype=ostype)) as site:
        site.add("unifi", DNS)
        site.wait(45)
        report = said(site, "qlop report HEAD --wait 1m")
        assert "qlop approve" not in said(site, "qlop status")
        assert not site.told("approv")
        assert "no effect" in said(site, "qlop explain unifi")
        assert "nameserver" not in site.guest("unifi").config
        assert "Complete in PVE" not in report
        assert ("qlop approve unifi" in report) is (ostype == "debian")
        everything = site.type("qlop approve --all --yes", fails=True, terminal=terminal)
        assert "nothing waits" in everything

        site.type(f"qlop approve {command}", terminal=terminal)
        assert site.exit_code == 0
        site.wait(120)

        assert (site.guest("unifi").config["nameserver"], reboots(site, "unifi")) == (SERVER, 1)
        assert "Complete in PVE" in said(site, "qlop report HEAD")


def test_script_approves_a_useless_reboot_right_after_its_push_and_for_later(tmp_path):
    with adopted(tmp_path, "unifi") as site:
        site.has_webhook = False
        site.add("unifi", DNS)

        later = f"{site.now() + timedelta(minutes=10):%FT%TZ}"
        site.type(f"qlop approve unifi --from {later} --yes", terminal=False)
        site.wait(300)
        assert reboots(site, "unifi") == 0
        site.wait(420)

        assert (site.guest("unifi").config["nameserver"], reboots(site, "unifi")) == (SERVER, 1)


@pytest.mark.parametrize("terminal", [True, False])
def test_approval_of_another_change_brings_no_useless_reboot(tmp_path, terminal):
    with adopted(tmp_path, "unifi") as site:
        site.add("unifi", f"{{{DNS}, memory: 3GiB, changes: {{fields: {{memory: ask}}}}}}")
        site.wait(45)

        site.type("qlop approve unifi", terminal=terminal)
        site.wait(120)

        assert (site.guest("unifi").config["memory"], reboots(site, "unifi")) == ("3072", 0)


def test_offered_reboot_does_not_displace_the_move_that_a_script_approves(tmp_path):
    with adopted(tmp_path, "unifi") as site:
        site.add("unifi", DNS)
        move_to(site, "unifi", "tank")
        site.sleep_through(60)

        site.type("qlop approve unifi --yes", terminal=False)
        site.sleep_through(600)

        assert site.guest("unifi").config["rootfs"].startswith("tank:")
        assert site.guest("unifi").is_running
