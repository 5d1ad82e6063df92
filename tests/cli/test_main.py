"""Every error is one line and has the right exit code, without a traceback."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from pvesim.accidents import commands as accidents
from qlop.cli import main
from qlop.ports import ErrorKind, PortError
from qlop.version import full_version
from tests.scenarios.story import HOSPITAL

GOOD = HOSPITAL


@pytest.fixture(autouse=True)
def _no_settings(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in os.environ:
        if name.startswith("QLOP_"):
            monkeypatch.delenv(name)
    empty = tmp_path / "qlop.yaml"
    empty.touch()
    monkeypatch.setenv("QLOP_CONFIG", str(empty))
    monkeypatch.setenv("QLOP_WEB_LISTEN", "127.0.0.1:1")


def test_good_manifests_are_valid(capsys: pytest.CaptureFixture[str]) -> None:
    code = main.outcome(["validate", str(GOOD)])

    assert code == 0
    assert capsys.readouterr().out == f"valid: 8 services, 10 guests in {GOOD}\n"


def test_bad_manifests_are_invalid(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "desired").mkdir()
    (tmp_path / "desired" / "a.yaml").write_text("kind: Sevice\n")

    code = main.outcome(["validate", str(tmp_path / "desired"), "--json"])

    document = json.loads(capsys.readouterr().out)
    assert code == 1
    assert not document["valid"]
    assert any(finding["file"] == "a.yaml" for finding in document["findings"])


def test_validate_uses_the_directory_in_the_settings(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("QLOP_DESIRED_STATE", str(tmp_path / "none"))

    assert main.outcome(["validate"]) == 1
    assert "none does not exist" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("arguments", "code", "message"),
    [
        pytest.param(["plan", "--nix"], 64, "No such option: --nix", id="unknown-option"),
        pytest.param(["plam"], 64, "No such command 'plam'", id="unknown-command"),
        pytest.param(["plan", "--set", "x"], 64, "write SETTING=VALUE", id="bad-override"),
        pytest.param(
            ["status", "--set", "api.token_secret=x"], 64, "is not allowed", id="secret-argument"
        ),
        pytest.param(["plan"], 1, "api.endpoints is missing", id="no-settings"),
        pytest.param(["status"], 1, "api.endpoints is missing", id="no-daemon-no-settings"),
        pytest.param(
            ["history", "--set", "journal=/nowhere/j"],
            1,
            "/nowhere/j: no journal exists",
            id="no-journal",
        ),
        pytest.param(
            ["apply", "--plan", "/nowhere/plan", "--set", "api.endpoints=x"],
            1,
            "api.token_id is missing",
            id="no-token",
        ),
        pytest.param(
            ["sim", "do", "--directory", "/nowhere", "node pve2 down"],
            1,
            "No simulated cluster runs in /nowhere.\n  Start one in another terminal: qlop sim",
            id="no-simulated-cluster",
        ),
        pytest.param(
            ["demo", "--desired-state", "/nowhere"],
            1,
            "error: no manifests in /nowhere",
            id="no-manifests-for-the-demo",
        ),
    ],
)
def test_error_is_one_line_on_standard_error(
    arguments: list[str], code: int, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    found = main.outcome(arguments)

    shown = capsys.readouterr()
    assert found == code
    assert message in shown.err
    assert "Traceback" not in shown.err
    assert shown.out == ""


def test_command_without_arguments_shows_the_help(capsys: pytest.CaptureFixture[str]) -> None:
    assert main.outcome([]) == 64
    shown = capsys.readouterr()
    assert "Usage: qlop" in shown.out + shown.err
    assert "error:" not in shown.err
    assert main.outcome(["--help"]) == 0


def test_version_is_shown(capsys: pytest.CaptureFixture[str]) -> None:
    assert main.outcome(["--version"]) == 0
    assert capsys.readouterr().out == f"qlop {full_version()}\n"


def test_schema_is_json(capsys: pytest.CaptureFixture[str]) -> None:
    assert main.outcome(["schema"]) == 0
    assert "$schema" in json.loads(capsys.readouterr().out)


@pytest.mark.slow  # starts a Python
@pytest.mark.real
@pytest.mark.timeout(90)
def test_module_runs_as_a_program() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "qlop", "validate", str(GOOD)],
        capture_output=True,
        text=True,
        check=False,
    )

    assert (done.returncode, done.stderr) == (0, "")


@pytest.mark.slow  # starts a Python
@pytest.mark.real
@pytest.mark.timeout(90)
def test_program_without_arguments_shows_its_commands() -> None:
    done = subprocess.run(
        [sys.executable, "-m", "qlop"], capture_output=True, text=True, check=False
    )

    assert done.returncode == 64
    assert (done.stdout + done.stderr).startswith("Usage: qlop COMMAND")


def test_errors_of_several_tasks_have_a_line_each(capsys: pytest.CaptureFixture[str]) -> None:
    group = ExceptionGroup(
        "tasks",
        [
            PortError(ErrorKind.DENIED, "invalid token"),
            ExceptionGroup("more", [FileNotFoundError(2, "No such file", "/x")]),
        ],
    )

    for error in main.leaves(group):
        main.show_error(error)

    assert capsys.readouterr().err == ("error: invalid token\nerror: /x: No such file\n")


def test_bug_ends_with_what_a_person_can_do(capsys: pytest.CaptureFixture[str]) -> None:
    main.report_bug(KeyError, KeyError("x"), None)

    assert capsys.readouterr().err == (
        "error: this is a bug in qlop: KeyError: 'x'\n  run it again with --debug and report what it prints\n"
        "  `qlop doctor` prints a bug report. If the bug began after an order, `qlop revoke` lists the orders.\n"
    )


def test_command_line_keeps_the_report_of_bugs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.excepthook", main.report_bug)

    assert main.outcome(["schema", "--help"]) == 0
    assert main.sys.excepthook is main.report_bug


def test_accidents_are_listed_without_a_running_simulator(
    capsys: pytest.CaptureFixture[str],
) -> None:
    assert main.outcome(["sim", "do", "--directory", "/nowhere", "help"]) == 0
    assert capsys.readouterr().out == accidents.help_text().rstrip() + "\n"
