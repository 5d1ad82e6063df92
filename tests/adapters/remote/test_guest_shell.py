"""Commands in a guest: their arguments, streams and ends, and what can go wrong on the way."""

import asyncio
import os
from collections.abc import Callable, Coroutine, Iterator
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.adapters.remote import guest_shell
from qlop.adapters.remote.guest_shell import SshGuestShell
from qlop.adapters.remote.login import Login
from qlop.ports import CommandResult, ErrorKind, PortError
from tests.adapters.remote.sshd import Node, guest, keygen
from tests.e2e.served import wait_until
from tests.time_limits import TIMEOUT_S

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,  # a real sshd, and its key exchange
    pytest.mark.timeout(90),
]

FULL = ("sh", "-c", "echo 'disk full' >&2; exit 1")


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    with guest(tmp_path_factory.mktemp("sshd"), {"GREETING": "good morning"}) as running:
        yield running


def using[Found](
    login: Login, work: Callable[[SshGuestShell], Coroutine[object, object, Found]]
) -> Found:
    async def main() -> Found:
        shell = SshGuestShell(login)
        try:
            return await work(shell)
        finally:
            await shell.close()

    return asyncio.run(main())


def run(node: Node, *command: str, timeout_s: float = 20) -> CommandResult:
    return using(node.login("lis-db"), lambda shell: shell.run(command, timeout_s=timeout_s))


def refusal(login: Login, *command: str, timeout_s: float = 20) -> PortError:
    with pytest.raises(PortError) as caught:
        using(login, lambda shell: shell.run(command or ("true",), timeout_s=timeout_s))
    return caught.value


def test_status_output_and_errors_are_returned(node: Node) -> None:
    script = 'echo "$GREETING"; echo "no such table" >&2; exit 3'

    assert run(node, "sh", "-c", script) == CommandResult(
        status=3, output="good morning\n", errors="no such table\n"
    )


def test_arguments_are_not_interpreted_by_a_shell(node: Node) -> None:
    odd = ["two words", "$HOME", "`id`", "a;id", "it's", '"', "*", "", "\\", "a\nb", "ñ", "-n"]

    assert run(node, "printf", "%s|", *odd).output == "".join(f"{one}|" for one in odd)


def test_command_that_a_signal_ends_has_failed(node: Node) -> None:
    assert run(node, "sh", "-c", "kill -9 $$").status == -1


def test_output_without_end_is_refused(node: Node) -> None:
    error = refusal(node.login("lis-db"), "cat", "/dev/zero")

    assert str(error) == "lis-db (127.0.0.1): cat prints more than 1 MiB"
    assert error.kind is ErrorKind.AMBIGUOUS


def test_beginning_and_end_of_long_errors_are_kept(node: Node) -> None:
    script = "exec >&2; echo first; head -c 10000000 /dev/zero; echo last"

    errors = run(node, "sh", "-c", script).errors

    assert len(errors) == guest_shell.ERRORS_BYTES_MAX
    assert (errors[:6], errors[-5:]) == ("first\n", "last\n")


def test_hanging_command_is_ended_in_the_guest(node: Node, tmp_path: Path) -> None:
    script = f"echo $$ > {tmp_path}/pid; exec sleep 600"

    error = refusal(node.login(), "sh", "-c", script, timeout_s=1)

    assert error.kind is ErrorKind.AMBIGUOUS
    assert str(error) == "127.0.0.1: sh did not end within 1 s"
    process = Path("/proc", (tmp_path / "pid").read_text().strip())
    wait_until(lambda: not process.exists())


def test_streams_of_any_length_pass_in_both_directions(node: Node) -> None:
    data = os.urandom(3_000_000)

    async def echoed(shell: SshGuestShell) -> tuple[bytes, CommandResult]:
        async with shell.start(["cat"], timeout_s=TIMEOUT_S) as process:
            sending = asyncio.create_task(process.write(data))
            found = b""
            while len(found) < len(data):
                found += await process.read()
            assert await sending
            return found, await process.wait()

    assert using(node.login(), echoed) == (data, CommandResult(status=0))


def test_error_of_a_command_that_stops_reading_is_returned(node: Node) -> None:
    async def sent(shell: SshGuestShell) -> CommandResult:
        async with shell.start(FULL, timeout_s=TIMEOUT_S) as process:
            while await process.write(bytes(100_000)):
                pass
            return await process.wait()

    assert using(node.login(), sent) == CommandResult(status=1, errors="disk full\n")


def test_commands_run_at_the_same_time_over_one_connection(node: Node) -> None:
    async def both(shell: SshGuestShell) -> tuple[bytes, str]:
        async with shell.start(["cat"], timeout_s=TIMEOUT_S) as waiting:
            other = await shell.run(["echo", "meanwhile"], timeout_s=TIMEOUT_S)
            await waiting.write(b"still here")
            return await waiting.read(), other.output

    assert using(node.login(), both) == (b"still here", "meanwhile\n")


def test_lost_connection_is_no_result_and_the_next_command_connects_again(node: Node) -> None:
    async def cut(shell: SshGuestShell) -> tuple[ErrorKind, int]:
        async with shell.start(["cat"], timeout_s=TIMEOUT_S) as process:
            await process.write(b"there")
            assert await process.read() == b"there"
            node.stop()
            with pytest.raises(PortError) as caught:
                await process.wait()
        node.start()
        return caught.value.kind, (await shell.run(["true"], timeout_s=TIMEOUT_S)).status

    assert using(node.login(), cut) == (ErrorKind.AMBIGUOUS, 0)


def test_guest_with_another_host_key_is_refused(node: Node, tmp_path: Path) -> None:
    public = keygen(tmp_path / "other").with_suffix(".pub").read_text(encoding="utf-8")
    known = tmp_path / "known_hosts"
    known.write_text(f"[127.0.0.1]:{node.port} {public}", encoding="utf-8")

    error = refusal(replace(node.login("lis-db"), known_hosts=known))

    assert error.kind is ErrorKind.DENIED
    assert str(error).startswith(f"the host key of lis-db (127.0.0.1) is not the one in {known}")


@pytest.mark.parametrize("text", ["", "not a list of keys\n"])
def test_guest_without_a_host_key_is_refused_with_the_command_that_adds_it(
    node: Node, tmp_path: Path, text: str
) -> None:
    known = tmp_path / "known_hosts"
    known.write_text(text, encoding="utf-8")

    error = refusal(replace(node.login("lis-db"), known_hosts=known))

    assert error.kind is ErrorKind.DENIED
    assert str(error) == (
        f"{known} has no host key of lis-db (127.0.0.1), so it is not trusted; add the lines of"
        f" `ssh-keyscan -p {node.port} 127.0.0.1` there"
    )


def test_no_answer_means_that_nothing_ran(node: Node) -> None:
    error = refusal(replace(node.login("lis-db"), port=1))

    assert error.kind is ErrorKind.TRANSIENT
    assert str(error).startswith("lis-db (127.0.0.1): ")
