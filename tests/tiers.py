"""Select the tests of ``scripts/test --unit`` and of ``scripts/test``, by markers and folders.

A new test needs no entry here. Without a marker it is in both tiers. Other tests are in the sample
of the quick tier if the checksum of their name says so. ``scripts/test --all`` runs all tests.
"""

import re
from collections import defaultdict
from collections.abc import Callable, Iterable
from pathlib import Path
from zlib import crc32

import pytest

UNIT, QUICK = "unit", "quick"

NOT_UNIT = ("contract", "e2e", "faults", "laws", "scenarios")
"""The folders that the unit tier does not import."""
ALWAYS = ("scenarios/test_scenarios.py", "architecture/", "upgrades/", "sandbox/")
"""The quick tier has all tests in these places."""
ONE_IN, ONE_REAL_IN = 8, 25
"""The size of the sample of the other tests, and of those with real processes or sockets."""
LONG_S = 400
"""A test with this time limit is in the quick tier only if its folder has no shorter one."""

_WITHOUT_REAL = ("not real", "measured", "not measured and not real")
"""The selections of ``scripts/check`` that have no real test."""
_ALL_REAL = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.real\b", re.MULTILINE)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=(UNIT, QUICK), help="run a part, see docs/testing.md")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not import files of which the run would select no test."""
    name, is_unit = collection_path.name, config.getoption("tier", None) == UNIT
    if is_unit and name in NOT_UNIT and collection_path.parent.name == "tests":
        return True
    if not collection_path.match("test_*.py"):
        return None
    if is_unit or config.option.markexpr in _WITHOUT_REAL:
        return bool(_ALL_REAL.search(collection_path.read_text(encoding="utf-8"))) or None
    if config.option.markexpr == "real":
        return "mark.real" not in collection_path.read_text(encoding="utf-8") or None
    return None


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Keep the tests of the tier, after all other selections."""
    tier = config.getoption("tier", None)
    is_long = {item for item in items if tier and _limit_s(item) >= LONG_S}  # before its factor
    yield
    if tier is None:
        return
    chosen = {*filter(_is_unit, items)} if tier == UNIT else quick_tier(items, is_long)
    config.hook.pytest_deselected(items=[item for item in items if item not in chosen])
    items[:] = [item for item in items if item in chosen]


def quick_tier(items: list[pytest.Item], long: set[pytest.Item]) -> set[pytest.Item]:
    """Return the unit tests, the stories, and a sample of the others with each folder in it."""
    chosen = {item for item in items if _is_unit(item) or _place(item).startswith(ALWAYS)}
    others = [item for item in items if item not in chosen and item not in long]
    for item in others:
        if _checksum(item) % (ONE_REAL_IN if _is_real(item) else ONE_IN) == 0:
            chosen.add(item)
    by_folder = _groups(items, lambda item: str(item.path.parent))
    real_by_topic = _groups(filter(_is_real, others), lambda item: _place(item).partition("/")[0])
    for group in (*by_folder, *real_by_topic):
        if chosen.isdisjoint(group):
            chosen.add(min(group, key=lambda item: (_limit_s(item), _checksum(item))))
    return chosen


def _groups(
    items: Iterable[pytest.Item], key: Callable[[pytest.Item], str]
) -> Iterable[list[pytest.Item]]:
    groups = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups.values()


def _is_unit(item: pytest.Item) -> bool:
    is_marked = any(one.name in {"real", "slow", "hypothesis"} for one in item.iter_markers())
    return not is_marked and _place(item).partition("/")[0] not in NOT_UNIT


def _is_real(item: pytest.Item) -> bool:
    return item.get_closest_marker("real") is not None


def _place(item: pytest.Item) -> str:
    return item.nodeid.removeprefix("tests/")


def _checksum(item: pytest.Item) -> int:
    return crc32(item.nodeid.encode())


def _limit_s(item: pytest.Item) -> float:
    marker = item.get_closest_marker("timeout")
    return marker.args[0] if marker else 0
