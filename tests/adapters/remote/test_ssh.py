"""The SSH key prints two files, and only from a known host."""

import asyncio
from collections.abc import Callable, Coroutine, Iterator
from pathlib import Path

import pytest

from qlop.adapters.pve.parsers import vmlist
from qlop.adapters.remote import ssh
from qlop.adapters.remote.node_shell import NodeShell
from qlop.adapters.remote.ssh import SshShell
from qlop.adapters.settings.connections import SshSettings
from qlop.ports import ErrorKind, PortError
from tests.adapters.name_server import name_server
from tests.adapters.remote.sshd import VERSION, VMLIST, Node, keygen, listening
from tests.time_limits import TIMEOUT_S

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a real sshd, and its key exchange
    pytest.mark.timeout(90),
]


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with listening(tmp_path_factory.mktemp("sshd")) as running:
        yield running


def using(
    settings: SshSettings,
    work: Callable[[SshShell], Coroutine[object, object, str]],
    hosts: tuple[str, ...] = ("127.0.0.1",),
) -> str:
    async def main() -> str:
        shell = SshShell(settings, hosts)
        try:
            return await work(shell)
        finally:
            await shell.close()

    return asyncio.run(main())


async def read(shell: SshShell) -> str:
    return await shell.run(vmlist.COMMAND, timeout_s=TIMEOUT_S)


def refusal(settings: SshSettings, hosts: tuple[str, ...] = ("127.0.0.1",)) -> PortError:
    with pytest.raises(PortError) as caught:
        using(settings, read, hosts)
    return caught.value


def test_both_files_are_printed(node: Node) -> None:
    printed = using(node.settings(), read)

    assert printed == VERSION + VMLIST


def test_node_is_reached_and_verified_without_the_name_server(node: Node, tmp_path: Path) -> None:
    known_hosts = tmp_path / "known_hosts"
    known_hosts.write_text(node.known_hosts.read_text().replace(node.address, "pve1"))
    settings = node.settings(known_hosts=known_hosts)
    with name_server(pve1=["127.0.0.9", node.address]) as names:
        assert using(settings, read, ("pve1",)) == VERSION + VMLIST
        assert using(settings, read, ("pve1",)) == VERSION + VMLIST
        names.addresses.clear()

        assert using(settings, read, ("pve1",)) == VERSION + VMLIST
        maintenance = NodeShell(settings, ["pve1"])
        assert asyncio.run(maintenance.run("name", timeout_s=TIMEOUT_S)) == VERSION + VMLIST
        known_hosts.write_text(known_hosts.read_text().replace("pve1", "pve2"))
        assert refusal(settings, ("pve1",)).kind is ErrorKind.DENIED


def test_other_command_is_not_executed(node: Node, tmp_path: Path) -> None:
    created = tmp_path / "was-here"

    printed = using(
        node.settings(), lambda shell: shell.run(f"touch {created}", timeout_s=TIMEOUT_S)
    )

    assert printed == VERSION + VMLIST
    assert not created.exists()


def test_connection_is_kept(node: Node) -> None:
    async def twice(shell: SshShell) -> str:
        await read(shell)
        first = shell._connection  # noqa: SLF001 - the test compares the connections
        await read(shell)
        return str(first is shell._connection)  # noqa: SLF001

    assert using(node.settings(), twice) == "True"


def test_lost_connection_is_replaced(node: Node) -> None:
    async def after_a_restart(shell: SshShell) -> str:
        await read(shell)
        node.stop()
        node.start()
        return await read(shell)

    assert using(node.settings(), after_a_restart) == VERSION + VMLIST


def test_next_host_is_used_if_the_first_does_not_answer(node: Node) -> None:
    hosts = ("nowhere.invalid", "127.0.0.1")

    assert using(node.settings(), read, hosts) == VERSION + VMLIST


def test_host_with_another_key_is_refused(node: Node, tmp_path: Path) -> None:
    public = keygen(tmp_path / "other").with_suffix(".pub").read_text(encoding="utf-8")
    known = tmp_path / "known_hosts"
    known.write_text(f"[127.0.0.1]:{node.port} {public}", encoding="utf-8")

    error = refusal(node.settings(known_hosts=known))

    assert error.kind is ErrorKind.DENIED
    assert str(error).startswith(f"the host key of 127.0.0.1 is not the one in {known} (")


def test_unknown_host_is_refused(node: Node, tmp_path: Path) -> None:
    known = tmp_path / "known_hosts"
    known.write_text("", encoding="utf-8")

    assert refusal(node.settings(known_hosts=known)).kind is ErrorKind.DENIED


def test_unauthorized_key_is_an_error(node: Node, tmp_path: Path) -> None:
    key = keygen(tmp_path / "other")

    error = refusal(node.settings(key_file=key))

    assert error.kind is ErrorKind.DENIED
    assert str(error).startswith(f"127.0.0.1 refuses the key {key} for user ")


@pytest.mark.parametrize("missing", ["key_file", "known_hosts"])
def test_missing_file_is_reported(node: Node, tmp_path: Path, missing: str) -> None:
    error = refusal(node.settings(**{missing: tmp_path / "gone"}))

    assert error.kind is ErrorKind.DENIED
    assert str(error).endswith(
        f"file {tmp_path / 'gone'} can't be read: No such file or directory"
    )


def test_invalid_key_file_is_an_error(node: Node, tmp_path: Path) -> None:
    (tmp_path / "key").write_text("nonsense", encoding="utf-8")

    assert str(refusal(node.settings(key_file=tmp_path / "key"))).startswith("127.0.0.1: ")


def test_error_names_every_host_that_does_not_answer(node: Node) -> None:
    error = refusal(node.settings(port=1), ("127.0.0.1", "nowhere.invalid"))

    assert error.kind is ErrorKind.TRANSIENT
    assert "127.0.0.1: " in str(error)
    assert "nowhere.invalid: " in str(error)


def test_error_of_the_command_is_reported(node: Node) -> None:
    hidden = node.files / ".vmlist"
    hidden.rename(node.files / ".gone")
    try:
        error = refusal(node.settings())
    finally:
        (node.files / ".gone").rename(hidden)

    assert error.kind is ErrorKind.TRANSIENT
    assert str(error) == f"127.0.0.1: cat: {hidden}: No such file or directory"


def test_missing_answer_is_an_error_after_the_timeout(node: Node) -> None:
    async def with_a_short_timeout(shell: SshShell) -> str:
        return await shell.run(vmlist.COMMAND, timeout_s=0.0001)

    with pytest.raises(PortError) as caught:
        using(node.settings(), with_a_short_timeout)

    assert caught.value.kind is ErrorKind.TRANSIENT


def test_output_that_is_too_long_is_an_error(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ssh, "OUTPUT_CHARS_MAX", 10)

    assert "127.0.0.1 prints more than 10 characters" in str(refusal(node.settings()))
