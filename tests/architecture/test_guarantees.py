"""Each sentence under "What qlop never does" has a test in ``tests/claims.md``."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]


def section(page: str) -> str:
    after_heading = (ROOT / page).read_text().partition("\n## What qlop never does\n")[2]
    return after_heading.partition("\n## ")[0]


def sentences() -> list[str]:
    text = re.sub(r"^(\*\*.+\*\*$|- )", "", section("docs/guarantees.md"), flags=re.MULTILINE)
    without_links = re.sub(r"\[([^]]+)\]\([^)]+\)", r"\1", text)
    return re.split(r"(?<=\.) ", " ".join(without_links.split()))


TESTS = dict(re.findall(r"^\| (.+\.) \| (.*) \|$", section("tests/claims.md"), re.MULTILINE))


def test_each_guarantee_names_a_test() -> None:
    assert sorted(TESTS) == sorted(sentences())


@pytest.mark.parametrize("sentence", TESTS)
def test_named_tests_exist(sentence: str) -> None:
    for named in TESTS[sentence].split(", "):
        path, name = named.strip("`").split("::")

        assert re.search(rf"^(async )?def {name}\(", (ROOT / path).read_text(), re.MULTILINE), (
            named
        )
