"""Each test is in exactly one shard."""

import subprocess
import sys

import pytest

from tests.shards import table


@pytest.mark.parametrize("suite", table.SUITES)
def test_each_file_is_in_exactly_one_shard(suite):
    files = [file for name in table.SUITES[suite] for file in table.files_of(suite, name)]

    assert sorted(files) == sorted(table.TESTS.rglob("test_*.py"))


@pytest.mark.parametrize("suite", table.SUITES)
def test_each_place_exists_and_is_named_once(suite):
    places = [place for places in table.SUITES[suite].values() for place in places]

    assert len(places) == len({*places})
    assert [place for place in places if not any(table.TESTS.glob(f"{place}*"))] == []


def test_shards_with_random_cases_have_no_tests_that_count_for_the_coverage():
    for name in table.SUITES[table.ALL]:
        files = [str(file.relative_to(table.TESTS)) for file in table.files_of(table.ALL, name)]

        assert len({file.startswith(table.UNMEASURED) for file in files}) == 1, name


def collected(*options):
    words = [sys.executable, "-m", "pytest", "-q", "--collect-only", "-pno:cacheprovider"]
    shown = subprocess.check_output([*words, *options], cwd=table.TESTS.parent, text=True)
    return [line for line in shown.splitlines() if line.startswith("tests/")]


@pytest.mark.real
@pytest.mark.slow  # starts pytest for each shard
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("suites", "options"),
    [((table.SHORT, table.GATE), ["--tier=quick"]), ((table.ALL,), [])],
    ids=["gate", "all"],
)
def test_pytest_finds_each_test_in_exactly_one_shard(suites, options):
    in_shards = []
    for suite in suites:
        for name in table.SUITES[suite]:
            in_shards += collected(f"--shard={suite}/{name}")

    assert sorted(in_shards) == sorted(collected(*options))
