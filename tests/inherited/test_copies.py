"""No new guest comes up with an address that is set inside another one."""

import re

import pytest

from pvesim.guests import applications
from tests.inherited.examples.case import service
from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.

BACKUP = "nas:backup/vzdump-qemu-104-2026_11_30-00_30_00.vma.zst"
COPY = f"type: vm, memory: 2GiB, onBoot: true, source: {{backup: '{BACKUP}'}}"
VM = (
    "type: vm, memory: 1GiB, source: {clone: {template: debian-12-cloud}}, cloudInit: {},"
    " networks: [{slot: net0, bridge: vmbr0, vlan: 20, address: 10.10.20.%s/24}]"
)


def write(site: InheritedSite, name: str, spec: str) -> None:
    site.manifest(name).write_text(service(name, spec))


def plan(site: InheritedSite, options: str = "") -> str:
    """Return the plan of the clone on one line."""
    return " ".join(site.type(f"qlop plan . {options}").split())


def addresses(site: InheritedSite, name: str) -> list[str]:
    return [address for _, address, _ in applications.addresses(site.guest(name))]


def test_copy_starts_beside_its_original_only_after_an_approval(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        write(site, "staging", COPY)
        shown = plan(site, "--strict")
        assert "keep the address that is set inside erp-app" in shown

        site.push("Add a copy")
        site.sleep_through(300)
        assert not site.guest("staging").is_running
        assert site.guest("staging").config["onboot"] == "0"

        assert "in spite of this warning?" in site.type("qlop approve staging", "n", fails=True)
        site.type(re.findall(r"qlop approve [0-9a-f]{8}", site.type("qlop explain staging"))[0])
        site.sleep_through(60)
        assert addresses(site, "staging") == addresses(site, "erp-app") == ["10.10.20.104"]

        site.sleep_through(300)
        assert site.told("run with the same IP address")
        site.forget_messages()
        site.guest("staging").run.addresses = {"eth0": "10.10.20.204/24"}
        site.sleep_through(420)
        assert site.titles("Resolved")

        site.do(f"guest {site.guest('staging').vmid} crash", wait_s=90)
        assert site.guest("staging").is_running


def test_copy_of_a_container_asks_in_the_network_of_its_original(tmp_path):
    with adopted(tmp_path, "wiki") as site:
        shown = " ".join(site.type("qlop new staging --copy-of wiki --yes").split())
        site.push("Add a copy")
        site.sleep_through(300)
        assert not site.guest("staging").is_running
        assert "qlop asks before it starts the copy" in shown
        assert site.told("passwords and the scheduled jobs of wiki")

        site.type(re.findall(r"qlop approve [0-9a-f]{8}", site.type("qlop explain staging"))[0])
        site.sleep_through(60)
        assert site.guest("staging").is_running


def test_new_vm_waits_until_a_commit_gives_it_a_free_address(tmp_path):
    with adopted(tmp_path, "erp-app", "debian-12-cloud") as site:
        site.stop_daemon()
        write(site, "web", VM % 104)
        assert "10.10.20.104 is also the address of erp-app" in plan(site)

        site.push("Add a VM")
        site.start_daemon()
        site.sleep_through(200)
        assert [task for task in site.tasks("web") if "qmstart" in task.upid] == []

        write(site, "web", VM % 204)
        assert "address-in-use" not in plan(site, "--strict")
        site.push("Give it a free address")
        site.sleep_through(120)
        assert site.guest("web").is_running
        assert addresses(site, "web") == ["10.10.20.204"]
