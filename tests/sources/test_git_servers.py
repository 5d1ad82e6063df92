"""A fetch delivers the commit of the server, whatever its history and object format, or it fails."""

import asyncio
import os
import shutil
from pathlib import Path

import pytest

from qlop.adapters.settings.git import GitSettings
from qlop.cli.setup import repository
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.model.desired.manifest_files import SourceTree
from qlop.sources import git_hints, git_tree
from qlop.sources.git_command import GitError
from qlop.sources.write.git_writer import GitWriter
from tests.adapters.remote import sshd
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, Clone
from tests.sources.test_git_mirror import fetch, mirror_of, refusal, text_of

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs several times


def begun(directory: Path, object_format: str = "sha1") -> Clone:
    shutil.rmtree(directory / "people", ignore_errors=True)
    clone = git_server.clone(directory / "people", object_format)
    clone.push({"cluster.yaml": CLUSTER}, "Begin")
    return clone


def wrap_git(directory: Path, monkeypatch: pytest.MonkeyPatch, before: str) -> None:
    """Let a shell command run before each git."""
    program = directory / "bin" / "git"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\n{before}\nexec {shutil.which("git")} "$@"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")


def test_commit_of_a_shallow_server_is_used_also_after_a_move(tmp_path):
    clone = begun(tmp_path)
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    clone.make_server_shallow()

    commit = clone.push({"a.yaml": "a: 1\n"})

    assert (fetch(mirror).commit, text_of(mirror)["a.yaml"]) == (commit, "a: 1\n")
    moved = mirror_of(tmp_path, tmp_path / "away.git")
    with pytest.raises(GitError):
        fetch(moved)
    assert text_of(moved) == text_of(mirror)


def test_ref_that_git_refuses_without_an_error_is_no_success(tmp_path, monkeypatch):
    clone = begun(tmp_path)
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    clone.make_server_shallow()
    drop = 'for word; do shift; [ "$word" = --update-shallow ] || set -- "$@" "$word"; done'
    wrap_git(tmp_path, monkeypatch, drop)

    assert str(refusal(mirror)) == "Git has not delivered the commit of the server."


@pytest.mark.parametrize("default", ["sha1", "sha256"])
@pytest.mark.parametrize("protocol", [0, 2])
def test_copy_follows_the_object_format_of_the_server(tmp_path, monkeypatch, default, protocol):
    before = f'export GIT_DEFAULT_HASH={default}; set -- -c protocol.version={protocol} "$@"'
    wrap_git(tmp_path, monkeypatch, before)
    for object_format, digits in [("sha256", 64), ("sha1", 40), ("sha256", 64)]:
        clone = begun(tmp_path, object_format)
        commit = clone.push({"a.yaml": f"a: {digits}\n"})
        mirror = mirror_of(tmp_path, clone.origin)

        assert (fetch(mirror).commit, len(commit)) == (commit, digits)
        assert text_of(mirror)["a.yaml"] == f"a: {digits}\n"


def test_sha256_repository_is_planned_written_repaired_and_inherited(tmp_path):
    clone = begun(tmp_path, "sha256")
    writer = GitWriter(GitSettings(url=str(clone.origin)), tmp_path / "writer")

    async def editor(_: SourceTree) -> ManifestEdit:
        return ManifestEdit(file="a.yaml", content=b"a: 1\n", author="", subject="Add a")

    commit = asyncio.run(writer.write(editor))
    asked = asyncio.run(mirror_of(tmp_path / "asked", clone.origin).ask(str(commit)[:12]))
    assert asked.revision == commit

    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    (mirror.source.repository / "config").write_text("[")
    assert fetch(mirror).commit == commit

    moved = mirror_of(tmp_path, tmp_path / "away.git")
    with pytest.raises(GitError):
        fetch(moved)
    assert text_of(moved)["a.yaml"] == "a: 1\n"


@pytest.mark.parametrize("object_format", ["sha1", "sha256"])
def test_setup_keeps_the_history_and_the_links_of_a_folder(tmp_path, monkeypatch, object_format):
    clone = begun(tmp_path, object_format)
    (clone.directory / "a.yaml").symlink_to("cluster.yaml")
    wrap_git(tmp_path, monkeypatch, 'export GIT_DEFAULT_HASH="${GIT_DEFAULT_HASH:-sha256}"')

    repository._fill(tmp_path / "new.git", clone.directory)  # noqa: SLF001 - the rest needs root

    mirror = mirror_of(tmp_path, tmp_path / "new.git")
    fetch(mirror)
    assert text_of(mirror) == {"a.yaml": CLUSTER, "cluster.yaml": CLUSTER}


def test_another_object_format_does_not_end_a_signed_history(tmp_path):
    key, signers = sshd.keygen(tmp_path / "ani"), tmp_path / "signers"
    signers.write_text(f"ani@example.org {key.with_suffix('.pub').read_text()}")

    def signed(object_format: str) -> Clone:
        clone = begun(tmp_path, object_format)
        clone.configuration = ["gpg.format=ssh", f"user.signingKey={key}"]
        clone.push({}, "Sign", "-S")
        return clone

    mirror = mirror_of(tmp_path, signed("sha256").origin, signers=signers)
    fetch(mirror)
    clone = signed("sha1")

    hint = refusal(mirror).hint

    shutil.rmtree(hint.rpartition("delete ")[2])
    assert fetch(mirror).commit == clone.git("rev-parse", "HEAD")


@pytest.mark.parametrize("is_server_away", [False, True])
def test_branch_that_the_server_does_not_deliver_is_not_planned(tmp_path, is_server_away):
    clone = begun(tmp_path)
    clone.git("switch", "--quiet", "--create", "topic")
    commit = clone.push({"a.yaml": "a: 1\n"})
    mirror = mirror_of(tmp_path, clone.origin)
    assert git_tree.commit_of(asyncio.run(mirror.ask(commit[:8].upper()))).id == commit

    clone.git("push", "--quiet", "origin", ":topic")
    if is_server_away:
        shutil.rmtree(clone.origin)

    with pytest.raises(GitError, match="topic can't be fetched"):
        asyncio.run(mirror.ask("topic"))


def test_branch_below_the_name_of_a_deleted_one_is_fetched(tmp_path):
    clone = begun(tmp_path)
    mirror = mirror_of(tmp_path, clone.origin)
    clone.git("push", "--quiet", "origin", "HEAD:topic")
    asyncio.run(mirror.ask(clone.git("rev-parse", "--short", "HEAD")))
    clone.git("push", "--quiet", "origin", ":topic")
    clone.git("switch", "--quiet", "--create", "topic/next")
    commit = clone.push({"a.yaml": "a: 1\n"})

    asyncio.run(mirror.ask(commit[:8]))

    listed = clone.git("--git-dir", str(mirror.source.repository), "branch", "--format=%(refname)")
    assert listed.split() == ["refs/heads/main", "refs/heads/topic/next"]


@pytest.mark.parametrize(
    ("url", "message", "part"),
    [
        ("git@forge:it/a.git", "Host key verification failed.", "`ssh-keyscan forge`"),
        ("ssh://git@forge/it/a", "Host key verification failed.", "`ssh-keyscan forge`"),
        ("ssh://git@[::1]:2222/a", "Host key verification failed.", "`ssh-keyscan -p 2222 ::1`"),
        ("https://forge/it/a", "The requested URL returned error: 302", "Add .git to git.url"),
    ],
)
def test_hint_fits_the_address(url, message, part):
    assert part in git_hints.hint_for(GitError(message), url, Path())


@pytest.mark.parametrize(
    ("message", "key"),
    [("unable to read /srv/a.git: Permission denied", None), ("Connection refused", Path("none"))],
)
def test_unknown_refusal_gets_no_guess(message, key):
    assert git_hints.hint_for(GitError(message), "/srv/a.git", Path(), key) == ""


def test_redirect_of_a_complete_address_is_a_move():
    error = GitError("The requested URL returned error: 301")

    assert git_hints.hint_for(error, "https://forge/a.git/", Path()).startswith(
        "If the repository"
    )
