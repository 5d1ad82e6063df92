"""Commands read manifests in a separate process, with a time limit."""

from pathlib import Path

import pytest

from qlop.sources import files, tree_process
from tests.sources.dead_mount import hanging

pytestmark = [pytest.mark.real, pytest.mark.slow]  # starts a process


def test_result_is_the_same_as_in_this_process(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").write_text("a: 1\n")
    (tmp_path / "b.yaml").touch()

    assert tree_process.load(tmp_path) == files.load(tmp_path)


def test_dead_mount_is_reported_after_the_time_limit(tmp_path: Path) -> None:
    with hanging(tmp_path):
        tree = tree_process.load(tmp_path, deadline_s=0.5)

    (found,) = tree.findings
    assert found.message == f"Reading the manifests in {tmp_path} took more than 0.5 s."
    assert found.hint == "Check whether a network mount is down."


def test_python_modules_in_the_current_directory_are_not_imported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "pickle.py").write_text("raise SystemExit('this ran')\n")
    monkeypatch.chdir(tmp_path)

    (finding,) = tree_process.load(tmp_path).findings
    assert finding.code == "manifests-none"
