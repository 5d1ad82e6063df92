"""New settings connect qlop to the cluster, and other settings stay."""

from pathlib import Path

import pytest
import yaml

from qlop.adapters.settings.values import Address
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings import settings_file
from qlop.cli.setup import connect, new_settings
from qlop.cli.setup.join_cluster import Cluster

CLUSTER = Cluster(
    name="hospital",
    endpoints=(Address(host="pve1", port=8006), Address(host="fd00::2", port=8006)),
    ca="PEM",
)
TOKEN = "qlop@pve!daemon"


def test_new_settings_are_valid(tmp_path: Path) -> None:
    config = tmp_path / "qlop.yaml"
    config.write_text(new_settings.settings_text(config, CLUSTER, TOKEN))

    loaded = settings_file.load(
        file=config, environ={"QLOP_API_TOKEN_SECRET": "x"}, overrides={}
    ).settings

    assert [server.url for server in loaded.api.endpoints] == [
        "https://pve1:8006",
        "https://[fd00::2]:8006",
    ]
    assert loaded.api.ca_file == tmp_path / "pve-root-ca.pem"
    assert loaded.journal == tmp_path / "state" / "journal.sqlite3"
    assert loaded.desired_state == tmp_path / "desired-state"


def test_only_the_connection_changes_in_existing_settings(tmp_path: Path) -> None:
    config = tmp_path / "qlop.yaml"
    config.write_text(
        "api: {endpoints: [old], token_id: a@pam!old, fingerprints: [x], timeout: 10s}\n"
        "desired_state: /srv/manifests\njournal: /srv/journal\ninterval: 20s\n"
    )

    changed = yaml.safe_load(new_settings.settings_text(config, CLUSTER, TOKEN))

    assert changed == {
        "api": {
            "endpoints": ["https://pve1:8006", "https://[fd00::2]:8006"],
            "token_id": TOKEN,
            "ca_file": str(tmp_path / "pve-root-ca.pem"),
            "timeout": "10s",
        },
        "desired_state": "/srv/manifests",
        "journal": "/srv/journal",
        "interval": "20s",
    }


@pytest.mark.parametrize(
    ("text", "url"),
    [
        ("pve1", "https://pve1:8006"),
        ("fd00::1", "https://[fd00::1]:8006"),
        ("[fd00::1]:443", "https://[fd00::1]:443"),
        ("https://pve1.example.org", "https://pve1.example.org:8006"),
    ],
)
def test_node_may_be_a_name_an_address_or_a_url(text: str, url: str) -> None:
    assert connect.parse_server(text).url == url


@pytest.mark.parametrize("text", ["http://pve1", "pve1/path", "", "pve1:many"])
def test_invalid_node_is_refused(text: str) -> None:
    with pytest.raises(CommandError):
        connect.parse_server(text)
