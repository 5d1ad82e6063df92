"""``qlop handbook`` writes what a simulated cluster shows, and nothing else."""

import shlex
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from pvesim.cluster_spec import AclSpec, UserSpec
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.handbook import read_facts
from qlop.features.dumps.show.dumps import dumps_document
from qlop.model.reading import Known, Unknown
from tests.e2e import node_shell
from tests.e2e.served import Site, managed_vm, serve_site, service, spec
from tests.guides import blocks
from tests.guides.guide import Guide
from tests.guides.shell import Shell
from tests.pvesim import documented
from tests.reporting.render import worlds

pytestmark = [pytest.mark.real, pytest.mark.slow]  # reads a cluster over HTTPS

DB = service("db", tags="[patient-data]")


@pytest.fixture
def site(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    """A managed and an unmanaged guest with patient data. qlop has the documented privileges."""
    network = {"net0": "virtio,bridge=vmbr0,tag=30", "ipconfig0": "ip=192.0.2.7/24,gw=192.0.2.1"}
    xray = managed_vm("xray", 100, description="password: hunter2", tags="patient-data", **network)
    cluster = documented.granted(spec(managed_vm("db", 10000), replace(xray, node="pve2")))
    users = [UserSpec(userid="ani@pve", tokens={"script": "x"}), UserSpec(userid="budi@pve")]
    acl = [
        AclSpec(path="/vms", who="ani@pve", role="PVEVMUser"),
        AclSpec(path="/vms/10000", who="ani@pve", role="NoAccess"),
    ]
    cluster = replace(cluster, users=[*cluster.users, *users], acl=[*cluster.acl, *acl])
    monkeypatch.chdir(tmp_path)
    with serve_site(tmp_path, cluster, speed=30) as site:
        site.environment.pop("QLOP_API_TOKEN_SECRET_FILE", None)
        site.environment |= {
            "QLOP_API_TOKEN_ID": documented.TOKEN,
            "QLOP_API_TOKEN_SECRET": "secret",
            "QLOP_WEB_TOKENS": str(tmp_path / "tokens"),
        }
        site.declare(DB)
        yield site


def written(site: Site, *options: str) -> dict[str, str]:
    result = site.qlop("handbook", *options)
    assert result.returncode == 0, result.stderr
    return {path.name: path.read_text() for path in Path("handbook").iterdir()}


@pytest.mark.guide("page.md#handbook")
def test_handbook_is_committed_and_stays_the_same(guide: Guide, site: Site) -> None:
    (example,) = (one.text for one in blocks.of_page("page.md#handbook") if one.language == "yaml")
    (site.desired / "all.yaml").write_text(example + DB + service("web", dependsOn="[db, lis]"))
    shell = Shell(directory=site.home, environment=site.environment)
    shell.run("git init -q; git config user.name Ani; git config user.email ani@example.org")

    guide.run(shell, "git commit")
    site.do("guest 10000 start")
    site.do("storage nas fill 50%")
    guide.run(shell, "--check")

    files = written(site)
    assert "| pve1 | Dell R250 | 7XK4Q93 | rack A | U12 |" in files["inventory.md"]
    assert "| pve2 | *not declared* |" in files["inventory.md"]
    assert "| xray (100) | net0 | 192.0.2.7/24 | 192.0.2.1 |" in files["network.md"]
    assert "<li>Tell the laboratory" in files["index.html"]
    assert "HTTPS to the browsers | manifests, not checked |" in files["patient-data.md"]
    assert [
        name for name, text in files.items() if "hunter2" in text or str(site.home) in text
    ] == []
    assert site.cluster.changes == []


def test_page_on_patient_data_has_the_real_access_and_encryption(site: Site) -> None:
    site.do("backup 10000 nas")
    site.qlop("token", "citra", "--operate")

    page = written(site)["patient-data.md"]

    assert "| ani@pve | xray (100) | see settings, open the console," in page
    assert "| ani@pve\\!script | xray (100) |" in page
    assert "| root@pam | xray (100), db (10000) |" in page
    assert "budi" not in page
    assert "| token citra | operate |" in page
    assert "| Backups of db (10000) | nas: **PVE does not encrypt backups** |" in page
    assert "on nas | **none recorded** |" in page
    assert "no proof for guests outside its services: xray (100)" in page


def test_partial_list_of_users_is_not_shown(site: Site) -> None:
    denied = f"pveum acl modify /access/groups --users {documented.QLOP} --roles NoAccess"
    assert node_shell.run(site.server, site.home, [denied]) == ""

    assert "*unknown*: the API token of qlop needs Sys.Audit" in written(site)["patient-data.md"]


def test_handbook_with_the_mark_of_an_earlier_release_is_still_updated(site: Site) -> None:
    site.declare(DB)
    assert written(site)["README.md"].startswith("<!-- Written by `qlop handbook`.")
    for file in Path("handbook").iterdir():
        file.write_text(file.read_text().replace("`qlop handbook`", "`qlop docs`", 1))

    assert site.qlop("handbook", "--check").returncode == 0
    site.declare(DB, service("web"))
    assert "runbook-web.md" in written(site)["README.md"]


def test_only_generated_files_are_replaced_or_removed(site: Site) -> None:
    site.declare(DB, service("web", dependsOn="[db]"))
    before = written(site)
    Path("handbook/runbook-fire.md").write_text("Ours.")
    site.declare(DB)

    assert site.qlop("handbook", "--check").returncode == 2
    assert Path("handbook/runbook-web.md").exists()
    assert before.keys() - written(site).keys() == {"runbook-web.md", "dependencies.svg"}

    site.declare(DB, service("fire"))
    assert "was not written by `qlop handbook`" in site.qlop("handbook").stderr
    assert Path("handbook/runbook-fire.md").read_text() == "Ours."


@pytest.mark.parametrize("accident", ["quorum lose", "node pve2 down"])
def test_nothing_is_written_from_partial_knowledge(site: Site, accident: str) -> None:
    site.do(accident)

    assert "the handbook was not written" in site.qlop("handbook").stderr
    assert not Path("handbook").exists()


def test_incomplete_handbook_names_what_is_unknown(site: Site) -> None:
    site.do("node pve2 down")
    site.cluster.world.nodes["pve2"].down_at -= 60  # The others have noticed it.

    assert "could not be read: " in written(site, "--incomplete")["network.md"]


def test_commands_of_a_runbook_are_valid(site: Site) -> None:
    site.confirm_missing()
    site.do("backup 10000 nas")
    runbook = blocks.parse("runbook", written(site)["runbook-db.md"])

    outputs = [
        site.qlop(*shlex.split(line)[1:]) for one in runbook for line in one.script.splitlines()
    ]

    assert [result.returncode for result in outputs[:2]] == [0, 0]
    assert not [result for result in outputs if "qlop --help" in result.stderr]


def test_proof_of_a_dump_comes_from_the_daemon() -> None:
    status = next(one for one in worlds.DUMPS if one.verified_at)
    reply = DaemonReply(document=dumps_document([status]), lines=())

    assert read_facts.verified_at(reply) == Known(status.verified_at)
    assert isinstance(read_facts.verified_at(None), Unknown)


@pytest.mark.parametrize(
    ("entries", "message"),
    [
        ("{node: pve1, serialNo: X}", "did you mean `serial`"),
        ("{node: pve1}, {node: pve1}", "pve1 occurs twice in inventory"),
    ],
)
def test_mistake_in_the_inventory_is_explained(site: Site, entries: str, message: str) -> None:
    site.declare(f"  inventory: [{entries}]\n", DB)

    assert message in site.qlop("validate").stdout
