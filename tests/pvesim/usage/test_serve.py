"""Other programs find a served cluster, and run commands in it."""

import json
import ssl
import stat
from collections.abc import Iterator
from pathlib import Path
from urllib.request import Request, urlopen

import pytest

from pvesim import cluster_spec
from pvesim.messages import PvesimError
from pvesim.serve import background, running
from pvesim.serve.connection import Connection

pytestmark = pytest.mark.real

OWN_TOKEN = """
nodes: [{name: alone}]
users: [{userid: root@pam, tokens: {}}, {userid: ci@pve, tokens: {build: s3cret}}]
"""
NO_TOKEN = "users: [{userid: root@pam, password: secret}]"


@pytest.fixture
def home(tmp_path: Path) -> Path:
    return tmp_path / "home"


@pytest.fixture
def where(home: Path) -> Iterator[Connection]:
    with background.served(cluster_spec.hospital(), home) as connection:
        yield connection


def test_cluster_is_found_by_its_directory(where: Connection, home: Path) -> None:
    assert running.find(home) == where


def test_files_with_the_token_are_closed_to_others(where: Connection, home: Path) -> None:
    modes = {stat.S_IMODE(path.stat().st_mode) for path in (home, *home.glob("*.json"))}

    assert modes == {0o700, 0o600}
    assert Path(where.token_file).stat().st_mode & 0o077 == 0


def test_nodes_are_started_again_when_all_are_down(where: Connection) -> None:
    for node in ("pve1", "pve2", "pve3"):
        running.do(where, ["node", node, "down"])

    assert running.do(where, ["node pve1 up"]) == "node pve1: power up"


def test_words_of_a_command_keep_their_quotes(where: Connection) -> None:
    running.do(where, ["guest", "9001", "rename", "it's"])

    trust = ssl.create_default_context(cafile=where.ca_file)
    address = f"{where.endpoints[0]}/api2/json/nodes/pve1/qemu/9001/config"
    with urlopen(Request(address, headers=where.headers), context=trust) as response:
        assert json.load(response)["data"]["name"] == "it's"


def test_refused_command_says_why(where: Connection) -> None:
    with pytest.raises(PvesimError, match=r"unknown command 'nix'\. Valid commands: guest, node"):
        running.do(where, ["nix"])


def test_stopped_cluster_is_not_found(home: Path) -> None:
    with background.served(cluster_spec.hospital(), home) as where:
        assert (home / running.STATE_FILE).exists()

    with pytest.raises(PvesimError, match="No simulated cluster runs in"):
        running.find(home)
    with pytest.raises(PvesimError, match="does not answer"):
        running.do(where, ["help"])


def test_directory_that_others_can_read_is_refused(tmp_path: Path) -> None:
    tmp_path.chmod(0o755)

    with pytest.raises(PvesimError, match="closed to other users"):
        running.private(tmp_path)


def test_token_of_an_own_cluster_is_announced(home: Path) -> None:
    with background.served(cluster_spec.load(OWN_TOKEN), home) as where:
        assert where.headers == {"Authorization": "PVEAPIToken=ci@pve!build=s3cret"}
        assert where.proxmoxer["token_name"] == "build"


def test_cluster_without_a_token_is_refused(home: Path) -> None:
    with (
        pytest.raises(PvesimError, match="Add one to `users`"),
        background.served(cluster_spec.load(NO_TOKEN), home),
    ):
        pass


def test_document_describes_the_connection(where: Connection) -> None:
    document = json.loads(json.dumps(where.document()))

    assert Connection.of(document) == where
    assert "secret" not in repr(where).replace("token_secret", "")


def test_bundle_trusts_the_cluster_and_the_machine(
    home: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    system = tmp_path / "system.pem"
    system.write_text("-----SYSTEM-----\n")
    monkeypatch.setenv("SSL_CERT_FILE", str(system))

    with background.served(cluster_spec.hospital(), home) as where:
        bundle = Path(where.ca_bundle).read_text()

    assert bundle == "-----SYSTEM-----\n" + Path(where.ca_file).read_text()
