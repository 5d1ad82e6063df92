"""A directory, a clone and its commit are read by the same rules."""

import os
import shutil
import tempfile
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from qlop.model.desired.manifest_files import LFS_POINTER, SourceTree
from qlop.model.messages.finding import Severity
from qlop.sources import files, git_tree, tree_walk, work_tree
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, Clone

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs several times

SUBMODULE = "a submodule"


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    clone = git_server.clone(tmp_path)
    clone.push({"cluster.yaml": CLUSTER})
    return clone


def create(top: Path, contents: dict[str, str]) -> None:
    """Create files. The content ``-> TARGET`` makes a symlink."""
    for name, content in contents.items():
        path = top / name
        is_blocked = any(above.is_symlink() or above.is_file() for above in path.parents)
        if is_blocked or os.path.lexists(path):
            continue
        path.parent.mkdir(parents=True, exist_ok=True)
        if content.startswith("-> "):
            os.symlink(content[3:], path)  # noqa: PTH211 - the exact text
        elif content == SUBMODULE:
            path.mkdir()
            other = Clone(path, path)
            other.git("init", "--quiet")
            other.git("commit", "--quiet", "--allow-empty", "-m", "Begin")
        else:
            path.write_text(content)


def committed(clone: Clone, folder: str = "") -> SourceTree:
    """Commit everything, and read it as the daemon does."""
    clone.git("add", "--all")
    clone.git("commit", "--quiet", "--allow-empty", "-m", "Change")
    repository = clone.directory / ".git"
    return git_tree.load(git_tree.GitSource(repository=repository, path=folder, revision="HEAD"))


def errors(tree: SourceTree) -> list[tuple[str, str]]:
    failed = [finding for finding in tree.findings if finding.severity is Severity.ERROR]
    return [(finding.code, finding.origin.file if finding.origin else "") for finding in failed]


def answer(tree: SourceTree) -> object:
    return tree.files, errors(tree)


def paths(tree: SourceTree) -> list[str]:
    return [file.path for file in tree.files]


NAMES = st.sampled_from(["a.yaml", "b.yml", "c.txt", "d", "e", ".h", "provision", "ü\n.yaml"])
STEPS = NAMES | st.sampled_from(["..", "..", ".", "site", "_shared"])
PATHS = st.builds(
    lambda start, names: "/".join([*start, *names]),
    st.sampled_from([["clusters/site"]] * 4 + [["clusters/_shared"], ["clusters"], []]),
    st.lists(NAMES, min_size=1, max_size=2),
)
LINKS = st.lists(STEPS, min_size=1, max_size=3).map(lambda steps: f"-> {'/'.join(steps)}")
CONTENTS = st.one_of(
    st.sampled_from(["a: 1\n", "a: 2\n", "a: 3\n", "", SUBMODULE, "-> /", "-> ../../.."]),
    NAMES.map(lambda name: f"-> {name}"),
    LINKS,
)


@settings(max_examples=60, deadline=None)
@given(
    contents=st.dictionaries(PATHS, CONTENTS, max_size=8),
    ignored=st.sampled_from(["", "", "b.yml", "c.txt", "d/", ".h"]),
    folder=st.sampled_from(["", "clusters/site"]),
)
@example({"d/c.txt": "a", "e": "-> d"}, "c.txt", "")
@example({"c.txt": "a", "clusters/site/e": "-> ../../c.txt"}, "c.txt", "clusters/site")
@example({"c.txt": "a", "clusters/site/e": "-> ../../c.txt"}, "", "clusters/site")
@example({"clusters/_shared": "-> site"}, "", "clusters/site")
@example({".h": SUBMODULE, "e": "-> .h/d"}, "", "")
def test_clone_has_the_answer_of_its_commit(contents, ignored, folder):
    with tempfile.TemporaryDirectory() as directory:
        clone = Clone(Path(directory), Path(directory))
        clone.git("init", "--quiet")
        create(
            clone.directory, {"clusters/site/z.yaml": CLUSTER, ".gitignore": ignored} | contents
        )
        root = clone.directory / folder
        plain, before = files.load(root), work_tree.load(root)

        commit = committed(clone, folder)

        assert answer(before) == answer(work_tree.load(root)) == answer(commit)
        if not ignored and SUBMODULE not in contents.values():
            # Only the file system knows what is outside of the repository.
            assert plain.files == commit.files
            assert [path for _, path in errors(plain)] == [path for _, path in errors(commit)]


def test_links_to_files_and_folders_are_followed(clone):
    role = "provision/roles/web/vars"
    create(
        clone.directory,
        {
            f"{role}/RedHat.yml": "package: httpd\n",
            f"{role}/Rocky.yml": "-> RedHat.yml",
            "manual/photos/switch.txt": "A photo.",
            "photos": "-> manual/photos/",
            ".store/1/web.yaml": "a: 1\n",
            ".store/now": "-> 1",
            "wards": "-> .store/now/../now",
        },
    )

    for tree in (files.load(clone.directory), work_tree.load(clone.directory), committed(clone)):
        assert tree.findings == ()
        assert {file.path: file.content for file in tree.files} == {
            "cluster.yaml": CLUSTER.encode(),
            f"{role}/RedHat.yml": b"package: httpd\n",
            f"{role}/Rocky.yml": b"package: httpd\n",
            "wards/web.yaml": b"a: 1\n",
        }


def test_links_work_in_the_shared_directory_but_reach_no_other_cluster(clone):
    create(
        clone.directory / "clusters",
        {
            "_shared/provision/a.sh": "true",
            "_shared/provision/b.sh": "-> a.sh",
            "a/cluster.yaml": CLUSTER,
            "a/README": "-> ../../.about",
            "a/other.yaml": "-> ../ab/cluster.yaml",
            "ab/cluster.yaml": CLUSTER,
            "../.about": CLUSTER,
        },
    )
    root = clone.directory / "clusters/a"

    for tree in (files.load(root), work_tree.load(root), committed(clone, "clusters/a")):
        assert paths(tree) == ["provision/a.sh", "provision/b.sh", "cluster.yaml"]
        assert [finding.message.split()[0] for finding in tree.findings] == ["other.yaml"]
    shared = committed(clone, "clusters/_shared")
    assert paths(shared) == ["provision/a.sh", "provision/b.sh"]
    assert tree_walk.folders_of("clusters/_shared") == ["clusters/_shared"]


@pytest.mark.parametrize(
    ("contents", "error"),
    [
        pytest.param(
            {"a": "-> b", ".b": "-> a", "b": "-> .b"}, "manifest-unreadable", id="circle"
        ),
        pytest.param({"a": "-> gone"}, "manifest-unreadable", id="dangling"),
        pytest.param({"a": "-> cluster.yaml/b"}, "manifest-unreadable", id="through-a-file"),
        pytest.param({"a": "-> ."}, "manifest-loop", id="own-folder"),
        pytest.param({"a": "-> .."}, "manifest-outside", id="above"),
        pytest.param({"a": "-> /"}, "manifest-outside", id="absolute"),
        pytest.param({"a.yaml": LFS_POINTER.decode()}, "lfs-pointer", id="lfs"),
    ],
)
def test_bad_entry_has_the_same_error_everywhere(clone, contents, error):
    create(clone.directory, contents)

    for tree in (files.load(clone.directory), work_tree.load(clone.directory), committed(clone)):
        assert errors(tree)[0] == (error, next(iter(contents)))


@pytest.mark.timeout(60)
def test_links_that_multiply_files_are_refused(clone):
    for level in range(20):
        create(clone.directory, {f".{level}/{name}": f"-> ../.{level + 1}" for name in "abcd"})
    create(clone.directory, {"all": "-> .0", ".20/a.yaml": "a: 1\n"})

    for tree in (files.load(clone.directory), work_tree.load(clone.directory), committed(clone)):
        assert errors(tree) == [("manifests-too-many", "")]


def test_each_link_to_a_file_adds_its_size(clone):
    create(clone.directory, {f"{number}.yaml": "-> .large" for number in range(40)})
    create(clone.directory, {".large": "#" * 1024**2})

    for tree in (files.load(clone.directory), work_tree.load(clone.directory), committed(clone)):
        assert errors(tree) == [("manifests-too-large", "")]


def test_clone_refuses_what_only_works_in_a_directory(clone):
    top = clone.directory
    create(top, {"roles/web": SUBMODULE, "a.yaml": f"-> {top}/cluster.yaml"})
    create(top, {"roles/web/b.yaml": "a: 1\n"})
    refused = [("manifest-outside", "a.yaml"), ("manifest-submodule", "roles/web")]

    assert errors(files.load(top)) == []
    assert len(work_tree.load(top).findings) == len(refused)
    assert errors(work_tree.load(top)) == errors(committed(clone)) == refused


def test_directory_that_is_a_symlink_is_missing_in_a_commit(clone, tmp_path):
    create(clone.directory, {"real/cluster.yaml": CLUSTER, "site": "-> real"})
    (tmp_path / "shortcut").symlink_to(clone.directory / "real")

    before = work_tree.load(clone.directory / "site")

    assert errors(before) == errors(committed(clone, "site")) == [("manifests-missing", "")]
    assert paths(work_tree.load(tmp_path / "shortcut")) == ["cluster.yaml"]


def test_ignored_files_are_named_and_not_read(clone):
    create(clone.directory, {f"provision/{number}.key": "a" for number in range(7)})
    create(clone.directory, {".gitignore": "*.key\n*.log\ncluster.yaml\n", "run.log": "a"})

    tree = work_tree.load(clone.directory)

    (warning,) = tree.findings
    assert warning.message.endswith("provision/3.key, provision/4.key, and 2 more")
    assert paths(tree) == ["cluster.yaml"]
    clone.git("add", "--force", "provision")  # The way that the hint describes.
    assert work_tree.load(clone.directory).findings == ()


def test_files_of_lfs_are_read_as_their_pointers(clone):
    attributes = "*.bin filter=lfs\nbig.yaml filter=lfs\ncluster.yaml -filter\n"
    create(clone.directory, {".gitattributes": attributes, "big.yaml": "a: 1\n"})
    create(clone.directory, {"provision/a.bin": "data", "provision/empty.bin": ""})

    tree = work_tree.load(clone.directory)

    assert errors(tree) == [("lfs-pointer", "big.yaml")]
    assert [file.content for file in tree.files] == [CLUSTER.encode(), LFS_POINTER, b""]
    assert tree.findings[-1].message.endswith(": big.yaml, provision/a.bin, provision/empty.bin")


def test_edits_that_are_not_staged_are_read(clone):
    clone.push({"gone.yaml": "a: 1\n", "d": "A file.", "e/a.yaml": "a: 1\n"})
    (clone.directory / "gone.yaml").unlink()
    (clone.directory / "d").unlink()
    shutil.rmtree(clone.directory / "e")
    create(clone.directory, {"d/a.yaml": "a: 2\n", "d/b.yaml": "a: 3\n", "e": "-> d"})

    tree = work_tree.load(clone.directory)

    assert paths(tree) == ["cluster.yaml", "d/a.yaml", "d/b.yaml", "e/a.yaml", "e/b.yaml"]
    assert answer(tree) == answer(committed(clone))


def test_directory_that_is_no_part_of_a_clone_is_read_as_it_is(clone, tmp_path):
    create(tmp_path, {"plain/a.yaml": "a: 1\n", "clone/own/a.yaml": "a: 1\n"})
    create(clone.directory, {".gitignore": "own/"})

    for root in (tmp_path / "plain", clone.directory / "own", clone.directory / "cluster.yaml"):
        assert work_tree.load(root) == files.load(root)


def test_clone_that_git_cannot_read_has_a_warning(clone):
    (clone.directory / ".git/index").write_text("damaged")

    tree = work_tree.load(clone.directory)

    assert paths(tree) == ["cluster.yaml"]
    assert [finding.code for finding in tree.findings] == [work_tree.DIFFERS]


def test_forged_names_in_a_commit_are_not_read(clone):
    inner = clone.git("rev-parse", "HEAD^{tree}")
    forged = clone.directory.parent / "tree"
    forged.write_bytes(
        b"".join(b"40000 %b\0%b" % (n, bytes.fromhex(inner)) for n in (b"..", b"/"))
    )
    tree = clone.git("hash-object", "-t", "tree", "--literally", "-w", str(forged))
    commit = clone.git("commit-tree", "-m", "Forge", tree)

    source = git_tree.GitSource(repository=clone.directory / ".git", revision=commit)

    assert errors(git_tree.load(source)) == [("manifests-none", "")]
