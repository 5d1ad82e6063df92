"""The daemon commits one file with real git, whatever people and servers do meanwhile."""

import asyncio
import itertools
import os
import shutil
import signal
import subprocess
import sys
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from qlop.adapters.settings.git import GitSettings
from qlop.model.desired.manifest_edit import ManifestEdit, WriteError
from qlop.model.desired.manifest_files import SourceTree
from qlop.ports import ManifestWriter
from qlop.sources.git_command import GitError
from qlop.sources.write import push_errors, rules
from qlop.sources.write.git_writer import GitWriter
from tests.adapters.pve.http.https_server import make_certificate
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, TOKEN, Clone

pytestmark = pytest.mark.real
EDIT = ManifestEdit(file="web.yaml", content=b"new\n", author="admin@pve", subject="web: 4 -> 8")
NO_MANIFESTS = [
    "../a.yaml",
    "/a.yaml",
    ".git/a.yaml",
    "../_shared/a.yaml",
    "a.sh",
    "provision/a.yml",
]


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    found = git_server.clone(tmp_path)
    found.push({"site/cluster.yaml": CLUSTER, "site/web.yaml": "old\n", "README": "x"}, "First")
    return found


def writer_of(clone: Clone, **more: object) -> GitWriter:
    settings = GitSettings.model_validate({"url": str(clone.origin), "path": "site", **more})
    return GitWriter(settings, clone.origin.with_name("state"))


def write(writer: ManifestWriter, *meanwhile: Callable[[], object], **fields: Any) -> str | None:
    """Store an edit. After each read, the next function of ``meanwhile`` runs."""
    events = iter(meanwhile)

    async def editor(_: SourceTree) -> ManifestEdit:
        next(events, int)()
        return replace(EDIT, **fields)

    return asyncio.run(writer.write(editor))


def failure(writer: ManifestWriter, *meanwhile: Callable[[], object], **fields: Any) -> WriteError:
    with pytest.raises(WriteError) as raised:
        write(writer, *meanwhile, **fields)
    return raised.value


def log(clone: Clone, form: str = "%s", *options: str) -> list[str]:
    return clone.git("-C", str(clone.origin), "log", f"--format={form}", *options).splitlines()


def program(path: Path, script: str) -> None:
    path.parent.mkdir(exist_ok=True)
    path.write_text(f"#!/bin/sh\n{script}\n")
    path.chmod(0o755)


def test_commit_has_one_file_with_its_mode(clone: Clone) -> None:
    (clone.directory / "site/web.yaml").chmod(0o755)
    clone.push({})
    commit = write(writer_of(clone))
    shown = log(clone, "%H %an %cn %s", "-1", "--numstat", "--summary")
    assert shown == [f"{commit} admin@pve qlop web: 4 -> 8", "", "1\t1\tsite/web.yaml"]
    assert write(writer_of(clone)) is None


@pytest.mark.parametrize("file", ["db.yaml", 'new/-ä "*.yml'])
def test_file_is_created_and_deleted(clone: Clone, file: str) -> None:
    write(writer_of(clone), file=file)
    assert clone.git("-C", str(clone.origin), "show", f"main:site/{file}") == "new"
    write(writer_of(clone), file=file, content=None)
    last, _, first = log(clone, "%T")
    assert last == first


def test_only_plain_manifests_are_written(clone: Clone) -> None:
    (clone.directory / "site/link.yaml").symlink_to("web.yaml")
    (clone.directory / "site/up").symlink_to("..")
    head = clone.push({})
    for file in (*NO_MANIFESTS, "link.yaml", "up/a.yaml", "web.yaml/a.yaml"):
        assert failure(writer_of(clone), file=file).is_refusal
    assert log(clone, "%H", "-1") == [head]


def test_text_stays_text(clone: Clone) -> None:
    subject = "--x [[skip ci]]\n\nfixes #1 @all\x1b\0\ud800" + "y" * 9000
    body = "a\n\nSigned-off-by: Budi <b@example.org>\nTicket: 7"
    write(writer_of(clone), author="-a <b>\ncommitter c", subject=subject, body=body)
    assert log(clone, "%an|%ae|%cn|%(trailers)", "-1") == [
        "a b committer c|pve@qlop.invalid|qlop|"
    ]
    assert log(clone)[0].startswith("x ((skip ci)) fixes # 1 @ all y")
    assert len(log(clone)[0]) < 210
    clone.git("-C", str(clone.origin), "fsck", "--strict")


def test_lost_race_is_made_again_from_the_new_head(clone: Clone) -> None:
    async def editor(tree: SourceTree) -> ManifestEdit:
        (old,) = [one.content for one in tree.files if one.path == "web.yaml"]
        if old == b"old\n":
            clone.push({"site/web.yaml": "theirs\n"}, "Theirs")
        return replace(EDIT, content=old + b"ours\n")

    asyncio.run(writer_of(clone).write(editor))
    assert log(clone) == [EDIT.subject, "Theirs", "First"]
    assert clone.git("-C", str(clone.origin), "show", "main:site/web.yaml") == "theirs\nours"


def test_attempts_end(clone: Clone) -> None:
    assert not failure(writer_of(clone), *[lambda: clone.push({})] * 9).is_refusal
    assert log(clone) == ["Change"] * rules.ATTEMPTS + ["First"]


def test_removed_commit_does_not_come_back(clone: Clone) -> None:
    clone.push({"password": "x"})
    write(writer_of(clone), lambda: clone.git("push", "--force", "origin", "HEAD~:main"))
    assert log(clone) == [EDIT.subject, "First"]


def test_deleted_branch_does_not_come_back(clone: Clone) -> None:
    assert failure(writer_of(clone), (clone.origin / "refs/heads/main").unlink).is_refusal
    assert clone.git("ls-remote") == ""


def test_lost_answer_is_looked_up(clone: Clone) -> None:
    program(clone.origin / "hooks/reference-transaction", '[ "$1" != committed ] || kill -9 $PPID')
    assert write(writer_of(clone)) == log(clone, "%H")[0]
    assert log(clone) == [EDIT.subject, "First"]


def test_lock_of_a_killed_server_is_named(clone: Clone) -> None:
    (clone.origin / "refs/heads/main.lock").touch()
    error = failure(writer_of(clone))
    assert not error.is_refusal
    assert "refs/heads/main.lock" in error.hint


def test_checked_out_branch_is_refused(clone: Clone) -> None:
    error = failure(writer_of(clone, url=str(clone.directory)))
    assert error.is_refusal
    assert "bare" in error.hint


def test_server_refuses_or_is_down(
    clone: Clone, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    certificate = make_certificate(tmp_path)
    monkeypatch.setenv("NO_PROXY", "127.0.0.1")
    with git_server.https(tmp_path, certificate) as server:
        writer = writer_of(
            clone, url=f"{server}/origin.git", ca_file=certificate.ca_file, token=TOKEN
        )
        asyncio.run(writer.check())
        assert write(writer, content=b"first") == log(clone, "%H")[0]
        program(clone.origin / "hooks/pre-receive", "echo 'error: main needs signatures'; exit 1")
        error = failure(writer)
        assert error.is_refusal
        assert str(error).endswith("branch main: main needs signatures.")
        clone.git("-C", str(clone.origin), "config", "http.receivepack", "false")
        assert failure(writer).is_refusal
        with pytest.raises(WriteError, match="403"):
            asyncio.run(writer.check())
    assert not failure(writer).is_refusal


HOOK = "remote: \nremote: {}\n ! [remote rejected] 1a -> main (pre-receive hook declined)"
SSH = "{}\nfatal: Could not read from remote repository.\n\nPlease make sure"


@pytest.mark.parametrize(
    ("form", "reason", "is_refusal"),
    [
        (HOOK, "User permission denied", True),
        (HOOK, "protected branch", True),
        (HOOK, "Internal Server Error", False),
        (SSH, "key does not have write access", True),
        (SSH, "key is marked as read only", True),
        (SSH, "key is not authorized to write", True),
        (SSH, "temporarily read-only", False),
        (SSH, "port 22: Connection refused", False),
    ],
)
def test_reason_of_the_server_is_shown(form: str, reason: str, *, is_refusal: bool) -> None:
    settings = GitSettings(url="https://git.example.org/a")
    error = push_errors.explained(GitError("failed", output=form.format(reason)), settings)
    assert error.is_refusal == is_refusal
    assert str(error).endswith(f"main: {reason}.")


DAEMON = """
import asyncio, pathlib, sys
from qlop.model.desired.manifest_edit import ManifestEdit
from qlop.adapters.settings.git import GitSettings
from qlop.sources.write.git_writer import GitWriter
async def editor(tree):
    return ManifestEdit(file="web.yaml", content=sys.argv[2].encode(), author="PVE", subject="PVE")
state = pathlib.Path(sys.argv[1]).with_name("state")
asyncio.run(GitWriter(GitSettings(url=sys.argv[1], path="site"), state).write(editor))
"""


@pytest.mark.slow  # starts Python for each step
@pytest.mark.timeout(300)
def test_kill_after_each_step_leads_to_one_commit(clone: Clone, tmp_path: Path) -> None:
    calls = tmp_path / "calls"
    for step in itertools.count(1):
        calls.write_text("")
        shutil.rmtree(tmp_path / "state", ignore_errors=True)
        program(
            tmp_path / "bin/git",
            f'echo "$@" >>{calls}; {shutil.which("git")} "$@" || exit\n'
            f"[ $(wc -l <{calls}) != {step} ] || kill -9 $PPID",
        )
        code = subprocess.call(
            [sys.executable, "-c", DAEMON, str(clone.origin), str(step)],
            env={**os.environ, "PATH": f"{tmp_path}/bin:{os.environ['PATH']}"},
        )
        (lock,) = tmp_path.glob("state/*/lock")
        subprocess.check_call(["flock", lock, "true"])
        write(writer_of(clone), content=str(step).encode())
        assert len(log(clone)) == step + 1
        if code != -signal.SIGKILL:
            assert code == 0
            break
    assert len(calls.read_text().splitlines()) == step - 1 > 5
    assert "PVE" not in calls.read_text()


@pytest.mark.parametrize(
    ("form", "reason", "advice"),
    [
        (HOOK, "branch main is protected from unverified commit 1a", "the reason that the server"),
        (SSH, "Repo: it/cluster is archived", "Unarchive it"),
        (SSH, "Your SSH key has expired", "Create a new key"),
        (SSH, "The project you were looking for could not be found", "Check git.url"),
        ("fatal: {}", "The requested URL returned error: 301", "new address"),
    ],
)
def test_lasting_refusal_has_its_own_advice(form: str, reason: str, advice: str) -> None:
    settings = GitSettings(url="https://git.example.org/a")

    error = push_errors.explained(GitError("failed", output=form.format(reason)), settings)

    assert error.is_refusal
    assert advice in error.hint
