"""``qlop discover`` probes only what a person has seen, and its checks notice a hung application."""

import json
import subprocess

import pytest
import yaml

from pvesim import cluster_spec
from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.model.cluster.privileges import READ_ONLY
from tests.guides import blocks
from tests.inherited.site import InheritedSite, adopted, set_up, watched
from tests.inherited.test_life_of_guests import clone, press

pytestmark = [pytest.mark.real, pytest.mark.slow]

HARMED = {104, 631, 2575, 9100, 11112}


def apps(*names: str) -> cluster_spec.ClusterSpec:
    return cluster_spec.only(cluster_spec.site("inherited-apps"), *names)


def connections(site: InheritedSite) -> dict[tuple[int, int], int]:
    truth = site.cluster.world.truth
    assert not truth.other_connections
    return dict(truth.connections)


def probed(site: InheritedSite) -> set[int]:
    return {vmid for vmid, _ in connections(site)}


def checks_file(site: InheritedSite):
    return site.root / "state/checks.yaml"


def entries(site: InheritedSite) -> dict[int, dict]:
    return {one["vmid"]: one for one in yaml.safe_load(checks_file(site).read_text())["guests"]}


def test_watcher_asks_twice_and_then_tells_a_hung_application(tmp_path):
    names = ("erp-db", "lis", "pacs", "billing", "intranet", "print", "test")
    with watched(tmp_path, spec=apps(*names)) as site:
        shown = site.type("qlop discover", "no", fails=True)
        site.type("qlop discover --json", fails=True)
        assert "10.10.20.103" in shown
        assert "qlop discover 108 --address ADDRESS" in shown
        assert connections(site) == {}

        site.type("qlop discover --yes --dry-run --leave-out print")
        assert probed(site) == {103, 106, 107, 114}
        assert not checks_file(site).exists()

        shown = site.type("qlop discover --yes --leave-out pacs")
        windows = site.type("qlop discover billing --address 10.10.20.108", "yes")
        site.wait(120)
        assert "no application is checked: lis (106), print (122)" in shown
        assert "no application is checked: billing (108)" in windows
        assert connections(site)[106, 3306] == 2
        assert connections(site)[107, 22] == 1
        assert not HARMED & {port for _, port in connections(site)}
        assert entries(site)[107]["discover"] is False
        assert entries(site)[108]["address"] == "10.10.20.108"
        assert site.titles("DOWN") == []

        before = checks_file(site).read_text()
        assert json.loads(site.type("qlop discover --yes --json"))["proposals"] == []
        assert checks_file(site).read_text() == before

        site.do("guest 103 hang-app", wait_s=180)
        assert site.told("postgres :5432")
        shown = " ".join(site.type("qlop discover erp-db --yes").split())
        assert "Its check postgres :5432 fails now" in shown
        line = before.splitlines().index("  - vmid: 103") + 1
        assert "If this service is gone, remove the check:" in shown
        assert f"/state/checks.yaml:{line} " in shown


def test_unsafe_addresses_are_not_probed(tmp_path):
    with watched(tmp_path, spec=apps("erp-app", "billing", "intranet", "wiki", "files")) as site:
        node = site.cluster.world.nodes["pve1"].ip
        for address in ("127.0.0.1", "169.254.0.9", node, "10.10.20.104", "10.10.20.121"):
            site.type(f"qlop discover billing --yes --address {address}")
        site.type("qlop discover erp-app --yes --address 10.10.20.77")
        site.type("qlop discover intranet --yes --address 172.17.0.1")
        site.type("qlop discover wiki --yes --address 10.10.20.77", fails=True)
        site.type("qlop discover billing --yes --address 10.10.20.0/24-99", fails=True)
        card = site.guest("files").config["net0"]
        site.in_gui("files", "PUT", "/config", net0=f"{card},link_down=1")
        site.wait(120)
        site.type("qlop discover files --yes")

        assert connections(site) == {}


def test_file_keeps_comments_and_is_not_touched_with_errors(tmp_path):
    own = """\
# Ani's checks
guests:
# Budi has deleted this VM.
- {vmid: 104, name: crm, id: 'uuid:1', health: [{tcp: {port: 81}}]}
- vmid: 121   # the wiki
  health:
  - http: {port: 80, contains: apache2}  # its title
"""
    with set_up(tmp_path, apps("erp-app", "wiki"), reads_only=True) as site:  # without a daemon
        checks_file(site).parent.mkdir(exist_ok=True)
        checks_file(site).write_text(own.replace("port: 80", "prot: 80"))
        assert "checks.yaml:7" in site.type("qlop discover --yes", fails=True)
        assert connections(site) == {}

        checks_file(site).write_text(own)
        site.type("qlop discover 104 wiki --yes", terminal=False)

        text = checks_file(site).read_text()
        assert all(one in text for one in ("# Ani's checks", "# the wiki", "# its title"))
        assert (
            "  - {http: {port: 8080, status: 200-299}, interval: 30s, startPeriod: 5m}\n" in text
        )
        assert "crm" not in text
        assert entries(site)[104]["name"] == "erp-app"
        assert probed(site) == {104, 121}
        assert not {(121, 22), (121, 80)} & {*connections(site)}

        site.type("qlop discover --yes --host wiki.example.org", fails=True)
        site.type("qlop discover wiki --yes --host https://wiki.example.org", fails=True)
        for _ in range(2):
            site.type("qlop discover wiki --yes --host wiki.example.org")
        hosts = [one["http"].get("host") for one in entries(site)[121]["health"]]
        assert hosts == [None, "wiki.example.org"]


def test_checks_from_before_the_import_and_before_the_adoption_go_on_after_it(tmp_path):
    page = blocks.of_page("health.md#where-the-checks-go")
    (example,) = (block.text for block in page if block.language == "yaml")
    with set_up(tmp_path, apps("billing", "pacs", "erp-db")) as site:
        checks_file(site).parent.mkdir(exist_ok=True)
        checks_file(site).write_text(example)
        site.type("qlop import --all --cluster hospital --out .")
        site.start_daemon()
        site.type("qlop discover --yes")
        site.type("qlop adopt --all")
        site.wait(60)

        billing = site.manifest("billing").read_text()
        assert "address: 10.10.20.108/24" in billing
        assert "- {protocol: rdp, interval: 30s, startPeriod: 5m, reportOnly: true}" in billing
        site.do("guest 103 hang-app")
        site.do("guest 108 crash-app", wait_s=480)
        assert site.told("postgres :5432")
        assert site.told("rdp :3389")
        assert 107 not in probed(site)


def test_managed_guests_get_one_commit_and_keep_inherited_checks(tmp_path):
    with adopted(tmp_path, spec=apps("erp-app", "billing", "wiki"), keeps=True) as site:
        assert connections(site) == {}
        site.add("cluster", "defaults: {health: [{running: true}]}")
        site.add("wiki", "health: [{tcp: {port: 80}}]")
        site.type("qlop discover --yes")
        site.type("qlop discover billing --yes --address 10.10.20.108")
        site.wait(120)

        log = ["git", "-C", site.root / "cluster.git", "log", "-2", "--format=%s"]
        assert subprocess.check_output(log, text=True).splitlines() == [
            "Add health checks to billing",
            "Add health checks to erp-app",
        ]
        inherited, *new = yaml.safe_load(site.in_git("erp-app.yaml"))["spec"]["health"]
        assert inherited == {"running": True}
        assert [one.get("http") for one in new if one["reportOnly"]] == [
            {"port": 443, "scheme": "https", "status": "200-299", "verify": False},
            {"port": 8080, "status": "200-299"},
        ]
        assert len(yaml.safe_load(site.in_git("wiki.yaml"))["spec"]["health"]) == 1
        assert connections(site)[108, 3389] > 2
        assert [site.tasks(name) for name in ("erp-app", "billing")] == [[], []]


def test_vm_that_a_token_of_pve_8_cannot_ask_is_named_with_a_remedy(tmp_path):
    with watched(tmp_path, spec=apps("erp-db", "wiki")) as site:
        of_pve_8 = ",".join(one for one in READ_ONLY.privileges if "GuestAgent" not in one)
        site.as_root(f"pveum role modify {READ_ONLY.role} --privs {of_pve_8}")
        site.do("vlan 20 drop")
        shown = " ".join(site.type("qlop discover --yes").split())
        site.do("vlan 20 pass")
        site.type("qlop discover 103 --address 10.10.20.103 --yes")

        assert "On PVE 8, no read-only token may. State it: qlop discover 103 --address" in shown
        assert "wiki (121): Nothing answers at 10.10.20.121." in shown
        assert [*entries(site)] == [103]


def test_second_card_is_named_if_the_first_one_is_disconnected(tmp_path):
    with watched(tmp_path, spec=apps("wiki", "dns")) as site:
        first = site.guest("wiki").config["net0"]
        second = "name=eth1,bridge=vmbr0,tag=30,ip=10.10.30.121/24"
        site.in_gui("wiki", "PUT", "/config", net0=f"{first},link_down=1", net1=second)
        site.type("qlop discover wiki --yes")

        assert [one["card"] for one in entries(site)[121]["health"]] == ["net1"]


def test_request_probes_and_writes_nothing_that_was_not_shown(tmp_path):
    with watched(tmp_path, spec=apps("wiki", "dns", "erp-app")) as site:
        first, second = (ask(site, step="list", names=["wiki", "dns"])["run"] for _ in range(2))
        assert "error" in ask(site, step="write", run=first, names=["wiki"])
        ask(site, step="probe", run=first, names=["erp-app"])
        assert "error" in ask(site, step="write", run=first, names=["wiki", "erp-app"])
        ask(site, step="write", run=first, names=["wiki"])
        site.sleep_through(20 * 60)

        assert "error" in ask(site, step="probe", run=second)
        assert probed(site) == {120, 121}
        assert [*entries(site)] == [121]


def ask(site: InheritedSite, **request) -> dict:
    socket = options.socket_of(site.root / "qlop.yaml", None)
    return daemon_client.send(socket, request, "discover", timeout_s=300).document


def test_service_gets_only_the_checks_that_all_replicas_pass(tmp_path):
    with adopted(tmp_path, spec=apps("debian-12-cloud", "dns")) as site:
        network = "[{bridge: vmbr0, address: '10.0.20.1{index}/24'}]"
        spec = f"{{type: vm, source: {{clone: {{template: 9000}}}}, memory: 1GiB, replicas: 2, cloudInit: {{}}, networks: {network}}}"
        head = "apiVersion: qlop/v1\nkind: Service\nmetadata: {name: web}\n"
        site.manifest("web").write_text(f"{head}spec: {spec}\n")
        site.push("Add web")
        site.sleep_through(300)
        site.do(f"guest {site.guest('web-2').vmid} crash-app")
        site.type("qlop discover web-1 --yes")
        assert "commit and push" in site.type("qlop discover web-1 --yes")

        assert "{protocol: ssh, interval:" in site.manifest("web").read_text()
        health = yaml.safe_load(site.manifest("web").read_text())["spec"]["health"]
        assert [one["protocol"] for one in health] == ["ssh"]


def test_button_adopt_takes_the_checks_along(tmp_path):
    with adopted(tmp_path, spec=apps("debian-12-cloud", "dns"), keeps=True) as site:
        clone(site, "debian-12-cloud", 130, "shop")
        checks_file(site).write_text("guests: [{vmid: 130, health: [{protocol: ssh}]}]")
        press(site, {"adopt": 130})

        assert "- {protocol: ssh, reportOnly: true}" in site.in_git("shop.yaml")
