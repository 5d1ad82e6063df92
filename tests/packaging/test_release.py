"""One commit gives one wheel, and each library has a license."""

import shutil
import sys
import zipfile
from pathlib import Path

import pytest

from deb import libraries
from tests.packaging.test_version import ROOT, run

pytestmark = [pytest.mark.real, pytest.mark.slow]  # runs git and hatchling
VENDOR = "qlop/daemon/web/static/vendor"
COMMIT_TIME = "+20200913122640"


@pytest.fixture
def source(tmp_path: Path) -> Path:
    """A checkout with the real build files and a small program."""
    source = tmp_path / "source"
    source.mkdir()
    files = "pyproject.toml hatch_build.py README.md LICENSE .gitignore systemd prometheus"
    run(ROOT, f"cp -r --parents {files} qlop/__*__.py qlop/version.py {source}")
    git = "GIT_COMMITTER_DATE='1600000000 +0700' git -c user.name=Ani -c user.email=a@example.org"
    run(source, f"git init -q; git add .; {git} commit -qm qlop")
    return source


def build(source: Path, name: str, before: str) -> tuple[Path, str]:
    """Return the wheel and the warnings."""
    work = source.with_name(name)
    work.mkdir()
    output = run(source, f"{before}\n{sys.executable} -I {ROOT}/deb/build_wheel.py {work} 2>&1")
    (wheel,) = work.glob("*.whl")
    return wheel, output


@pytest.mark.parametrize("copy", ["clone -q .", "worktree add -qd"])
def test_two_builds_of_one_commit_give_the_same_wheel(source: Path, copy: str) -> None:
    first, _ = build(source, "first", "umask 022")
    second, warnings = build(
        source,
        "second",
        f"umask 077; export TZ=WIB-7; git {copy} '../an other'; cd '../an other'\n"
        "git config core.fileMode false; git config core.autocrlf true; chmod +x qlop/*\n"
        "touch -d 2001-01-01 qlop/* notes qlop/stray.py prometheus/ignored.sqlite3",
    )

    assert COMMIT_TIME in first.name
    assert (second.name, second.read_bytes()) == (first.name, first.read_bytes())
    assert "qlop/stray.py is left out" in warnings


def test_uncommitted_changes_are_built_with_another_version(source: Path) -> None:
    edit = "touch qlop/new.py; git add .; echo edited >qlop/new.py; rm qlop/__main__.py"

    wheel, _ = build(source, "work", edit)

    assert ".changed-" in wheel.name
    assert COMMIT_TIME not in wheel.name
    with zipfile.ZipFile(wheel) as files:
        assert files.read("qlop/new.py") == b"edited\n"
        assert "qlop/__main__.py" not in files.namelist()


@pytest.mark.parametrize("before", ["rm -rf .git", "PATH=/none"])
def test_source_without_git_is_built_with_a_warning(source: Path, before: str) -> None:
    wheel, warnings = build(source, "work", before)

    assert "not reproducible" in warnings
    assert COMMIT_TIME not in wheel.name


def listing(site: Path) -> str:
    return libraries.listing(site, site / "python")


def site_with(site: Path, metadata: str, text: str = "All rights reserved") -> Path:
    shutil.copytree(ROOT / VENDOR, site / VENDOR)
    folder = site / "some_lib-1.2.dist-info"
    (folder / "licenses").mkdir(parents=True)
    (folder / "METADATA").write_text(f"Name: some_lib\n{metadata}\n")
    (folder / "licenses/LICENSE").write_text(text)
    return site


@pytest.mark.parametrize(
    ("metadata", "expected"),
    [
        ("License-Expression: MIT OR Apache-2.0", "MIT OR Apache-2.0"),
        ("License: ISC\nClassifier: License :: OSI Approved :: BSD License", "ISC"),
        ("License: see file\nClassifier: License :: OSI Approved :: BSD License", "BSD License"),
        ("", "MIT"),
    ],
)
def test_most_exact_license_is_listed(tmp_path: Path, metadata: str, expected: str) -> None:
    lines = listing(site_with(tmp_path, metadata, "The MIT License (MIT)")).splitlines()

    assert ["PyPI", "some-lib", "1.2", expected] in [one.split(maxsplit=3) for one in lines]


@pytest.mark.parametrize("line", ["", "License: UNKNOWN", "Classifier: License :: OSI Approved"])
def test_unreadable_license_stops_the_build(tmp_path: Path, line: str) -> None:
    with pytest.raises(SystemExit, match=r"no readable license in some-lib 1\.2"):
        listing(site_with(tmp_path, line))


def test_library_of_python_without_a_license_stops_the_build(tmp_path: Path) -> None:
    folder = site_with(tmp_path, "License: MIT") / "python/share/licenses/libnew"
    folder.mkdir(parents=True)
    (folder / "index.json").write_text('{"name": "libnew", "version": "2.0"}')

    with pytest.raises(SystemExit, match=r"no readable license in libnew 2\.0"):
        listing(tmp_path)


@pytest.mark.parametrize(
    ("edit", "name"),
    [("touch new.js", "new.js"), ("rm htm.LICENSE", "htm"), ("sed -i s/MIT/?/ *.md", "preact")],
)
def test_script_without_a_license_stops_the_build(tmp_path: Path, edit: str, name: str) -> None:
    run(site_with(tmp_path, "License: MIT") / VENDOR, edit)

    with pytest.raises(SystemExit, match=name):
        listing(tmp_path)
