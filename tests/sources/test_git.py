"""An unfinished git command is recognised by the files that it creates."""

from pathlib import Path

import pytest

from qlop.sources import files, git


@pytest.mark.parametrize(
    "name", ["index.lock", "BISECT_LOG", "rebase-merge", "rebase-apply", "MERGE_HEAD"]
)
def test_unfinished_command_is_found_from_a_subdirectory(tmp_path: Path, name: str) -> None:
    root = tmp_path / "desired-state"
    root.mkdir()
    (tmp_path / ".git").mkdir()
    assert git.unfinished_work(root) == ""

    (tmp_path / ".git" / name).touch()

    assert str(tmp_path / ".git" / name) in git.unfinished_work(root)


def test_unfinished_command_is_found_in_a_linked_work_tree(tmp_path: Path) -> None:
    directory = tmp_path / "repository" / "worktrees" / "site"
    directory.mkdir(parents=True)
    root = tmp_path / "site"
    root.mkdir()
    (root / ".git").write_text(f"gitdir: {directory}\n")
    (directory / "index.lock").touch()

    assert "a git command is running" in git.unfinished_work(root)


def test_unfinished_command_is_part_of_the_result(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("a: b\n")
    (tmp_path / ".git").mkdir()
    (tmp_path / ".git" / "index.lock").touch()

    assert "a git command is running" in files.load(tmp_path).busy
