"""Each host of the inventory leads to the guest that it names. The real Ansible reads it."""

import json
import os
import re
import subprocess
from dataclasses import replace

import pytest

from pvesim.qemu import agent
from tests.inherited.examples.case import service
from tests.inherited.site import InheritedSite, adopted, part, watched
from tests.inherited.test_large_disks import NETWORK
from tests.inherited.test_tested_backups import with_runner

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

NOWHERE = "no-address.invalid"
WAYS = ("", "--fresh")
GIB = 2**30


def hosts(site: InheritedSite, flags: str = "") -> dict[str, str]:
    """Return the address of each host, as Ansible sees it."""
    shown = site.type(f"qlop guests --ansible {flags}", terminal=False)
    file = site.root / "inventory.yaml"
    file.write_text("".join(re.findall(r"^(?:all:| ).*\n", shown, re.MULTILINE)))
    listed = subprocess.check_output(
        ["ansible-inventory", "--list", "-i", file],
        env=os.environ | {"ANSIBLE_HOME": str(site.root / "ansible"), "LC_ALL": "C.UTF-8"},
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
    )
    found = json.loads(listed, object_hook=lambda value: value.get("__ansible_unsafe", value))
    return {name: host["ansible_host"] for name, host in found["_meta"]["hostvars"].items()}


def test_address_that_has_passed_to_a_neighbour_is_not_used(tmp_path):
    with watched(tmp_path, "erp-app", "lis", "wiki", "pbx") as site:
        site.do("guest 104 floating 10.10.20.70/24")
        site.stop_daemon()
        site.start_daemon()
        assert hosts(site)["erp-app"] == "10.10.20.70"
        site.wait(90)

        site.do("guest 106 floating 10.10.20.70/24")

        for flag in WAYS:
            assert hosts(site, flag) == {
                "erp-app": "10.10.20.104",
                "lis": "10.10.20.70",
                "wiki": "10.10.20.121",
                "pbx": NOWHERE,
            }
        assert "address of their own: pbx." in site.type("qlop guests --ansible")


def test_locked_guest_is_asked_and_a_silent_one_keeps_no_old_address(tmp_path):
    with watched(tmp_path, "erp-app", "lis") as site:
        site.guest("erp-app").config["lock"] = "snapshot"
        site.wait(90)

        site.do("guest 106 hang")

        assert hosts(site) == {"erp-app": "10.10.20.104", "lis": NOWHERE}


def test_host_has_its_name_in_pve_at_each_step_of_trust(tmp_path):
    spec = part("erp-app", "lis")
    names = ("app.example.org", "DB01")
    guests = [
        replace(guest, config={**guest.config, "name": name})
        for guest, name in zip(spec.guests, names, strict=True)
    ]
    wanted = {"app.example.org": "10.10.20.104", "DB01": "10.10.20.106"}

    for opened in (watched, adopted):
        (tmp_path / opened.__name__).mkdir()
        with opened(tmp_path / opened.__name__, spec=replace(spec, guests=tuple(guests))) as site:
            assert [hosts(site, flag) for flag in WAYS] == [wanted, wanted]


def test_guests_on_the_test_network_are_left_out(tmp_path):
    with adopted(tmp_path, spec=with_runner("erp-app"), privileges=["AGENT_COMMANDS"]) as site:
        site.add("cluster", NETWORK)
        site.type("qlop test-copy erp-app --for 1h")
        site.wait(60)
        assert [guest.is_running for guest in site.cluster.world.guests.values()] == [True] * 3

        for flag in WAYS:
            assert hosts(site, flag) == {"erp-app": "10.10.20.104"}


@pytest.mark.parametrize(
    ("vlan", "of_original"), [(99, "10.10.20.104"), (20, NOWHERE)], ids=["apart", "beside"]
)
def test_staging_copy_never_gets_the_address_of_its_original(tmp_path, vlan, of_original):
    with adopted(tmp_path, "erp-app") as site:
        backup = re.search(r"nas:backup/\S+", site.type("qlop backups erp-app"))[0]
        card = f"{{slot: net0, bridge: vmbr0, vlan: {vlan}}}"
        spec = f"type: vm, memory: 1GiB, source: {{backup: '{backup}'}}, networks: [{card}]"
        site.manifest("staging").write_text(service("staging", spec))
        site.push("Add a copy")
        site.wait(120)
        if not site.guest("staging").is_running:
            site.in_gui("staging", "POST", "/status/start")
            site.wait(60)

        assert hosts(site) == {"erp-app": of_original, "staging": NOWHERE}
        assert hosts(site, "--service erp-app") == {"erp-app": of_original}


def test_no_host_gets_the_address_of_another_guest_a_node_or_a_disconnected_card(tmp_path):
    with watched(tmp_path, "wiki", "print", "erp-app") as site:
        card = re.sub(r"ip=[^,]+", "ip=10.10.20.121/24", site.guest("print").config["net0"])
        site.in_gui("print", "PUT", "/config", net0=card)
        site.do(f"guest 104 floating {site.cluster.world.nodes['pve2'].ip}/24", wait_s=120)

        assert hosts(site) == {"wiki": NOWHERE, "print": NOWHERE, "erp-app": "10.10.20.104"}
        said = " ".join(site.type("qlop guests --ansible").split())
        assert "No host gets 10.10.20.121, because several guests have it: wiki (121)" in said

        site.in_gui("print", "PUT", "/config", net0=f"{card},link_down=1")

        assert hosts(site, "--fresh wiki") == {"wiki": "10.10.20.121"}


def mounted(path: str, used_gib: int, total_gib: int, kind: str = "ext4") -> dict:
    sizes = {"used-bytes": used_gib * GIB, "total-bytes": total_gib * GIB}
    return {"name": path, "mountpoint": path, "type": kind, **sizes}


VOLUMES = [mounted(f"/volumes/{number}", 1, 2) for number in range(16)]


@pytest.mark.parametrize(
    ("answer", "disk", "remark"),
    [
        ([mounted("/", 20, 100), mounted("/data", 400, 999), *VOLUMES], "436G", "More file sys"),
        ([mounted("/boot/efi", 1, 9, "vfat")], "1.0G+?", "Not measured: /"),
        ([mounted("/", 1, 1, "erofs"), mounted("/data", 2, 9)], "2.0G", None),
        ([mounted("C:\\", 3, 9, "NTFS")], "3.0G", None),
    ],
    ids=["many volumes", "root on ZFS", "read-only root", "Windows"],
)
def test_sum_of_disks_is_whole_or_has_its_mark(tmp_path, monkeypatch, answer, disk, remark):
    monkeypatch.setattr(agent.layouts, "with_layout", lambda *_: answer)
    with watched(tmp_path, "erp-app") as site:
        site.wait(90)

        for flag in WAYS:
            assert disk in site.type(f"qlop guests {flag}", terminal=False).split()
        remarks = re.findall(r"More file sys|Not measured: /", site.type("qlop explain erp-app"))
        assert remarks == ([remark] if remark else [])


def test_explanation_names_the_mount_points_of_a_container_that_are_not_measured(tmp_path):
    with watched(tmp_path, "helpdesk") as site:
        assert "Not measured: /srv" in site.type("qlop explain helpdesk")
