"""Without a daemon, a command takes the newest commit, or else the daemon's last good one."""

import asyncio
import os
import shutil

import pytest

from qlop.adapters.settings.settings import Settings
from qlop.cli.client import usable_manifests
from qlop.cli.client.chosen_commit import CHOSEN_COMMIT
from qlop.ports import PortError
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import GitMirror
from tests.adapters.remote import sshd
from tests.sources import git_server
from tests.sources.git_server import CLUSTER

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs several times

API = {"endpoints": "127.0.0.1:1", "token_id": "qlop@pve!test", "token_secret": "unused"}
TYPO = {"cluster.yaml": "kind: ["}
EDIT = {"cluster.yaml": f"# new\n{CLUSTER}"}


@pytest.fixture
def clone(tmp_path):
    return git_server.clone(tmp_path / "people")


def settings_of(clone, **git):
    journal = clone.origin.parent / "state" / "journal.db"
    return Settings.model_validate(
        {"api": API, "journal": journal, "git": {"url": str(clone.origin), **git}}
    )


def mirror_of(settings):
    return GitMirror(settings.git, settings.git_directory)


def in_force(clone):
    """Push a good commit, and leave it in the copy as a daemon does."""
    commit = clone.push({"cluster.yaml": CLUSTER}, "Begin")
    mirror = mirror_of(settings_of(clone))
    asyncio.run(mirror.fetch())
    asyncio.run(mirror.keep(commit))
    return commit


@pytest.fixture(autouse=True)
def _one_command():
    yield
    CHOSEN_COMMIT.forget()


def taken(settings):
    return asyncio.run(usable_manifests.find(settings)).commit.id


def test_valid_newest_commit_is_taken_without_a_note(clone, capsys):
    in_force(clone)
    newest = clone.push(EDIT, "Edit")

    assert taken(settings_of(clone)) == newest
    assert capsys.readouterr().err == ""


def test_last_good_commit_replaces_a_typo_that_the_daemon_has_fetched(clone, capsys):
    good = in_force(clone)
    clone.push(TYPO, "Make a typo")
    asyncio.run(mirror_of(settings_of(clone)).fetch())

    assert [taken(settings_of(clone)) for _ in range(2)] == [good, good]
    assert capsys.readouterr().err.count(f"uses commit {good[:10]}, which is ") == 1


def test_unsigned_commit_in_the_copy_of_the_daemon_is_not_taken(clone, tmp_path):
    good = in_force(clone)
    (signers := tmp_path / "signers").touch()
    settings = settings_of(clone, signers=signers)
    clone.push(EDIT, "Edit without a signature")
    with pytest.raises(GitError, match="no valid signature"):
        asyncio.run(mirror_of(settings).fetch())

    assert taken(settings) == good


def test_signed_branch_that_was_reset_is_refused_as_by_the_daemon(clone, tmp_path, capsys):
    key = sshd.keygen(tmp_path / "ani")
    signers = tmp_path / "signers"
    signers.write_text(f"ani@example.org {key.with_suffix('.pub').read_text()}")
    settings = settings_of(clone, signers=signers)
    clone.configuration = ["gpg.format=ssh", f"user.signingKey={key}"]
    good = clone.push({"cluster.yaml": CLUSTER}, "Begin", "-S")
    asyncio.run(mirror_of(settings).fetch())
    clone.push(EDIT, "Begin again", "-S", "--amend")

    assert taken(settings) == good
    assert "was rewritten" in capsys.readouterr().err


def test_commit_in_force_outlasts_a_change_to_a_server_that_is_not_ready(clone, tmp_path):
    good = in_force(clone)

    assert taken(settings_of(clone, url=str(tmp_path / "spare.git"))) == good


def test_git_server_that_hangs_is_not_awaited(clone, capsys, monkeypatch):
    good = in_force(clone)
    monkeypatch.setattr(usable_manifests, "FETCH_S", 0.5)
    (clone.origin / "HEAD").unlink()
    os.mkfifo(clone.origin / "HEAD")

    assert taken(settings_of(clone)) == good
    assert "has not answered within" in capsys.readouterr().err


def test_without_a_good_commit_the_command_has_the_error(clone, monkeypatch):
    typo = clone.push(TYPO, "Make a typo")
    monkeypatch.setattr(usable_manifests, "FETCH_S", 0.0)
    assert taken(settings_of(clone)) == typo

    shutil.rmtree(clone.origin)
    assert taken(settings_of(clone)) == typo, "a command fetches once"
    CHOSEN_COMMIT.forget()
    with pytest.raises(PortError, match="can't be used"):
        taken(settings_of(clone))
