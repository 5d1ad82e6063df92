"""A settings file that can't be used never leads to the daemon of the default settings."""

import pytest
from typer.main import get_command

from qlop.adapters.system import paths
from qlop.cli import main
from qlop.cli.client import thin_client
from tests.cli.client.test_daemon_client import with_daemon


@pytest.fixture(autouse=True)
def _own_defaults(monkeypatch, tmp_path):
    monkeypatch.setattr(paths, "JOURNAL", tmp_path / "journal.sqlite3")
    monkeypatch.setattr(paths, "SETTINGS", tmp_path / "default.yaml")
    monkeypatch.setattr(paths, "DESIRED_STATE", tmp_path / "desired")
    monkeypatch.setenv("QLOP_SOCKET", str(tmp_path / "qlop.sock"))
    monkeypatch.chdir(tmp_path)


def with_config(command, words=()):
    if any("--config" in one.opts for one in command.params):
        yield words
    for name, inner in getattr(command, "commands", {}).items():
        yield from with_config(inner, (*words, name))


def test_each_command_refuses_a_missing_file(capsys):
    commands = {*with_config(get_command(main.application()))} - {("setup",), ("doctor",)}

    assert ("suspend",) in commands
    for words in sorted(commands):
        assert main.outcome([*words, "-c", "typo.yaml"]) == 1, words
        assert "typo.yaml: the settings can't be read" in capsys.readouterr().err, words


@pytest.mark.real
@pytest.mark.parametrize("name", ["typo.yaml", "folder", "broken.yaml"])
def test_running_daemon_gets_no_question_and_no_order(tmp_path, monkeypatch, capsys, name):
    (tmp_path / "folder").mkdir()
    (tmp_path / "broken.yaml").write_text("journal: other.sqlite3\napi: [\n")

    def commands(_):
        assert thin_client.answer(["status"]) == 0
        assert thin_client.answer(["status", "-c", name]) is None
        monkeypatch.setenv("QLOP_CONFIG", name)
        assert thin_client.answer(["status"]) is None
        return main.outcome(["suspend", "--all", "--reason", "test"])

    assert with_daemon(tmp_path, commands) == 1
    assert name in capsys.readouterr().err


def test_doctor_fails_and_names_the_file(capsys):
    assert main.outcome(["doctor", "-c", "typo.yaml"]) == 1
    assert "typo.yaml" in capsys.readouterr().out
