"""No text makes a parser raise an unexpected error, or take more than linear time."""

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.controller.moving_in import file_rules
from qlop.controller.moving_in.failure import CopyError
from qlop.model.desired.retention import Retention
from qlop.model.observed.reading import Known, Unknown
from tests.parsers.table import ODD, PARSERS

pytestmark = pytest.mark.slow  # megabytes of text

LONG = 1024**2
"""With quadratic time, so many characters take from five minutes to hours: the test would hang."""

EDITS = st.lists(
    st.tuples(
        st.integers(0, 1000),
        st.integers(0, 2),
        st.sampled_from(ODD) | st.text(max_size=8) | st.integers().map(str),
    ),
    min_size=1,
    max_size=3,
)
"""Where to change an example, how many of its tokens to remove there, and what to insert."""


def test_example_of_each_parser_is_valid() -> None:
    """Otherwise the changed examples would not get far."""
    results = {name: parser.parse(parser.example) for name, parser in PARSERS.items()}

    assert [name for name, one in results.items() if not one or "Unknown(" in repr(one)] == []


@given(EDITS)
def test_parsers_raise_only_their_own_errors(edits: list[tuple[int, int, str]]) -> None:
    for parser in PARSERS.values():
        tokens = parser.tokens
        for place, removed, text in edits:
            at = place % len(tokens)
            tokens[at : at + removed] = [text]
        parser.feed("".join(tokens))
        parser.feed(edits[0][2])


@pytest.mark.parametrize("character", ["a", "1", " "])
def test_parsers_end_after_a_long_run_of_one_character(character: str) -> None:
    for parser in PARSERS.values():
        parser.feed(character * LONG)


@pytest.mark.parametrize(
    ("name", "start", "repeated"),
    [
        ("masking", "", "a@"),
        ("masking", "a@", "a"),
        ("masking", "", "-----BEGIN PRIVATE KEY-----"),
        ("masking", "password", " "),
        ("name of a secret", "", "_csrf"),
        ("mark in a comment", "", "[qlop/v1 a"),
        ("log line", "", "1h"),
        ("clients", "# table:", " key=a exp=1"),
        ("firewall log", "1 6 GROUP-a-IN b c ", "SRC=a DST=b "),
        ("error of a dump", "ERROR: ", "type "),
        ("error of a task", "", "command 'a "),
        ("file that is not read", "qlop/v1", "-"),
        ("peers", "# ", "[qlop/v1 /a"),
        ("settings", "a: ", "["),
        ("accounts of MariaDB", "GRANT `", "``"),
        ("accounts of PostgreSQL", "", "a '"),
        ("pull request", "", "["),
        ("audit log of the WAF", "", "["),
    ],
)
def test_parser_ends_after_many_beginnings_of_a_match(
    name: str, start: str, repeated: str
) -> None:
    PARSERS[name].feed(f"{start}{repeated * (LONG // len(repeated))}\1")


@pytest.mark.parametrize(
    ("name", "start", "row", "rows"),
    [
        ("accounts of MariaDB", "", "GRANT USAGE ON *.* TO `{}`;\n", 20_000),
        ("databases of a server", "postgresql a b /c\n", "file /{}\n", 4000),
    ],
)
def test_parser_ends_after_many_different_rows(name: str, start: str, row: str, rows: int) -> None:
    assert PARSERS[name].parse(start + "".join(map(row.format, range(rows))))


@pytest.mark.parametrize("name", ["description of a dump", "report of a cluster"])
@pytest.mark.parametrize("time", ["2026-11-24T00:00:00", "0001-01-01T00:00:00+07:00"])
def test_time_that_cannot_be_converted_is_invalid(name: str, time: str) -> None:
    parser = PARSERS[name]

    assert parser.parse(re.sub(r'2026-[^"]+', time, parser.example)) is None


def test_greeting_of_a_login_script_is_named_in_the_error() -> None:
    with pytest.raises(
        CopyError, match=r"Welcome\. Check that root's login scripts print nothing"
    ):
        PARSERS["databases of a server"].parse("Welcome")


def test_impossible_option_makes_only_a_configuration_unknown() -> None:
    parse, number = PARSERS["PVE: container"].parse, "9" * 5000

    assert isinstance(parse(f'{{"cores": "{number}"}}'), Unknown)
    assert isinstance(parse('{"rootfs2": "nas:1/a.raw"}'), Unknown)
    assert isinstance(parse(f'{{"description": "{number}"}}'), Known)
    assert PARSERS["retention"].parse(f"keep-last={number},keep-daily=2") == Retention(daily=2)


def test_folder_of_a_database_stands_for_its_files() -> None:
    used = ["/d/e", "/d-f", "/c/g", "/d", "/d/h/i"]

    assert file_rules.database_files("/c", used) == ("/d", "/d-f")
