"""Commits are fetched from real servers, and refused if they are not trustworthy."""

import asyncio
import os
import shutil
import stat
import subprocess
from pathlib import Path

import pytest

from qlop.adapters.settings.git import GitSettings
from qlop.cli.client import daemon_plan
from qlop.sources import git_copy, git_tree
from qlop.sources.git_command import GitError
from qlop.sources.git_mirror import Fetched, GitMirror
from tests.adapters.pve.http.https_server import make_certificate
from tests.adapters.remote import sshd
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, TOKEN, Clone

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs several times


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    found = git_server.clone(tmp_path / "people")
    found.push({"cluster.yaml": CLUSTER}, "Begin")
    return found


def mirror_of(tmp_path: Path, url: str | Path, **settings: object) -> GitMirror:
    found = GitSettings.model_validate({"url": str(url), **settings})
    return GitMirror(found, tmp_path / "state" / "git")


def fetch(mirror: GitMirror) -> Fetched:
    found = asyncio.run(mirror.fetch())
    assert found is not None
    return found


def refusal(mirror: GitMirror) -> GitError:
    before = git_tree.load(mirror.source)
    with pytest.raises(GitError) as caught:
        fetch(mirror)
    assert git_tree.load(mirror.source) == before  # the last good commit stays in force
    return caught.value


def text_of(mirror: GitMirror) -> dict[str, str]:
    return {file.path: file.content.decode() for file in git_tree.load(mirror.source).files}


def test_new_commit_is_fetched_from_a_path(tmp_path: Path, clone: Clone) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    assert not fetch(mirror).rewritten
    assert text_of(mirror) == {"cluster.yaml": CLUSTER}

    commit = clone.push({"cluster.yaml": f"# new\n{CLUSTER}"}, "Say new")

    assert fetch(mirror) == Fetched(commit=commit)
    assert text_of(mirror) == {"cluster.yaml": f"# new\n{CLUSTER}"}
    found = git_tree.load(mirror.source).commit
    assert found is not None
    assert (found.id, found.author, found.subject) == (commit, "Ani", "Say new")


def test_commit_is_fetched_over_ssh_only_from_the_known_server(
    tmp_path: Path, clone: Clone
) -> None:
    server, ours = tmp_path / "server", tmp_path / "qlop's own keys"
    server.mkdir()
    ours.mkdir()
    with sshd.listening(server, "restrict") as running:
        url = f"ssh://{running.login().user}@127.0.0.1:{running.port}{clone.origin}"
        key, known_hosts = ours / "key", ours / "known_hosts"
        shutil.copy(running.key_file, key)
        shutil.copy(running.known_hosts, known_hosts)
        mirror = mirror_of(tmp_path, url, key_file=key, known_hosts=known_hosts)
        fetch(mirror)
        assert text_of(mirror) == {"cluster.yaml": CLUSTER}

        other = sshd.keygen(tmp_path / "other").with_suffix(".pub").read_text()
        known_hosts.write_text(f"[127.0.0.1]:{running.port} {other}")

        error = refusal(mirror)
    assert "Host key verification failed" in str(error)
    assert f"git.known_hosts: `ssh-keyscan -p {running.port} 127.0.0.1`" in error.hint


def add_passphrase(key: Path) -> None:
    subprocess.run(["ssh-keygen", "-qp", "-P", "", "-N", "longphrase", "-f", key], check=True)


def replace_key(key: Path) -> None:
    shutil.copy(sshd.keygen(key.with_name("other")), key)


@pytest.mark.parametrize(
    ("change", "advice"),
    [
        pytest.param(lambda key: key.write_text(key.read_text().rstrip()), "load", id="no-end"),
        pytest.param(
            lambda key: key.write_text(key.read_text(), newline="\r\n"), "load", id="crlf"
        ),
        pytest.param(lambda key: key.chmod(0o644), "bad permissions", id="public"),
        pytest.param(Path.unlink, "No such file", id="missing"),
        pytest.param(add_passphrase, "incorrect passphrase", id="passphrase"),
        pytest.param(replace_key, "as a deploy key", id="unknown-to-the-server"),
    ],
)
def test_refused_login_has_its_real_reason(tmp_path, clone, change, advice) -> None:
    (server := tmp_path / "server").mkdir()
    with sshd.listening(server, "restrict") as running:
        url = f"ssh://{running.login().user}@127.0.0.1:{running.port}{clone.origin}"
        shutil.copy(running.key_file, key := tmp_path / "key")
        mirror = mirror_of(tmp_path, url, key_file=key, known_hosts=running.known_hosts)
        fetch(mirror)
        change(key)

        error = refusal(mirror)

    assert advice in error.hint
    assert ("as a deploy key" in error.hint) is (change is replace_key)


def test_commit_is_fetched_over_https_with_a_token(
    tmp_path: Path, clone: Clone, monkeypatch: pytest.MonkeyPatch
) -> None:
    certificate = make_certificate(tmp_path)
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with git_server.https(clone.origin.parent, certificate) as server:
        url = f"{server}/{clone.origin.name}"
        mirror = mirror_of(tmp_path, url, ca_file=certificate.ca_file, token=TOKEN)
        fetch(mirror)
        assert text_of(mirror) == {"cluster.yaml": CLUSTER}
        kept = [file for file in (tmp_path / "state").rglob("*") if file.is_file()]
        assert not [file for file in kept if b"t0ken" in file.read_bytes()]

        wrong = mirror_of(tmp_path, url, ca_file=certificate.ca_file, token="wrong")
        assert "git.token_file" in refusal(wrong).hint
        missing = mirror_of(tmp_path, url, ca_file=certificate.ca_file)
        assert "git.token_file" in refusal(missing).hint
        unknown = mirror_of(tmp_path, url, token=TOKEN)
        assert "git.ca_file" in refusal(unknown).hint
        short = mirror_of(tmp_path, url[: -len(".git")], ca_file=certificate.ca_file, token=TOKEN)
        with pytest.raises(GitError, match="301") as caught:
            fetch(short)
        assert caught.value.hint.startswith("Add .git to git.url.")


def test_last_commit_stays_if_the_branch_or_the_repository_disappears(
    tmp_path: Path, clone: Clone
) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)

    clone.git("push", "--quiet", "origin", "HEAD:other")
    clone.git("--git-dir", str(clone.origin), "update-ref", "-d", "refs/heads/main")
    assert "git.branch" in refusal(mirror).hint

    shutil.rmtree(clone.origin)
    assert "git.url" in refusal(mirror).hint


def test_rewritten_branch_is_reported(tmp_path: Path, clone: Clone) -> None:
    old = clone.push({"a.yaml": "a: 1\n"})
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)

    new = clone.push({"a.yaml": "a: 2\n"}, "Change", "--amend")

    assert fetch(mirror) == Fetched(commit=new, rewritten=old)
    assert fetch(mirror) == Fetched(commit=new)


def test_only_signed_commits_are_accepted(tmp_path: Path, clone: Clone) -> None:
    key = sshd.keygen(tmp_path / "ani")
    signers = tmp_path / "signers"
    signers.write_text(f"ani@example.org {key.with_suffix('.pub').read_text()}")
    mirror = mirror_of(tmp_path, clone.origin, signers=signers)
    with pytest.raises(GitError, match="no valid signature"):
        fetch(mirror)

    clone.configuration = ["gpg.format=ssh", f"user.signingKey={key}"]
    first = clone.push({"a.yaml": "a: 1\n"}, "One", "-S")
    second = clone.push({"a.yaml": "a: 2\n"}, "Two", "-S")
    assert fetch(mirror).commit == second

    clone.push({"a.yaml": "a: 3\n"}, "Three")
    assert refusal(mirror).code == "git-unsigned"

    unknown_key = sshd.keygen(tmp_path / "stranger")
    clone.configuration = ["gpg.format=ssh", f"user.signingKey={unknown_key}"]
    clone.push({"a.yaml": "a: 4\n"}, "Four", "-S")
    assert refusal(mirror).code == "git-unsigned"

    clone.git("reset", "--quiet", "--hard", first)  # An attacker restores an old signed commit.
    clone.git("push", "--quiet", "--force", "origin", "HEAD")
    error = refusal(mirror)
    assert error.code == "git-rewritten"

    clone.configuration = ["gpg.format=ssh", f"user.signingKey={key}"]
    clone.git("merge", "--quiet", "-S", "-s", "ours", second)  # The way that the hint describes.
    clone.git("push", "--quiet", "origin", "HEAD")
    fetch(mirror)
    assert text_of(mirror)["a.yaml"] == "a: 1\n"


def test_signed_tag_is_accepted(tmp_path: Path, clone: Clone) -> None:
    key = sshd.keygen(tmp_path / "ani")
    signers = tmp_path / "signers"
    signers.write_text(f"ani@example.org {key.with_suffix('.pub').read_text()}")
    clone.configuration = ["gpg.format=ssh", f"user.signingKey={key}"]
    clone.git("tag", "-s", "-m", "Live", "live")
    clone.git("push", "--quiet", "origin", "live")
    mirror = mirror_of(tmp_path, clone.origin, tag="live", signers=signers)

    assert fetch(mirror).commit == clone.git("rev-parse", "HEAD")

    clone.push({"a.yaml": "a: 1\n"})
    clone.git("tag", "--force", "-a", "-m", "Live", "live")
    clone.git("push", "--quiet", "--force", "origin", "live")
    assert refusal(mirror).code == "git-unsigned"


@pytest.mark.parametrize(
    "damage",
    [
        pytest.param(shutil.rmtree, id="deleted"),
        pytest.param(lambda own: (own / "HEAD").unlink(), id="without-head"),
        pytest.param(lambda own: (own / "config").write_text("[core"), id="invalid-config"),
        pytest.param(lambda own: shutil.rmtree(own / "objects"), id="without-objects"),
        pytest.param(lambda own: (own / "shallow.lock").touch(), id="lock-of-a-killed-git"),
        pytest.param(
            lambda own: (own / "refs/qlop/fetched.lock").touch(), id="locked-by-a-killed-git"
        ),
    ],
)
def test_damaged_copy_is_fetched_again(tmp_path: Path, clone: Clone, damage: object) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    assert callable(damage)
    damage(mirror.source.repository)

    commit = clone.push({"a.yaml": "a: 1\n"})

    assert fetch(mirror).commit == commit
    assert "a.yaml" in text_of(mirror)


def test_damaged_copy_stays_while_the_server_is_away(tmp_path: Path, clone: Clone) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    (mirror.source.repository / "refs" / "heads" / "broken").write_text("nonsense\n")
    clone.origin.rename(clone.origin.with_name("away"))

    assert refusal(mirror).code == "git-failed"
    assert text_of(mirror) == {"cluster.yaml": CLUSTER}


def test_old_signed_commit_is_refused_after_the_copy_was_damaged(
    tmp_path: Path, clone: Clone
) -> None:
    key = sshd.keygen(tmp_path / "ani")
    signers = tmp_path / "signers"
    signers.write_text(f"ani@example.org {key.with_suffix('.pub').read_text()}")
    clone.configuration = ["gpg.format=ssh", f"user.signingKey={key}"]
    first = clone.push({"a.yaml": "a: 1\n"}, "One", "-S")
    clone.push({"a.yaml": "a: 2\n"}, "Two", "-S")
    mirror = mirror_of(tmp_path, clone.origin, signers=signers)
    fetch(mirror)

    clone.git("reset", "--quiet", "--hard", first)
    clone.git("push", "--quiet", "--force", "origin", "HEAD")
    shutil.rmtree(mirror.source.repository / "objects")

    with pytest.raises(GitError, match="was rewritten"):
        fetch(mirror)


def test_repository_that_is_too_large_is_not_fetched(
    tmp_path: Path, clone: Clone, monkeypatch: pytest.MonkeyPatch
) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    monkeypatch.setattr(git_copy, "BYTES_MAX", 1_000_000)
    monkeypatch.setattr("qlop.sources.git_process.WATCH_S", 0.001)
    (clone.directory / "disk.img").write_bytes(os.urandom(30_000_000))
    clone.push({})

    assert refusal(mirror).code == "git-too-large"

    clone.git("reset", "--quiet", "--hard", "HEAD^")
    commit = clone.push({"a.yaml": "a: 1\n"})
    assert fetch(mirror).commit == commit


def test_full_disk_is_reported(tmp_path: Path, clone: Clone) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    (tmp_path / "state").write_text("a file instead of a directory")

    with pytest.raises(GitError, match="Not a directory"):
        fetch(mirror)


def test_two_processes_do_not_fetch_at_the_same_time(tmp_path: Path, clone: Clone) -> None:
    first, second = (mirror_of(tmp_path, clone.origin) for _ in range(2))

    async def story() -> list[Fetched | None]:
        return [*await asyncio.gather(first.fetch(), second.fetch())]

    assert sum(found is None for found in asyncio.run(story())) == 1
    assert text_of(second) == {"cluster.yaml": CLUSTER}


def test_hooks_and_settings_of_users_are_ignored(
    tmp_path: Path, clone: Clone, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A user's settings could send the manifests of another repository."""
    home = tmp_path / "home"
    home.mkdir()
    (home / ".gitconfig").write_text(f'[url "/nowhere"]\n\tinsteadOf = {clone.origin}\n')
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("GIT_CONFIG_PARAMETERS", f"'url./nowhere.insteadOf'='{clone.origin}'")
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    hook = mirror.source.repository / "hooks" / "reference-transaction"
    hook.parent.mkdir()
    hook.write_text("#!/bin/sh\nexit 1\n")
    hook.chmod(stat.S_IRWXU)

    commit = clone.push({"a.yaml": "a: 1\n"})

    assert fetch(mirror).commit == commit


def test_any_revision_can_be_read_without_using_it(tmp_path: Path, clone: Clone) -> None:
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    clone.git("switch", "--quiet", "-c", "more-memory")
    commit = clone.push({"a.yaml": "a: 1\n"})
    clone.git("push", "--quiet", "origin", "HEAD:refs/pull/7/head")

    for revision in ("more-memory", "refs/pull/7/head", commit):
        found = git_tree.load(asyncio.run(mirror.ask(revision)))
        assert found.commit is not None
        assert found.commit.id == commit
    assert "a.yaml" not in text_of(mirror)
    assert git_tree.load(asyncio.run(mirror.ask(commit[:9]))).commit is not None

    for wrong in (
        "no-such-branch",
        "--upload-pack=touch x",
        "a:b",
        "",
        "m*",
        "\ud800",
        "a" * 10**6,
    ):
        with pytest.raises(GitError):
            asyncio.run(mirror.ask(wrong))


@pytest.mark.parametrize(("file", "is_behind"), [("site/a.yaml", True), ("README.md", False)])
def test_revision_without_newer_manifests_gets_a_warning(tmp_path, clone, file, is_behind):
    mirror = mirror_of(tmp_path, clone.origin, path="site")
    old = clone.push({"site/cluster.yaml": CLUSTER})
    new = clone.push({file: "a: 1\n"})

    def codes(revision):
        asked = git_tree.load(asyncio.run(mirror.ask(revision)))
        local = daemon_plan.commit_in(clone.directory / "site", revision, base="HEAD")
        return [one.code for one in (*asked.findings, *local.findings)]

    assert codes(old) == ["git-behind", "git-behind"] * is_behind
    assert codes(new) == []


def findings_of(mirror, revision):
    return [one.text for one in git_tree.load(asyncio.run(mirror.ask(revision))).findings]


def test_newer_commits_with_the_same_manifests_cause_no_warning(tmp_path, clone):
    old = clone.push({"cluster.yaml": CLUSTER})
    clone.push({"cluster.yaml": f"{CLUSTER}# a note\n"})
    clone.push({"cluster.yaml": CLUSTER})

    assert findings_of(mirror_of(tmp_path, clone.origin), old) == []


def test_branch_that_cannot_be_fetched_is_not_taken_for_one_without_news(tmp_path, clone):
    commit = clone.push({"cluster.yaml": CLUSTER})

    (warning,) = findings_of(mirror_of(tmp_path, clone.origin, branch="gone"), commit)

    assert "unknown whether this revision lacks" in warning


def test_clone_without_a_checked_out_commit_plans_a_revision(clone):
    commit = clone.push({"cluster.yaml": CLUSTER})
    (clone.directory / ".git" / "HEAD").write_text("ref: refs/heads/unborn\n")

    tree = daemon_plan.commit_in(clone.directory, commit, base="HEAD")

    assert (tree.commit.id, tree.findings) == (commit, ())
