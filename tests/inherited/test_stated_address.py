"""A manifest states the address of a VM without cloud-init, and nothing changes in the VM."""

import pytest
import yaml

from tests.inherited.site import InheritedSite, adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def state_address(site: InheritedSite, name: str, address: str) -> None:
    """Add the address to the first NIC of an imported manifest."""
    site.type("git pull -q")
    manifest = yaml.safe_load(site.manifest(name).read_text())
    networks = manifest["spec"]["networks"]
    networks[0]["address"] = f"{address}/24"
    site.add(name, yaml.safe_dump({"networks": networks}))


def test_stated_address_changes_nothing_and_serves_the_checks(tmp_path):
    with adopted(tmp_path, "pbx") as site:
        before = dict(site.guest("pbx").config)
        state_address(site, "pbx", "10.10.40.111")
        site.add("pbx", "health: [{http: {port: 80}}]")
        site.sleep_through(600)

        assert (site.guest("pbx").config, site.guest("pbx").pending) == (before, {})
        assert site.messages == []

        site.do("guest 111 crash-app", wait_s=180)
        assert site.told("10.10.40.111:80")


def test_stated_address_is_a_source_in_allow_from(tmp_path):
    with adopted(tmp_path, "erp-app", "lis", privileges=["FIREWALL"]) as site:
        state_address(site, "erp-app", "10.10.20.104")
        site.add("cluster", "networks: [{name: qlop, addresses: [10.10.10.10]}]")
        site.add("lis", "allowFrom: [{source: erp-app, ports: [5432]}]\naccess: {mode: report}")
        site.sleep_through(120)

        assert "10.10.20.104" in repr(site.cluster.world.firewall), site.type("qlop status")


def test_guest_with_the_stated_address_of_a_running_vm_is_not_started(tmp_path):
    with adopted(tmp_path, "erp-app", "intranet") as site:
        state_address(site, "erp-app", "10.10.20.104")
        site.add("intranet", "cloudInit: null\nnetworks: null")
        site.do("guest 114 set ipconfig0=ip=10.10.20.104/24")
        site.do("guest 114 crash", wait_s=300)

        assert not site.guest("intranet").is_running
        assert site.told("10.10.20.104 is also the address of erp-app")


def test_stated_address_outlasts_a_kept_change_of_its_nic(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        state_address(site, "erp-app", "10.10.20.104")
        nic = site.guest("erp-app").config["net0"]
        site.in_gui("erp-app", "PUT", "/config", net0=f"{nic},rate=50")
        site.sleep_through(400)

        spec = yaml.safe_load(site.in_git("erp-app.yaml"))["spec"]
        assert (spec["networks"][0]["rate"], spec["networks"][0]["address"]) == (
            50,
            "10.10.20.104/24",
        )
        assert "cloudInit" not in spec


def test_kept_cloud_init_setting_does_not_make_qlop_write_the_stated_address(tmp_path):
    with adopted(tmp_path, "erp-app", keeps=True) as site:
        state_address(site, "erp-app", "10.10.20.104")
        site.add("erp-app", "changes: {impact: {reboot: do, disconnect: do}}")
        site.in_gui("erp-app", "PUT", "/config", ciuser="admin")
        site.sleep_through(600)

        assert "ipconfig0" not in site.guest("erp-app").config
        assert "cloudInit" not in site.in_git("erp-app.yaml")


def test_later_cloud_init_asks_before_it_writes_the_address(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        state_address(site, "erp-app", "10.10.20.104")
        site.add("erp-app", "cloudInit: {}")
        site.sleep_through(300)

        assert "ipconfig0" not in site.guest("erp-app").config
        assert site.told("qlop approve")


def test_address_in_the_cloud_init_drive_stays_if_the_manifest_has_no_cloud_init(tmp_path):
    with adopted(tmp_path, "intranet") as site:
        site.add("intranet", "cloudInit: null")
        state_address(site, "intranet", "10.10.20.214")
        site.sleep_through(120)

        assert "10.10.20.114" in site.guest("intranet").config["ipconfig0"]
        assert site.tasks("intranet") == []
        assert "cloud-init gives the VM 10.10.20.114" in " ".join(
            site.type("qlop explain intranet").split()
        )


HEALING = "heal: {restart: true, reset: true, mode: act}"


@pytest.mark.parametrize("name", ["erp-app", "pbx"])
def test_working_vm_with_a_new_address_is_not_rebooted(tmp_path, name):
    with adopted(tmp_path, name, "lis") as site:
        guest = site.guest(name)
        old = guest.run.addresses["eth0"].partition("/")[0]
        site.add("lis", "health: [{tcp: {port: 22}}]")
        state_address(site, name, old)
        site.add(name, f"health: [{{http: {{port: 80}}, {HEALING}}}, {{tcp: {{port: 22}}}}]")
        site.wait(200)

        guest.run.addresses = {"eth0": "10.10.20.204/24"}
        site.sleep_through(900)

        assert site.tasks(name) == []
        assert site.told("but the VM has 10.10.20.204" if name == "erp-app" else "Not healthy")


def test_hung_application_in_a_vm_without_an_agent_is_healed(tmp_path):
    with adopted(tmp_path, "pbx", "cctv") as site:
        state_address(site, "cctv", "10.10.40.112")
        site.add("cctv", "health: [{http: {port: 80}}]")
        state_address(site, "pbx", "10.10.40.111")
        site.add("pbx", f"health: [{{http: {{port: 80}}, {HEALING}}}]")
        site.wait(120)

        site.do("guest 111 hang-app", wait_s=300)

        assert [task.type for task in site.tasks("pbx")] == ["qmreboot"]


@pytest.mark.parametrize(
    ("name", "address"),
    [
        pytest.param("erp-app", "10.10.20.104", id="as-reported"),
        pytest.param("pbx", "10.10.40.111", id="without-an-agent"),
    ],
)
def test_real_address_takes_effect_now(tmp_path, name, address):
    with adopted(tmp_path, name) as site:
        state_address(site, name, address)

        shown = site.type("qlop report HEAD --wait 5m")

        assert "Complete at" in shown
        assert "networks" not in shown


def test_address_that_the_guest_contradicts_gets_a_warning(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        state_address(site, "erp-app", "10.10.20.204")

        shown = " ".join(site.type("qlop report HEAD --wait 5m").split())

        assert "The VM reports 10.10.20.104" in shown
