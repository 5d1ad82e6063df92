"""The command ``pvesim``: serve a cluster, connect clients, cause accidents, run a program."""

import json
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from pvesim import cli
from tests.time_limits import TIMEOUT_S

PVESIM = [sys.executable, "-m", "pvesim"]


@pytest.mark.real
@pytest.mark.slow  # starts a Python
@pytest.mark.timeout(90)
def test_cluster_is_served_until_the_program_is_stopped(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "home"
    options = ["--port", "0", "--json", "--directory", str(home)]
    program = subprocess.Popen([*PVESIM, *options], stdout=subprocess.PIPE, text=True)
    assert program.stdout is not None
    lines = [*iter(program.stdout.readline, "}\n")]
    document = json.loads("".join([*lines, "}"]))

    codes = [cli.run([name, "--directory", str(home), *rest]) for name, *rest in COMMANDS]
    program.send_signal(signal.SIGTERM)

    output = capsys.readouterr().out
    assert codes == [0, 0]
    assert program.wait(TIMEOUT_S) == 0
    assert output.startswith("node pve2: power down\n")
    assert f"export PROXMOX_VE_ENDPOINT={document['endpoints'][0]}/\n" in output
    program.stdout.close()


COMMANDS = (("do", "node", "pve2", "down"), ("env",))


@pytest.mark.real
def test_program_runs_with_a_cluster_of_its_own(tmp_path: Path) -> None:
    described = tmp_path / "cluster.yaml"
    described.write_text("nodes: [{name: alone}]")
    program = "import os, sys; sys.exit(42 * os.environ['PROXMOX_HOST'].startswith('127.'))"

    code = cli.run(["run", "--cluster", str(described), "--", sys.executable, "-c", program])

    assert code == 42


@pytest.mark.real
def test_program_stopped_by_a_signal_has_the_exit_code_of_a_shell() -> None:
    assert cli.run(["run", "sh", "-c", "kill -TERM $$"]) == 128 + signal.SIGTERM


@pytest.mark.real
def test_port_in_use_is_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as other:
        port = other.getsockname()[1]

        code = cli.run(["--port", str(port), "--directory", str(tmp_path / "home")])

    assert code == 1
    assert (
        capsys.readouterr().err == f"pvesim: Port {port} is in use. To use other ports: --port\n"
    )


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        pytest.param(["--cluster", "/nix"], 1, "/nix: No such file or directory", id="no-file"),
        pytest.param(
            ["do", "--directory", "/nix", "x"], 1, "No simulated cluster", id="no-cluster"
        ),
        pytest.param(["--site", "moon"], 1, "The site 'moon' is unknown. Choose", id="no-site"),
        pytest.param(["--site", "zfs", "--cluster", "/nix"], 1, "Use only --cluster", id="both"),
        pytest.param(["run"], 2, "A program is missing", id="no-program"),
    ],
)
def test_usage_error_is_one_line(
    arguments: list[str], code: int, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.run(arguments) == code
    assert capsys.readouterr().err.splitlines()[0].startswith(f"pvesim: {message}")


def test_invalid_description_is_one_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    described = tmp_path / "cluster.yaml"
    described.write_text("nodez: []")

    assert cli.run(["--cluster", str(described)]) == 1
    assert "'nodez' is not a key of a cluster" in capsys.readouterr().err


def test_commands_are_listed_without_a_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.run(["do", "help"]) == 0
    assert "guest VMID delete" in capsys.readouterr().out
