"""A protected branch gets qlop's commits through other branches. Commits of people stay."""

import asyncio
import shutil
from dataclasses import replace
from pathlib import Path

import pytest

from qlop.model.desired.manifest_edit import WriteError
from qlop.model.desired.own_branch import Kind, OwnBranch, Purpose
from qlop.sources.write import request_link
from qlop.sources.write.git_writer import GitWriter
from tests.sources import git_server
from tests.sources.git_server import CLUSTER, Clone
from tests.sources.write import protection
from tests.sources.write.test_git_writer import failure, log, program, write, writer_of

pytestmark = pytest.mark.real
BRANCH = "qlop/main/site/web"
KEEP = Purpose(topic="web", kind=Kind.KEEP, subject="web", version="1a")
OTHER = Purpose(topic="web", subject="web")


@pytest.fixture
def clone(tmp_path: Path) -> Clone:
    made = git_server.clone(tmp_path)
    files = {"site/cluster.yaml": CLUSTER, "site/web.yaml": "old\n", "lab/cluster.yaml": CLUSTER}
    made.push(files, "First")
    protection.protect(made.origin)
    return made


def tips(clone: Clone) -> dict[str, str]:
    rows = map(str.split, clone.git("ls-remote", "origin", "refs/heads/qlop/*").splitlines())
    return {ref.removeprefix("refs/heads/"): commit for commit, ref in rows}


def tidy(writer: GitWriter, *, is_needless: bool = False) -> tuple[OwnBranch, ...]:
    asyncio.run(writer.tidy(lambda _: is_needless))
    return writer.branches.known


def test_commit_goes_to_a_branch_once_and_its_link_is_remembered(clone: Clone) -> None:
    branch = write(writer_of(clone), purpose=KEEP)

    link = protection.LINKS + BRANCH
    assert branch == OwnBranch(name=BRANCH, commit=tips(clone)[BRANCH], purpose=KEEP, link=link)
    assert write(writer_of(clone), purpose=KEEP) == branch
    assert tidy(writer_of(clone)) == (branch,)
    assert (log(clone), protection.pushes(clone.origin)) == (["First"], ["main", BRANCH])


@pytest.mark.parametrize("edit", [{"content": b"newer"}, {"purpose": replace(KEEP, version="2")}])
def test_further_edit_replaces_the_commit_and_keeps_the_link(clone: Clone, edit: dict) -> None:
    first = write(writer_of(clone), purpose=KEEP)
    (clone.origin / "hooks/post-receive").unlink()

    second = write(writer_of(clone), **{"purpose": KEEP, **edit})

    assert tips(clone)[BRANCH] == second.commit != first.commit
    assert (second.link, len(log(clone, "%s", BRANCH))) == (first.link, 2)


def test_clusters_of_one_repository_leave_each_other_alone(clone: Clone) -> None:
    write(writer_of(clone), purpose=KEEP)
    lab = writer_of(clone, path="lab")
    write(lab, purpose=KEEP)
    assert tips(clone).keys() == {BRANCH, "qlop/main/lab/web"}

    tidy(lab, is_needless=True)

    assert tips(clone).keys() == {BRANCH}


@pytest.mark.parametrize(
    "steps",
    [
        pytest.param(["commit --allow-empty -m More"], id="on-top"),
        pytest.param(["commit --amend --no-edit"], id="amended"),
        pytest.param(["merge --no-edit main"], id="updated-by-merge"),
        pytest.param(["rebase main"], id="updated-by-rebase"),
        pytest.param(["reset --hard main", "commit --allow-empty -m Mine"], id="same-name"),
    ],
)
def test_commit_of_a_person_stays(clone: Clone, steps: list[str]) -> None:
    writer = writer_of(clone)
    write(writer, purpose=KEEP)
    clone.push({"README": "x"})
    for step in ("fetch", f"switch {BRANCH}", *steps, "push --force"):
        clone.git(*step.split())
    theirs = tips(clone)

    error = failure(writer, purpose=KEEP, content=b"newer")
    tidy(writer, is_needless=True)

    assert (error.is_refusal, "a commit of a person" in str(error)) == (True, True)
    assert tips(clone) == theirs


@pytest.mark.parametrize("deletes", [False, True])
def test_commit_that_arrives_just_before_the_push_stays(
    clone: Clone, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, *, deletes: bool
) -> None:
    writer = writer_of(clone)
    write(writer, purpose=KEEP)
    clone.git("switch", "-c", "mine")
    clone.git("commit", "--allow-empty", "-m", "Mine")
    clone.git("push", "origin", "mine")
    race = f"$git --git-dir {clone.origin} update-ref refs/heads/{BRANCH} refs/heads/mine"
    script = f'git={shutil.which("git")}\ncase "$*" in *" push "*) {race};; esac\nexec $git "$@"'
    program(tmp_path / "bin/git", script)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"), prepend=":")

    with pytest.raises(WriteError) as raised:
        tidy(writer, is_needless=True) if deletes else write(writer, purpose=KEEP, content=b"x")

    assert not raised.value.is_refusal
    assert log(clone, "%s", BRANCH) == ["Mine", "First"]


@pytest.mark.parametrize(
    ("first", "second"), [(KEEP, replace(KEEP, subject="web-2")), (OTHER, KEEP)]
)
def test_another_edit_of_the_service_waits(clone: Clone, first: Purpose, second: Purpose) -> None:
    branch = write(writer_of(clone), purpose=first)

    error = failure(writer_of(clone), purpose=second, content=b"other")

    assert branch.link in error.hint
    assert tips(clone) == {BRANCH: branch.commit}


@pytest.mark.parametrize("edits_again", [False, True])
def test_squashed_branch_is_deleted(clone: Clone, *, edits_again: bool) -> None:
    write(writer_of(clone), purpose=OTHER)
    if edits_again:
        clone.push({"site/web.yaml": "new\n"})
        clone.push({"site/web.yaml": "newer\n"})
    else:
        clone.push({"site/web.yaml": "new\n", "README": "x"})

    assert (tidy(writer_of(clone)), tips(clone)) == ((), {})


def test_branch_is_behind_only_if_main_has_changed_its_file(clone: Clone) -> None:
    writer = writer_of(clone)
    write(writer, purpose=KEEP)
    clone.push({"README": "x"})
    assert not tidy(writer)[0].is_behind

    clone.push({"site/web.yaml": "theirs\n"})

    assert tidy(writer)[0].is_behind


def test_refused_deletion_is_tried_once_and_reported(clone: Clone) -> None:
    writer = writer_of(clone)
    write(writer, purpose=KEEP)
    clone.git("-C", str(clone.origin), "config", "receive.denyDeletes", "true")

    assert tidy(writer, is_needless=True) == tidy(writer, is_needless=True) == ()

    assert protection.pushes(clone.origin) == ["main", BRANCH, BRANCH]
    assert f"can't delete the branch {BRANCH}" in writer.undeleted[BRANCH]
    clone.git("-C", str(clone.origin), "branch", "-D", BRANCH)
    tidy(writer)
    assert writer.undeleted == {}


@pytest.mark.parametrize(
    ("reason", "is_refusal", "count"),
    [("User permission denied for writing", True, 2), ("Internal Server Error", False, 1)],
)
def test_server_that_takes_no_push(
    clone: Clone, reason: str, count: int, *, is_refusal: bool
) -> None:
    program(clone.origin / "hooks/pre-receive", f"echo x >>pushes; echo {reason}; exit 1")

    error = failure(writer_of(clone), purpose=KEEP)

    assert (reason in str(error), error.is_refusal) == (True, is_refusal)
    assert (len(protection.pushes(clone.origin)), tips(clone)) == (count, {})


@pytest.mark.parametrize("content", ["", "[1]", '[{"name": 1}]', "{"])
def test_damaged_memory_loses_only_the_link(clone: Clone, tmp_path: Path, content: str) -> None:
    branch = write(writer_of(clone), purpose=KEEP)
    (file,) = tmp_path.rglob("branches.json")
    file.write_text(content)

    assert tidy(writer_of(clone)) == (replace(branch, link=""),)


GITLAB = "https://lab.example.org/it/c/-/merge_requests/new?merge_request%5Bsource_branch%5D=q%2Fa"


@pytest.mark.parametrize(
    ("lines", "link"),
    [
        (["Create a new pull request for 'a':  ", "  https://g:3000/c/pulls/new/a  "], None),
        (["Visit the existing pull request:", "  http://g/it/c/pulls/1"], None),
        (["To create a merge request for a, visit:", f"  {GITLAB}"], None),
        (
            ["Vulnerabilities:", "https://g/security", "Create a pull request:", "https://g/7"],
            None,
        ),
        (["\x1b[1mhttps://g/c/compare/main...a\x1b[0m"], "https://g/c/compare/main...a"),
        (["https://ani:pass@word@g/pulls/1"], "https://g/pulls/1"),
        (["https://g/pulls/1?token=s3cret"], ""),
        (["Pull request:", "javascript:alert(1)//https://g/pulls/1"], ""),
        (["Pull request:", "https://g/pulls/`1`[a](b)"], ""),
        (["https://g/pulls/" + "1" * 500], ""),
        (["Read https://g/news"], ""),
    ],
)
def test_link_of_the_server(lines: list[str], link: str | None) -> None:
    output = "".join(f"remote: {line}\n" for line in lines) + "To https://g/pulls/cluster.git\n"

    expected = lines[-1].strip() if link is None else link
    assert request_link.link_in(output, "s3cret") == expected
