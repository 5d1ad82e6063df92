"""The version names the commit, and a later time sorts higher, wherever the source came from."""

import itertools
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
from packaging.version import Version

from qlop import __version__
from qlop.version import source_commit

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs git and Python
ROOT = Path(__file__).parents[2]
RUNNING = f"{sys.executable} -BS -c 'from qlop.version import *; print(full_version())'"
_BUILD = 'import runpy; print(runpy.run_path("./hatch_build.py")["build_version"]())'
BUILT = f"{sys.executable} -BI -c '{_BUILD}'"


def run(directory: Path, script: str) -> str:
    environment = {"PATH": "/usr/bin:/bin", "GIT_CONFIG_NOSYSTEM": "1"}
    command = ["sh", "-ec", script]
    return subprocess.check_output(command, cwd=directory, env=environment, text=True).strip()


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """A checkout with the files that make the version."""
    source = tmp_path / "source"
    (source / "qlop").mkdir(parents=True)
    for name in ("hatch_build.py", ".gitattributes", "qlop/__init__.py", "qlop/version.py"):
        shutil.copy(ROOT / name, source / name)
    file = source / "qlop" / "version.py"  # These tests may come from an archive themselves.
    file.write_text(re.sub(r'"[0-9a-f]{40,}"', '"$Format:%H$"', file.read_text()))
    author = "-c user.name=Ani -c user.email=ani@example.org"
    run(source, f"git init -q; git add .; git {author} commit -qm qlop")
    return source


@pytest.mark.parametrize(
    "script",
    [
        "true",
        "git pack-refs --all",
        "git checkout -q --detach",
        "git worktree add -q -b a/b ../other; git pack-refs --all; cd ../other",
        "git clone -q --depth 1 file://$PWD ../other; cd ../other",
        "git archive --prefix other/ HEAD | tar x -C ..; cd ../other",
    ],
)
def test_source_knows_its_commit(source: Path, script: str) -> None:
    commit = run(source, "git rev-parse HEAD")[:8]

    assert run(source, f"{script}; {RUNNING}") == f"{__version__}+g{commit}"


@pytest.mark.parametrize(
    "script",
    [
        "rm -rf .git",
        "rm -rf .git; git init -q",
        "rm -rf .git; echo 'gitdir: /gone' >.git",
        r"printf 'ref: \377\0' >.git/HEAD",
        "mkdir inner; mv qlop inner; cd inner",
    ],
)
def test_source_without_a_commit_has_only_the_release(source: Path, script: str) -> None:
    assert run(source, f"{script}; {RUNNING}") == __version__


def test_later_time_sorts_higher_for_pip_and_dpkg(source: Path) -> None:
    commit = f".g{source_commit(str(source))}"
    builds = [
        ("true", commit),
        ("true", commit),
        ("echo >>hatch_build.py", f"{commit}.changed"),
        ("PATH=/none", commit),
        ("git archive --prefix other/ HEAD | tar x -C ..; cd ../other", commit),
        ("rm -rf .git", ""),
    ]
    versions = ["0.1.0+20991225.211255"]

    for second, (script, ending) in enumerate(builds):
        versions.append(run(source, f"{script}; SOURCE_DATE_EPOCH=179900000{second} {BUILT}"))
        assert versions[-1] == f"{__version__}+2027010318132{second}{ending}"

    for earlier, later in itertools.pairwise(versions):
        assert Version(earlier) < Version(later)
        assert str(Version(later)) == later, "pip would show another version than dpkg"
        run(source, f"dpkg --compare-versions {earlier} lt {later}")
