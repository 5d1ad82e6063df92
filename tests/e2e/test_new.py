"""``qlop new`` writes a manifest from what a simulated cluster has."""

import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from pvesim import cluster_spec
from tests.e2e import node_shell, served
from tests.e2e.pseudo_terminal import PseudoTerminal
from tests.e2e.served import Site
from tests.scenarios import setup_token

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(240)]  # starts processes

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIDw9Pj9AQUJDREVGR0hJSktMTU5PUFFSU1RVVldYWVpb ani@laptop"
CLUSTER = """
nodes: [{name: pve1, bridges: [vmbr0, vmbr1]}, {name: pve2}, {name: pve3}]
storages:
  - {name: local, type: dir, content: [iso, vztmpl, backup], total_gib: 9000}
  - {name: small, type: lvmthin, content: [images, rootdir], total_gib: 100}
  - {name: big, type: lvmthin, content: [images], total_gib: 500}
  - {name: huge, type: lvmthin, content: [images, rootdir], total_gib: 5000, nodes: [pve1]}
guests:
  - {vmid: 100, node: pve3, config: {name: Mail.example, net0: "virtio,bridge=vmbr0",
     ipconfig0: "ip=192.0.2.20/24,gw=192.0.2.1", nameserver: 192.0.2.21}}
  - {vmid: 900, node: pve1, config: {name: golden, template: 1, scsi0: "big:4"}}
"""
ONE_NODE = """
storages:
  - {name: local, type: dir, content: [iso, vztmpl, backup, images]}
"""
WITH_NAS = """
storages:
  - {name: local, type: dir, content: [iso, vztmpl, backup]}
  - {name: thin, type: lvmthin, content: [images, rootdir], total_gib: 100}
  - {name: nas, type: nfs, shared: true, content: [images, rootdir, backup], total_gib: 9000}
guests:
  - {vmid: 900, node: pve1, config: {name: golden, template: 1, scsi0: "nas:4", ide2: "nas:cloudinit"}}
"""
SHARED = """---
{apiVersion: qlop/v1, kind: Cluster, metadata: {name: lab}, spec: {nodes: [pve1, pve2, pve3],
 defaults: {cloudInit: {sshKeys: [KEY]}, container: {sshKeys: [KEY]}, bios: ovmf, efiDisk: {},
  tpm: {}, mountPoints: [{path: /srv, storage: small, size: 1GiB}]}}}
"""
DOCUMENTS = """---
{apiVersion: qlop/v1, kind: Template, metadata: {name: base},
 spec: {image: ubuntu-24.04, storage: big, networks: [{bridge: vmbr0}]}}
---
{apiVersion: qlop/v1, kind: Profile, metadata: {name: app}, spec: {type: vm, memory: 3GiB,
 source: {clone: {template: golden}}, networks: [{bridge: vmbr0, address: dhcp}], cloudInit: {}}}
"""


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request) -> Iterator[Site]:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SUDO_USER", raising=False)
    spec = setup_token.set_up(cluster_spec.load(getattr(request, "param", CLUSTER)), {}, ())
    with served.serve_site(tmp_path, spec, speed=30) as site:
        yield site


def new(site: Site, name: str, *arguments: str) -> dict:
    done = site.qlop("new", name, *arguments)
    assert done.returncode == 0, done.stderr
    assert len(done.stdout.splitlines()) <= 14
    assert done.stdout == (site.desired / f"{name}.yaml").read_text()
    return yaml.safe_load(done.stdout)["spec"]


def test_storage_fits_the_guest_and_is_on_all_nodes(site: Site) -> None:
    vm = new(site, "no")
    container = new(site, "dns", "--container", "--ssh-key", KEY, "--disk", "4GiB")

    assert vm["disks"] == [{"slot": "scsi0", "storage": "big", "size": "20GiB"}]
    assert vm["networks"] == [{"slot": "net0", "bridge": "vmbr0", "address": "dhcp"}]
    assert container["rootfs"] == {"storage": "small", "size": "4GiB"}
    assert container["container"]["sshKeys"] == [KEY]
    assert "2 services" in site.qlop("validate", "--live").stdout
    assert site.cluster.changes == []


@pytest.mark.parametrize("site", [WITH_NAS], ids=["nas"], indirect=True)
def test_guest_starts_with_its_node_and_is_not_beside_its_backups(site: Site) -> None:
    unanswered = site.qlop("new", "a")
    assert (unanswered.returncode, "add --backup nas or" in unanswered.stderr) == (1, True)
    offered = site.qlop("new", "a", "--dry-run", "--yes")
    too_large = site.qlop("new", "a", "--dry-run", "--disk", "200GiB", "--backup", "nas")
    clone = new(site, "b", "--template", "golden", "--backup", "nas")

    assert "storage: thin" in offered.stdout
    assert yaml.safe_load(offered.stdout.split("---")[-1])["spec"]["backup"] == clone["backup"]
    assert (too_large.returncode, "both are lost" in too_large.stderr) == (0, True)
    applied = site.qlop("apply")
    assert applied.returncode == 0, applied.stdout
    config = site.cluster.world.guests[10000].config
    assert (config["onboot"], config["scsi0"].partition(":")[0]) == ("1", "thin")


def test_container_is_created_and_its_login_is_shown(site: Site) -> None:
    new(site, "dns", "--container", "--ssh-key", KEY, "--address", "free")

    done = site.qlop("apply")

    assert done.returncode == 0, done.stdout
    assert done.stdout.endswith("To log in: ssh root@192.0.2.22\n")


def test_free_address_is_in_no_manifest_guest_or_node(site: Site) -> None:
    site.declare("# The printer has 192.0.2.23.\n")

    found = [new(site, name, "--address", "free")["networks"][0] for name in ("a", "b")]

    assert [one["address"] for one in found] == ["192.0.2.22/24", "192.0.2.24/24"]
    assert {one["gateway"] for one in found} == {"192.0.2.1"}
    site.do("node pve3 down")
    served.wait_until(lambda: "offline" in site.qlop("status").stdout)
    done = site.qlop("new", "c", "--address", "free")
    assert (done.returncode, "No address is known to be free" in done.stderr) == (1, True)


def test_templates_and_profiles_of_the_site_are_used(site: Site) -> None:
    site.declare(DOCUMENTS)

    built = new(site, "a", "--template", "base")
    foreign = new(site, "b", "--template", "900")

    assert built["source"] == {"clone": {"template": "base"}}
    assert (built["cloudInit"], built["agent"]) == ({"user": "ubuntu"}, True)
    assert (foreign["disks"], "agent" in foreign) == ([{"slot": "scsi0", "size": "4GiB"}], False)
    assert new(site, "c", "--profile", "app") == {"profiles": ["app"], "onBoot": True}


def test_refusals_write_nothing(site: Site) -> None:
    site.declare(
        served.service("db", replicas="2", disks="[{slot: scsi0, storage: big, size: 1GiB}]")
    )
    (site.desired / "notes.yaml").write_text("# mine\n")
    private = site.home / "id"
    private.write_text("-----BEGIN OPENSSH PRIVATE KEY-----\nsesame\n")
    cases = {
        "db": "Service db exists in all.yaml",
        "db-2": "Service db has a guest db-2",
        "mail": "qlop import --vmid 100",
        "notes": "notes.yaml exists",
        "../up": "is not a valid name",
        "a --image debain-13": "debian-13",
        "a --memory 4": "memory",
        "a --storage local": "local",
        "a --backup big": "Choose local, or none",
        "a --bridge vmbr7": "vmbr7",
        "a --template nope": "nope",
        "a --profile nope": "no Profile nope",
        "a --address 192.0.2.12/24": "192.0.2.12 is in use: see a node",
        "a --address 192.0.2.20/24": "the configuration of Mail.example (100)",
        "a --address 192.0.2.99": "not a valid address with a prefix",
        "a --address 198.51.100.9/24": "Add --gateway",
        "a --address free --vlan 30": "No guest or node has a fixed address on vmbr0.30",
        f"a --ssh-key {private}": "no public SSH key",
    }

    for arguments, message in cases.items():
        done = site.qlop("new", *arguments.split())
        assert (done.returncode != 0, message in done.stderr) == (True, True), done.stderr
        assert "sesame" not in done.stderr

    assert site.qlop("new", "a", "--dry-run").stdout.startswith("apiVersion")
    assert {path.name for path in site.desired.iterdir()} == {"all.yaml", "notes.yaml"}
    assert (site.desired / "notes.yaml").read_text() == "# mine\n"


def test_questions_are_repeated_after_a_mistake(site: Site) -> None:
    with PseudoTerminal(served.clean_environment(site.environment), "new", "web") as terminal:
        for question, answer in (
            ("Address on vmbr0", "192.0.2.20/24"),
            ("is in use", "free"),
            ("the range of your DHCP server", KEY[:40]),
            ("The SSH key is incomplete", ""),
            ("a backup each night (local, or none) [none]", "big"),
            ("big is not an active storage for backups", "local"),
        ):
            terminal.wait_for(question)
            terminal.type(f"{answer}\n")
        assert terminal.exit_code() == 0, terminal.text

    assert "Nobody can log in to web" in terminal.text
    assert "storage: local, keep" in (site.desired / "web.yaml").read_text()
    assert "192.0.2.22/24" in (site.desired / "web.yaml").read_text()


@pytest.mark.parametrize("site", [ONE_NODE], ids=["one node"], indirect=True)
@pytest.mark.parametrize("command", ["new", "setup"])
def test_printed_commands_cure_token_and_storage(site: Site, command: str) -> None:
    token_id, _, secret = setup_token.TOKEN.partition("=")
    del site.environment["QLOP_API_TOKEN_SECRET_FILE"]
    site.environment |= {"QLOP_API_TOKEN_ID": token_id, "QLOP_API_TOKEN_SECRET": secret}
    script = ["--yes", "--no-start", "--images", "--fingerprint", site.server.fingerprint]
    arguments = ["web"] if command == "new" else [site.server.url, *script]

    done = site.qlop(command, *arguments)

    shown = done.stdout + done.stderr
    assert "root in every VM" in shown
    site.qlop("new", "web")
    assert "Storage local does not allow the content type import" in site.qlop("doctor").stdout
    cure = [line for line in shown.splitlines() if line.split()[:1] in (["pveum"], ["pvesm"])]
    assert node_shell.run(site.server, site.home, cure) == ""
    assert "FAILURES: 0" in site.qlop("doctor").stdout
    assert "backup" in site.cluster.world.storages["local"].content


def test_manifests_in_git_are_written_into_the_clone(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    clone = site.home / "clone"
    site.environment |= {"QLOP_GIT_URL": str(site.home / "bare.git"), "QLOP_GIT_PATH": "site"}
    monkeypatch.chdir(site.home)
    assert "is not a clone" in site.qlop("new", "web").stderr
    subprocess.run(["git", "init", "-q", clone], check=True)
    monkeypatch.chdir(clone)
    assert "may be another repository" in site.qlop("new", "web").stderr

    assert "add cluster.yaml web.yaml" in site.qlop("new", "web", ".").stderr
    (clone / "site" / "services").mkdir()
    assert "add services/db.yaml" in site.qlop("new", "db").stderr

    assert "2 services" in site.qlop("validate").stdout


def test_running_daemon_creates_the_guest(site: Site) -> None:
    site.declare()
    with served.run_daemon(site) as daemon:
        served.wait_until(daemon.is_converged, why=daemon.log)

        done = site.qlop("new", "dns", "--container")

        assert done.stderr.endswith("To follow it: qlop status --watch\n")
        guests = site.cluster.world.guests
        served.wait_until(lambda: 10000 in guests and guests[10000].is_running, why=daemon.log)


def test_inherited_keys_stay_and_inherited_volumes_get_the_values_of_the_gui(site: Site) -> None:
    site.desired.mkdir()
    (site.desired / "cluster.yaml").write_text(SHARED.replace("KEY", KEY))
    (site.home / ".ssh").mkdir()
    (site.home / ".ssh" / "id_ed25519.pub").write_text(KEY.replace("ani", "budi"))

    done = [site.qlop("new", "a", "--dry-run", *kind) for kind in ((), ("--container",))]

    assert [one.returncode for one in done] == [0, 0], done
    vm, container = (yaml.safe_load(one.stdout)["spec"] for one in done)
    assert "sshKeys" not in f"{vm}{container}"
    assert not vm.keys() & {"efiDisk", "tpm"}, "these would only repeat the defaults"
    assert "mountPoints" not in container
