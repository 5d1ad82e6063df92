"""``qlop token`` prints a token once, and stores only its hash."""

from pathlib import Path

import pytest

from qlop.cli import main
from qlop.web.authorization import Right, Token, digest_of
from qlop.web.tokens import Tokens


@pytest.mark.parametrize(
    ("options", "right"),
    [([], Right.READ), (["--operate"], Right.OPERATE)],
    ids=["read", "operate"],
)
def test_token_is_created_once_for_a_name(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], options: list[str], right: Right
) -> None:
    directory = tmp_path / "tokens"
    setting = ["--set", f"web.tokens={directory}"]

    assert main.outcome(["token", "grafana", *options, *setting]) == 0
    printed = capsys.readouterr().out.strip()
    again = main.outcome(["token", "grafana", *setting])

    assert Tokens(directory=directory, common=None, now=float).valid() == [
        Token(name="grafana", right=right, digest=digest_of(printed))
    ]
    assert again == 1
    assert "already has a token" in capsys.readouterr().err


def test_name_with_a_path_is_refused(tmp_path: Path) -> None:
    assert main.outcome(["token", "../ani", "--set", f"web.tokens={tmp_path}"]) == 64


@pytest.mark.parametrize("word", ["list", "help", "revoke", "Delete"])
def test_guessed_subcommand_creates_no_token(tmp_path, capsys, word):
    directory = tmp_path / "tokens"

    assert main.outcome(["token", word, "--set", f"web.tokens={directory}"]) == 1
    assert f"ls {directory}" in capsys.readouterr().err
    assert not directory.exists()
