"""``qlop sim`` and ``qlop demo`` need the package pvesim. The rest of qlop does not."""

import io
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from pvesim import cluster_spec
from pvesim.serve import background
from pvesim.serve.connection import Connection
from qlop.cli import main, simulator
from qlop.cli.settings import settings_file

pytestmark = pytest.mark.real

WITHOUT = """
import importlib, pkgutil, sys
sys.modules["pvesim"] = None  # Python then says that there is no such module.
from qlop.cli import main
print([main.outcome(words.split()) for words in ("sim", "sim do help", "sim shell", "demo")])
import qlop
for module in pkgutil.walk_packages(qlop.__path__, "qlop."):
    module.name.endswith("__main__") or importlib.import_module(module.name)
sys.exit(main.outcome(["--help"]) or main.outcome(["validate", "desired-state"]))
"""


@pytest.fixture
def connection(tmp_path: Path) -> Iterator[Connection]:
    with background.served(cluster_spec.hospital(), tmp_path / "home") as served:
        yield served


def home(connection: Connection) -> str:
    return str(Path(connection.token_file).parent)


def test_command_changes_the_running_cluster(
    connection: Connection, capsys: pytest.CaptureFixture[str]
) -> None:
    arguments = ["sim", "do", "--directory", home(connection), "node", "pve3", "daemon", "down"]

    assert main.outcome(arguments) == 0
    assert capsys.readouterr().out == "node pve3: daemon down\n"


def test_unknown_command_is_refused_with_a_list(
    connection: Connection, capsys: pytest.CaptureFixture[str]
) -> None:
    assert main.outcome(["sim", "do", "--directory", home(connection), "nix"]) == 1
    assert "unknown command 'nix'. Valid commands: guest, node" in capsys.readouterr().err


def test_environment_connects_qlop_without_showing_the_token(connection: Connection) -> None:
    environment = simulator.environment(connection)

    assert environment["QLOP_API_TOKEN_ID"] == "root@pam!qlop"
    assert len(environment["QLOP_API_ENDPOINTS"].split()) == 3
    assert connection.token_secret not in " ".join(environment.values())


def test_node_runs_pveum_but_no_program_of_this_machine(connection, monkeypatch, capfd) -> None:
    lines = (
        "pveum user token add root@pam new",
        "pveum user token remove root@pam new && echo removed",
        "pveum user add",
        "uname",
    )
    monkeypatch.setattr(sys, "stdin", io.StringIO("\n".join(lines)))

    assert main.outcome(["sim", "node", "--directory", home(connection)]) == 127
    out, errors = capfd.readouterr()
    assert '"full-tokenid": "root@pam!new"' in out
    assert out.endswith("removed\n")
    assert "invalid or not simulated: pveum user add" in errors
    assert "uname: command not found" in errors


def test_shell_is_refused_without_a_workstation(connection, tmp_path, capsys) -> None:
    for directory in (home(connection), str(tmp_path / "empty")):
        assert main.outcome(["sim", "shell", "--directory", directory]) == 1
        assert capsys.readouterr().err.endswith(": qlop sim\n")


def test_variable_sets_the_simulated_network(connection: Connection, tmp_path: Path) -> None:
    file = tmp_path / "empty.yaml"
    file.touch()

    def loaded(text: str):
        environ = {**simulator.environment(connection), "QLOP_SIMULATED_NETWORK": text}
        return settings_file.load(file=file, environ=environ, overrides={}).settings

    assert loaded('{"socket": "/a", "address": "10.0.0.1"}').simulated_network.socket == Path("/a")
    with pytest.raises(settings_file.SettingsError, match="write JSON"):
        loaded("/a")


@pytest.mark.slow  # imports all of qlop
@pytest.mark.timeout(90)
def test_only_sim_and_demo_need_the_simulator_and_say_how_to_install_it() -> None:
    done = subprocess.run(
        [sys.executable, "-c", WITHOUT], capture_output=True, text=True, check=False
    )

    error = (
        "error: This command needs the simulated cluster, which is not installed. "
        "In qlop's source directory: pip install ./pvesim\n"
    )
    assert (done.returncode, done.stderr) == (0, error * 4)
    assert done.stdout.startswith("[1, 1, 1, 1]\n")
    assert "valid: 10 services" in done.stdout
