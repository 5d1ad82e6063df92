"""The name server decides while it answers. Otherwise the address of the last answer is used."""

import asyncio
import json
import socket
import stat
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer

from qlop.adapters.settings.settings import Settings
from qlop.adapters.system import known_addresses
from qlop.adapters.system.known_addresses import KnownAddresses
from qlop.upkeep.lease.peer_link import PeerLink, Update
from tests.adapters.name_server import NameServer, name_server
from tests.e2e.served import wait_until

pytestmark = pytest.mark.real  # threads

OLD, NEW = "127.0.0.1", "127.0.0.2"


@pytest.fixture
def names() -> Iterator[NameServer]:
    with name_server() as server:
        yield server


@pytest.fixture
def file(tmp_path: Path) -> Path:
    """Return the file of a process that has reached pve1."""
    KnownAddresses(tmp_path / "addresses.json").note("pve1", OLD)
    return tmp_path / "addresses.json"


@pytest.mark.parametrize(
    ("answer", "tried"),
    [
        pytest.param({}, [OLD], id="no-such-name"),
        pytest.param({"pve1": [NEW]}, [NEW, OLD], id="name-server-wins"),
        pytest.param({"pve1": [NEW, OLD]}, [OLD, NEW], id="rotated-answer"),
    ],
)
def test_next_process_tries(
    names: NameServer, file: Path, answer: dict[str, list[str]], tried: list[str]
) -> None:
    names.addresses = answer

    assert KnownAddresses(file).find("pve1") == tried


def test_other_name_and_address_are_left_to_the_caller(names: NameServer, file: Path) -> None:
    known = KnownAddresses(file)
    known.note(NEW, NEW)

    assert (known.find("pve2"), known.find(NEW), names.asked) == (["pve2"], [NEW], [])
    assert json.loads(file.read_text()) == {"pve1": OLD}


@pytest.mark.slow  # the wait for the name server
def test_hanging_name_server_delays_only_the_first_connection(
    names: NameServer, file: Path
) -> None:
    known = KnownAddresses(file)
    names.answers.clear()
    assert known.find("pve1") == [OLD]
    began = time.monotonic()

    assert [known.find("pve1") for _ in range(3)] == [[OLD]] * 3
    assert time.monotonic() - began < 2 * known_addresses.WAIT_S
    assert names.asked == ["pve1"]


@pytest.mark.slow  # the wait for the name server
def test_late_answer_is_tried_first_by_the_next_connection(names: NameServer, file: Path) -> None:
    known = KnownAddresses(file)
    names.addresses = {"pve1": [NEW]}
    known.find("pve1")
    names.answers.clear()

    assert known.find("pve1") == [NEW, OLD]


def test_next_address_is_tried_after_a_refusal(names: NameServer, file: Path) -> None:
    names.addresses = {"pve1": [OLD, NEW]}
    with (
        socket.create_server((NEW, 0)) as server,
        KnownAddresses(file).connect("pve1", server.getsockname()[1], 5) as connection,
    ):
        assert connection.getpeername()[0] == NEW


@pytest.mark.usefixtures("names")
def test_file_is_written_only_for_a_change_and_keeps_other_entries(file: Path) -> None:
    daemon, command = KnownAddresses(file), KnownAddresses(file)
    before = file.stat().st_ino
    daemon.note("pve1", OLD)
    assert file.stat().st_ino == before

    command.note("pve2", "2001:db8::2")
    daemon.note("pve1", NEW)

    assert json.loads(file.read_text()) == {"pve1": NEW, "pve2": "2001:db8::2"}
    assert daemon.find("pve2") == ["2001:db8::2"]
    assert file.stat().st_mode & stat.S_IROTH, "the daemon reads what root has written"


def test_address_that_another_part_has_found_later_wins(names: NameServer, file: Path) -> None:
    ssh, api = KnownAddresses(file), KnownAddresses(file)
    ssh.note("pve1", OLD)
    api.note("pve1", NEW)
    ssh.note("pve2", OLD)
    assert not ssh.is_unresolved("pve1")

    assert (ssh.find("pve1"), ssh.is_unresolved("pve1")) == ([NEW], True)
    names.addresses = {"pve1": [NEW]}
    wait_until(lambda: ssh.find("pve1") and not ssh.is_unresolved("pve1"))


@pytest.mark.parametrize("content", [b"", b"\xff{", b"[1]", b'{"pve1": 5}', b'{"pve1": "pve2"}'])
def test_damaged_file_is_ignored_and_replaced(file: Path, content: bytes) -> None:
    file.write_bytes(content)
    known = KnownAddresses(file)
    assert known.find("pve1") == ["pve1"]

    known.note("pve1", NEW)

    assert json.loads(file.read_text()) == {"pve1": NEW}


@pytest.mark.usefixtures("names")
def test_process_remembers_what_it_cannot_write(tmp_path: Path) -> None:
    known = KnownAddresses(tmp_path / "missing" / "addresses.json")

    known.note("pve1", OLD)

    assert known.find("pve1") == [OLD]
    assert not (tmp_path / "missing").exists()


def test_standby_is_asked_at_its_known_address(names: NameServer, file: Path) -> None:
    async def problem() -> str:
        async with TestServer(web.Application(), host=OLD) as server:
            user = "qlop@pve"
            api = {"endpoints": OLD, "token_id": f"{user}!own", "token_secret": "x"}
            standby = {
                "peer": f"pve1:{server.port}",
                "peer_token_id": f"{user}!peer",
                "lease_token_id": f"{user}!lease",
                "lease_token_secret": "x",
            }
            journal = file.with_name("journal.sqlite3")
            settings = Settings.model_validate(
                {"api": api, "git": {"url": "/repository"}, "standby": standby, "journal": journal}
            )
            assert settings.standby is not None
            return (await PeerLink(settings.standby).send(Update.model_construct())).problem

    assert asyncio.run(problem()) == "the program at this address is not a standby"
    assert names.asked == ["pve1"]


def test_spare_hosts_are_known_before_their_first_use(names: NameServer, tmp_path: Path) -> None:
    spares = {"pve2": "127.0.0.2", "ssh3": "127.0.0.3", "root4": "127.0.0.4", "etcd5": "127.0.0.5"}
    names.addresses = {host: [address] for host, address in spares.items()}
    key = {"key_file": "key", "known_hosts": "hosts"}
    api = {"endpoints": "pve1 pve2 127.0.0.9", "token_id": "qlop@pve!daemon", "token_secret": "x"}
    settings = Settings.model_validate(
        {
            "api": api,
            "ssh": {"hosts": "ssh3", **key},
            "node_ssh": {"hosts": "root4", **key},
            "etcd": {"endpoints": "https://etcd5:2379", "key": "/qlop"},
            "journal": tmp_path / "journal.sqlite3",
        }
    )

    settings.api.model_copy().addresses.note("pve1", OLD)

    file = tmp_path / "addresses.json"
    wait_until(lambda: json.loads(file.read_text()) == {"pve1": OLD, **spares})
    names.addresses.clear()
    assert settings.ssh is not None
    assert settings.node_ssh is not None
    assert settings.etcd is not None
    assert settings.ssh.addresses.find("ssh3") == ["127.0.0.3"]
    assert settings.node_ssh.addresses.find("pve1") == [OLD]
    assert settings.etcd.addresses.find("etcd5") == ["127.0.0.5"]
