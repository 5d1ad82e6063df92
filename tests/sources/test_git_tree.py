"""The manifests of a commit are read like those of a directory."""

from pathlib import Path

import pytest

from qlop.sources import files, git_tree
from qlop.sources.git_tree import GitSource
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, Clone

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs several times


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    return git_server.clone(tmp_path)


def of(clone: Clone, path: str = "", revision: str = "HEAD") -> GitSource:
    return GitSource(repository=clone.directory, path=path, revision=revision, is_of_user=True)


def test_commit_and_directory_have_the_same_manifests(clone: Clone) -> None:
    clone.push(
        {
            "site/cluster.yaml": CLUSTER,
            "site/wards/naïve name.yml": "a: 1\n",
            "site/copy.yaml": CLUSTER,
            "site/README.md": "Read me.\n",
            "site/.hidden/a.yaml": "a: 1\n",
            "site/large.yaml": "#" * (1024**2 + 1),
            "other.yaml": "a: 1\n",
        }
    )
    expected = files.load(clone.directory / "site")

    found = git_tree.load(of(clone, "site"))

    assert {file.path: file.content for file in found.files} == {
        file.path: file.content for file in expected.files
    }
    assert {file.path: file.size_bytes for file in found.files} == {
        file.path: file.size_bytes for file in expected.files
    }
    assert found.findings == ()


def test_entries_that_may_hide_manifests_are_errors(clone: Clone) -> None:
    site = clone.directory / "site"
    site.mkdir()
    (site / "README").symlink_to("notes.txt")
    (site / "wards").symlink_to("../wards")
    clone.push({"wards/a.yaml": "a: 1\n"})
    (site / "db.yaml").symlink_to("renamed.yaml")
    first = clone.push({"site/cluster.yaml": CLUSTER, "site/notes.txt": "-", "site/e.yaml": ""})
    clone.git("update-index", "--add", "--cacheinfo", f"160000,{first},site/module")
    clone.git("commit", "--quiet", "-m", "Add a submodule")

    found = git_tree.load(of(clone, "site")).findings

    assert {(one.code, one.origin.file) for one in found if one.origin is not None} == {
        ("manifest-outside", "wards"),
        ("manifest-unreadable", "db.yaml"),
        ("manifest-empty", "e.yaml"),
        ("manifest-submodule", "module"),
    }


@pytest.mark.parametrize(
    ("path", "revision", "code"),
    [
        pytest.param("site", "HEAD", "manifests-none", id="no-manifests"),
        pytest.param("sites", "HEAD", "manifests-missing", id="no-such-directory"),
        pytest.param("", "no-branch", "git-no-revision", id="no-such-branch"),
        pytest.param("", git_tree.NEWEST, "git-not-fetched", id="not-fetched"),
    ],
)
def test_missing_manifests_are_an_error(clone: Clone, path: str, revision: str, code: str) -> None:
    clone.push({"site/notes.txt": "-"})

    found = git_tree.load(of(clone, path, revision))

    assert [one.code for one in found.findings] == [code]
    assert found.files == ()


def test_files_that_look_like_manifests_are_read_or_reported(clone: Clone) -> None:
    (clone.directory / "db.txt").write_text(f"# Saved by Notepad\n{CLUSTER}", encoding="utf-16")
    pages = {"README.md": f"# Example\n\n```yaml\n{CLUSTER}```\n", ".old.yaml.txt": CLUSTER}
    clone.push({"a.YAML": CLUSTER, "b.Yml": CLUSTER, "web.yaml.txt": "a", "c": CLUSTER, **pages})

    for tree in (git_tree.load(of(clone)), files.load(clone.directory)):
        assert [file.path for file in tree.files] == ["a.YAML", "b.Yml"]
        assert [(one.severity.value, one.hint.partition(";")[0]) for one in tree.findings] == [
            ("warning", f"rename it to {name}.yaml") for name in ("c", "db", "web")
        ]

    clone.push({"a.YAML": None, "b.Yml": None})
    for tree in (git_tree.load(of(clone)), files.load(clone.directory)):
        assert [one.code for one in tree.findings] == [
            "manifests-none",
            *["manifest-not-read"] * 3,
        ]
