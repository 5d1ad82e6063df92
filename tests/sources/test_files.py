"""All manifests are read in the state of one moment. Unreadable files are errors."""

import errno
import os
from pathlib import Path

import pytest

from qlop.model.desired.manifest_files import MAX_FILE_BYTES, SourceFile, SourceTree
from qlop.model.messages.finding import Severity
from qlop.sources import files, tree_walk


def create(root: Path, *paths: str) -> None:
    for path in paths:
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(f"# {path}\n")


def source(path: str) -> SourceFile:
    content = f"# {path}\n".encode()
    return SourceFile(path=path, content=content, size_bytes=len(content))


def codes(tree: SourceTree) -> list[str]:
    assert all(finding.severity is Severity.ERROR for finding in tree.findings)
    return [finding.code for finding in tree.findings]


def test_only_manifests_are_read_from_all_subdirectories(tmp_path: Path) -> None:
    create(tmp_path, "a.yaml", "b/c/d.yml", "README.md", ".git/x.yaml", "e.yaml~", ".f.yaml")

    tree = files.load(tmp_path)

    assert tree == SourceTree(
        root=str(tmp_path), files=(source("a.yaml"), source("b/c/d.yml")), findings=()
    )


def test_missing_and_empty_directories_are_different_errors(tmp_path: Path) -> None:
    assert codes(files.load(tmp_path / "none")) == ["manifests-missing"]
    assert codes(files.load(tmp_path)) == ["manifests-none"]


def test_file_instead_of_a_directory_is_an_error(tmp_path: Path) -> None:
    create(tmp_path, "a.yaml")

    assert codes(files.load(tmp_path / "a.yaml")) == ["manifests-missing"]


def test_symlink_loop_is_an_error_and_other_files_are_read(tmp_path: Path) -> None:
    create(tmp_path, "a.yaml", "b/c.yaml")
    (tmp_path / "b" / "up").symlink_to(tmp_path)

    tree = files.load(tmp_path)

    assert codes(tree) == ["manifest-loop"]
    assert [file.path for file in tree.files] == ["a.yaml", "b/c.yaml"]


def test_symlinks_within_the_directory_are_followed(tmp_path: Path) -> None:
    """A Kubernetes ConfigMap is mounted in this way. The directory itself may be a symlink."""
    create(tmp_path, "real/..data/a.yaml", "real/b/c.yaml")
    (tmp_path / "real" / "a.yaml").symlink_to(Path("..data", "a.yaml"))
    (tmp_path / "real" / "d").symlink_to(tmp_path / "real" / "b")
    (tmp_path / "root").symlink_to(tmp_path / "real")

    tree = files.load(tmp_path / "root")

    assert [file.path for file in tree.files] == ["a.yaml", "b/c.yaml", "d/c.yaml"]
    assert tree.findings == ()


def test_symlink_to_another_directory_is_an_error_and_not_read(tmp_path: Path) -> None:
    create(tmp_path, "secret", "elsewhere/a.yaml", "root/b.yaml")
    (tmp_path / "root" / "c.yaml").symlink_to(tmp_path / "secret")
    (tmp_path / "root" / "d").symlink_to(tmp_path / "elsewhere")
    (tmp_path / "root" / "e").symlink_to("/")
    (tmp_path / "root" / "notes.txt").symlink_to(tmp_path / "secret")

    tree = files.load(tmp_path / "root")

    assert codes(tree) == ["manifest-outside"] * 3
    assert [file.path for file in tree.files] == ["b.yaml"]


def test_directory_with_too_many_files_of_any_kind_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(tree_walk, "ENTRIES_MAX", 2)
    create(tmp_path, "a.yaml", "b.txt", "c/d.txt")

    assert codes(files.load(tmp_path)) == ["manifests-too-many"]


@pytest.mark.parametrize("target", ["a.yaml", "nowhere"])
def test_symlink_to_a_missing_file_is_an_error(tmp_path: Path, target: str) -> None:
    (tmp_path / "a.yaml").symlink_to(tmp_path / target)

    (finding,) = files.load(tmp_path).findings

    assert finding.code == "manifest-unreadable"
    assert finding.hint == (
        f"a symlink to {tmp_path / target}, which does not exist: correct or remove it"
    )


def test_broken_symlink_is_an_error_because_it_may_be_a_directory(tmp_path: Path) -> None:
    create(tmp_path, "a.yaml")
    (tmp_path / "wards").symlink_to("renamed")

    assert codes(files.load(tmp_path)) == ["manifest-unreadable"]


@pytest.mark.parametrize(
    ("number", "code"),
    [
        (errno.EACCES, "manifest-unreadable"),
        (errno.ESTALE, "manifest-unreadable"),
        (errno.ENOENT, "manifests-changing"),
    ],
)
def test_unreachable_directory_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int, code: str
) -> None:
    def lstat(path: str) -> os.stat_result:
        if path.endswith("/wards"):
            raise OSError(number, os.strerror(number))
        return os.stat(path, follow_symlinks=False)  # noqa: PTH116

    create(tmp_path, "a.yaml", "wards/b.yaml")
    with monkeypatch.context() as patch:
        patch.setattr(os, "lstat", lstat)

        assert codes(files.load(tmp_path)) == [code]


def test_fifo_is_an_error(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "a.yaml")

    assert codes(files.load(tmp_path)) == ["manifest-unreadable"]


def test_empty_file_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "a.yaml").touch()

    assert codes(files.load(tmp_path)) == ["manifest-empty"]


def test_content_of_a_huge_file_is_not_read(tmp_path: Path) -> None:
    with (tmp_path / "a.yaml").open("wb") as stream:
        stream.truncate(20 * 1024**2)

    (file,) = files.load(tmp_path).files

    assert file == SourceFile(path="a.yaml", content=b"", size_bytes=20 * 1024**2)
    assert file.size_bytes > MAX_FILE_BYTES


def test_too_deep_directory_is_an_error(tmp_path: Path) -> None:
    create(tmp_path, "/".join(["d"] * 40) + "/a.yaml")

    assert codes(files.load(tmp_path)) == ["manifest-depth"]


def test_too_many_manifests_are_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "MAX_FILES", 2)
    create(tmp_path, "a.yaml", "b.yaml", "c.yaml")

    assert codes(files.load(tmp_path)) == ["manifests-too-many"]


def test_too_large_manifests_are_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "TOTAL_BYTES_MAX", 10)
    create(tmp_path, "a.yaml", "b.yaml")

    assert codes(files.load(tmp_path)) == ["manifests-too-large"]


class ChangingDirectory:
    """Creates a file in a directory each time when a file is opened, ``times`` times."""

    def __init__(self, root: Path, times: int) -> None:
        self.root = root
        self.remaining = times

    def open(self, path: Path, flags: int) -> int:
        if self.remaining:
            self.remaining -= 1
            create(self.root, f"new-{self.remaining}.yaml")
        return os_open(path, flags)


os_open = os.open


def test_directory_that_changes_is_read_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create(tmp_path, "a.yaml")
    monkeypatch.setattr(os, "open", ChangingDirectory(tmp_path, 2).open)

    tree = files.load(tmp_path)

    assert [file.path for file in tree.files] == ["a.yaml", "new-0.yaml", "new-1.yaml"]
    assert tree.findings == ()


def test_directory_that_always_changes_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create(tmp_path, "a.yaml")
    monkeypatch.setattr(os, "open", ChangingDirectory(tmp_path, 1000).open)

    assert codes(files.load(tmp_path)) == ["manifests-changing"]


def test_directory_is_read_again_if_a_file_disappears(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    create(tmp_path, "a.yaml", "b.yaml")

    def remove_and_open(path: Path, flags: int) -> int:
        (tmp_path / "b.yaml").unlink(missing_ok=True)
        return os_open(path, flags)

    monkeypatch.setattr(os, "open", remove_and_open)

    assert files.load(tmp_path).files == (source("a.yaml"),)
