"""Without a new commit, git is only asked for one. A new commit is never missed for that."""

import asyncio
import os
import shutil
from dataclasses import replace

import pytest

from qlop.sources import git_tree
from tests.sources import git_server
from tests.sources.git_server import CLUSTER
from tests.sources.test_git_mirror import fetch, mirror_of

pytestmark = [pytest.mark.real, pytest.mark.slow]  # git runs several times


@pytest.fixture
def clone(tmp_path):
    clone = git_server.clone(tmp_path / "people")
    clone.push({"cluster.yaml": CLUSTER}, "Begin")
    return clone


@pytest.fixture
def calls(tmp_path, monkeypatch):
    """A file that gets the arguments of each run of git."""
    calls, program = tmp_path / "calls", tmp_path / "bin/git"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\necho "$*" >>{calls}\nexec {shutil.which("git")} "$@"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", f"{program.parent}:{os.environ['PATH']}")
    return calls


def poll(mirror, tree):
    """Do what the daemon does each minute."""
    commit = fetch(mirror).commit
    tree = git_tree.load_again(mirror.source, tree)
    asyncio.run(mirror.keep(commit))
    return tree


def test_poll_without_a_new_commit_runs_only_the_fetch(tmp_path, clone, calls):
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    tree = poll(mirror, git_tree.load(mirror.source))
    calls.write_text("")

    assert poll(mirror, tree) is tree
    (call,) = calls.read_text().splitlines()
    assert "fetch" in call.split()


def test_poll_finds_a_new_commit_and_keeps_it(tmp_path, clone):
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    tree = poll(mirror, git_tree.load(mirror.source))
    commit = clone.push({"cluster.yaml": f"# new\n{CLUSTER}"}, "Say new")

    assert poll(mirror, tree).commit.id == commit
    assert git_tree.load(replace(mirror.source, revision=git_tree.ACTIVE)).commit.id == commit


def test_commit_with_a_finding_or_a_base_is_read_again(tmp_path, clone):
    mirror = mirror_of(tmp_path, clone.origin)
    commit = fetch(mirror).commit
    tree = git_tree.load(mirror.source)
    faults = git_tree.load(replace(mirror.source, path="missing")).findings
    failed = replace(tree, files=(), findings=faults)

    assert git_tree.load_again(mirror.source, failed) == tree
    assert git_tree.load_again(mirror.source, replace(tree, commit=None)) == tree
    assert (
        git_tree.load_again(replace(mirror.source, base=commit), replace(tree, files=())) == tree
    )


def test_deleted_copy_is_fetched_again(tmp_path, clone):
    mirror = mirror_of(tmp_path, clone.origin)
    fetch(mirror)
    tree = poll(mirror, git_tree.load(mirror.source))
    shutil.rmtree(mirror.source.repository)

    poll(mirror, tree)

    assert git_tree.load(replace(mirror.source, revision=git_tree.ACTIVE)) == tree
