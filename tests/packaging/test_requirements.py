"""Test that all packages are pinned, and that the installed versions match."""

import re
import tomllib
from importlib.metadata import distribution
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

ROOT = Path(__file__).parents[2]
FILES = sorted((ROOT / "requirements").glob("*.txt"))
_PIN = re.compile(
    r"[A-Za-z0-9._-]+==[0-9A-Za-z.]+( ; \w+ < '[0-9.]+')?( --hash=sha256:[0-9a-f]{64})+"
)
_OTHER_LINE = re.compile(r"#.*|-r [a-z]+\.txt")


def pins(*names: str) -> dict[str, str]:
    found: dict[str, str] = {}
    for name in names:
        for line in (ROOT / "requirements" / name).read_text().splitlines():
            package, pinned, version = line.partition("==")
            marker = Requirement(line.rstrip(" \\")).marker if pinned else None
            if pinned and (marker is None or marker.evaluate()):
                found[canonicalize_name(package)] = version.partition(" ")[0]
    return found


def pins_of_interpreter() -> dict[str, str]:
    text = (ROOT / "requirements/conda-forge.lock").read_text()
    return dict(re.findall(r"^python \S+/(\S+)-(\S+)-\S+ [0-9a-f]{64}$", text, re.MULTILINE))


def test_pinned_interpreter_is_the_python_of_the_project() -> None:
    minor = pins_of_interpreter()["python"].rpartition(".")[0]

    assert (ROOT / ".python-version").read_text() == f"{minor}\n"


@pytest.mark.parametrize("file", FILES, ids=lambda file: file.name)
def test_packages_are_pinned_by_version_and_hash(file: Path) -> None:
    lines = re.sub(r" \\\n +", " ", file.read_text()).splitlines()

    assert [one for one in lines if not (_PIN.fullmatch(one) or _OTHER_LINE.fullmatch(one))] == []


def test_all_dependencies_are_pinned() -> None:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    base = pins("base.txt")
    pending = [Requirement(one) for one in project["dependencies"]]
    pending = [one for one in pending if not one.marker or one.marker.evaluate()]
    seen: set[str] = set()
    while pending:
        one = pending.pop()
        name = canonicalize_name(one.name)
        assert name in base, name
        assert one.specifier.contains(base[name]), one
        if name not in seen:
            seen.add(name)
            needs = (Requirement(text) for text in distribution(name).requires or ())
            pending += [
                need for need in needs if not need.marker or need.marker.evaluate({"extra": ""})
            ]


def test_each_dependency_of_development_is_pinned_in_the_file_of_its_group() -> None:
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text())["dependency-groups"]

    assert {*groups, "base", "mcp"} == {file.stem for file in FILES}
    for group, lines in groups.items():
        text = (ROOT / f"requirements/{group}.txt").read_text()
        pinned = pins(f"{group}.txt", *re.findall(r"(?m)^-r (.+)$", text))
        for wanted in map(Requirement, lines):
            assert wanted.specifier.contains(pinned[canonicalize_name(wanted.name)]), wanted


@pytest.mark.parametrize(
    "file",
    # The short run does not install the packages of the documentation.
    [
        "base.txt",
        "build.txt",
        "dev.txt",
        "mcp.txt",
        pytest.param("docs.txt", marks=pytest.mark.slow),
    ],
)
def test_installed_versions_are_pinned(file) -> None:
    pinned = pins(file)

    assert {name: distribution(name).version for name in pinned} == pinned
