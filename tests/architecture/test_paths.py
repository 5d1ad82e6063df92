"""Each guard that depends on a path still finds its files after a move.

Most tools accept a path that matches nothing, and the guard is then off without a word.
"""

import ast
import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from qlop.adapters.journal import fold_cache
from qlop.cycle.controller.manifests import cached
from tests import tiers
from tests.architecture.syntax import QLOP, paths, source_of
from tests.shards import floors, table

ROOT = QLOP.parent
TOOLS = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]
CONTRACTS = {contract["id"]: contract for contract in TOOLS["importlinter"]["contracts"]}
OWN_MODULE = re.compile(r"\bqlop(?:\.[\w*]+)+")


def without_braces(pattern):
    """Return ``a/c`` and ``b/c`` for ``{a,b}/c``."""
    found = re.fullmatch(r"(.*)\{(.*)\}(.*)", pattern)
    if found is None:
        return [pattern]
    before, choices, after = found.groups()
    return [f"{before}{choice}{after}" for choice in choices.split(",")]


def has_files(pattern, folder=ROOT):
    """Return whether a pattern matches source. The folder of a moved package may keep its caches."""
    for path in folder.glob(pattern.replace("**.py", "**/*.py")):
        if path.is_file() or any(path.rglob("*.py")):
            return True
    return False


def files_of_module(pattern):
    """Return the files of ``qlop.a.b``, in which ``*`` and ``**`` stand for folders."""
    path = pattern.removesuffix(".**").removesuffix(".*").replace(".", "/")
    return [*ROOT.glob(f"{path}.py"), *ROOT.glob(f"{path}/__init__.py")]


def test_each_path_of_ruff_matches_a_file():
    patterns = []
    for pattern in TOOLS["ruff"]["lint"]["per-file-ignores"]:
        patterns += without_braces(pattern.removeprefix("!"))

    assert "qlop/cycle/planner/*.py" in patterns
    assert [pattern for pattern in patterns if not has_files(pattern)] == []


def test_each_module_of_mypy_and_of_the_contracts_exists():
    settings = str([TOOLS["mypy"], TOOLS["importlinter"]])
    modules = {*OWN_MODULE.findall(settings)}

    assert {"qlop.features.*.plan.*", "qlop.sources.watch"} <= modules
    assert [module for module in modules if not files_of_module(module)] == []


def test_each_source_of_the_caches_exists():
    patterns = [*fold_cache.SOURCES, *cached.SOURCES]

    assert [pattern for pattern in patterns if not has_files(pattern, QLOP)] == []


def test_each_path_of_the_coverage_matches_a_file():
    patterns = [*floors.CORE, *floors.CYCLE]

    assert [pattern for pattern in patterns if not has_files(pattern)] == []


def test_each_place_of_the_shards_and_tiers_has_tests():
    places = {*tiers.NOT_UNIT, *tiers.IN_SHORT, *tiers.ALWAYS, *tiers.SAMPLED, *tiers.RARE}
    places.update(tiers.LONG, tiers.REAL_BUT_SAMPLED, tiers.COSTLY, table.UNMEASURED)
    for shards in table.SUITES.values():
        places.update(*shards.values())
    files = [path.relative_to(table.TESTS).as_posix() for path in table.TESTS.rglob("test_*.py")]

    unused = []
    for place in places:
        path, _, test = place.partition("::")
        found = [file for file in files if file.startswith(path)]
        beginning = f"def {test.partition('[')[0]}"
        if not any(beginning in (table.TESTS / file).read_text() for file in found):
            unused.append(place)

    assert unused == []


@pytest.mark.slow  # parses all modules
def test_each_module_that_qlop_names_in_a_text_exists():
    """Workers are started, and loggers are chosen, by such names."""
    named = set()
    for path in paths():
        for node in ast.walk(ast.parse(source_of(path))):
            if isinstance(node, ast.Constant) and isinstance(node.value, str):
                named.update(re.findall(r"(?:^| -m )(qlop(?:\.\w+){2,})(?: |$)", node.value))

    assert "qlop.reporting.notify.worker" in named
    assert [module for module in named if not files_of_module(module)] == []


def test_module_of_installed_units_keeps_its_name():
    """``qlop setup`` has written it into units that no upgrade replaces."""
    assert files_of_module("qlop.sources.write.file_receiver")


def ruff_finds_a_clock(file):
    source = "from datetime import UTC, datetime\n\nNOW = datetime.now(UTC)\n"
    ruff = Path(sys.executable).with_name("ruff")
    command = [ruff, "check", "--no-cache", "--select=TID251", f"--stdin-filename={file}"]
    result = subprocess.run(
        command, input=source, cwd=ROOT, capture_output=True, text=True, check=False
    )
    return "TID251" in result.stdout


@pytest.mark.parametrize("module", CONTRACTS["pure-core"]["source_modules"])
def test_each_pure_module_may_not_read_the_clock(module):
    file = max(files_of_module(module))

    assert ruff_finds_a_clock(file)


def test_folder_inside_a_pure_package_may_not_read_the_clock():
    assert ruff_finds_a_clock(QLOP / "rules/config/config_diff.py")


def test_module_outside_of_the_core_may_read_the_clock():
    assert not ruff_finds_a_clock(QLOP / "daemon/main.py")
