"""No text makes a parser raise an unexpected error, or take more than linear time."""

import re
from functools import cache

import orjson
import pytest
from hypothesis import given
from hypothesis import strategies as st

from qlop.guest_programs import report
from qlop.model.archives.retention import Retention
from qlop.model.reading import Known, Unknown
from qlop.moving_in import file_rules
from qlop.moving_in.failure import CopyError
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


@cache
def feed_to_all(text: str) -> None:
    """Give one text to each parser. Many cases have the same one."""
    for parser in PARSERS.values():
        parser.feed(text)


def test_parsers_raise_only_their_own_errors_for_odd_texts() -> None:
    for text in ODD:
        feed_to_all(text)


@given(EDITS)
def test_parsers_raise_only_their_own_errors(edits: list[tuple[int, int, str]]) -> None:
    feed_to_all(edits[0][2])
    for parser in PARSERS.values():
        tokens = [*parser.tokens]
        for place, removed, text in edits:
            at = place % len(tokens)
            tokens[at : at + removed] = [text]
        parser.feed("".join(tokens))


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
        ("missing privilege", "", "Permission check failed (/"),
        ("row counts", "1 a", "\n"),
        ("statistics of rsync", "files transferred: 1\n\nTotal transferred file size: ", "1"),
        ("plan file", "", "["),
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


@pytest.mark.parametrize("name", ["databases of a server", "row counts", "losses of a dump"])
def test_greeting_of_a_login_script_is_named_in_the_error(name: str) -> None:
    with pytest.raises(
        CopyError, match=r"Welcome\. Check that root's login scripts print nothing"
    ):
        PARSERS[name].parse("Welcome")


def test_name_of_a_table_may_have_several_lines() -> None:
    assert PARSERS["row counts"].parse("2 a\nb\n3 c d") == {("a\nb", 2), ("c d", 3)}


def test_output_of_wg_has_each_peer_and_its_error_has_no_key() -> None:
    parser = PARSERS["output of wg"]

    assert parser.parse(parser.example) == ("b", "51820", {"c": ("fe80::1", "10.0.0.1/32", 1)})
    with pytest.raises(ValueError, match=r"^the output of `wg show qlop-vpn dump` is invalid$"):
        parser.parse("private")


def test_damaged_report_of_a_gateway_keeps_its_valid_parts() -> None:
    event = {"run": "a", "number": 1, "at": 2, "event": "b", "peer": "c"}
    damaged = {"at": 3.5, "error": 1, "events": [1, event], "peers": [{"key": "a"}], "causes": 1}

    assert report.parse(orjson.dumps(damaged)) == {"at": 3.5, "events": [event], "peers": []}


def test_dump_with_an_impossible_size_is_invalid() -> None:
    parser = PARSERS["description of a dump"]

    assert parser.parse(parser.example.replace('"size":1', f'"size":{"9" * 400}')) is None


def test_impossible_option_makes_only_a_configuration_unknown() -> None:
    parse, number = PARSERS["PVE: container"].parse, "9" * 5000

    assert isinstance(parse(f'{{"cores": "{number}"}}'), Unknown)
    assert isinstance(parse('{"rootfs2": "nas:1/a.raw"}'), Unknown)
    assert isinstance(parse(f'{{"description": "{number}"}}'), Known)
    assert PARSERS["retention"].parse(f"keep-last={number},keep-daily=2") == Retention(daily=2)


def test_folder_of_a_database_stands_for_its_files() -> None:
    used = ["/d/e", "/d-f", "/c/g", "/d", "/d/h/i"]

    assert file_rules.database_files("/c", used) == ("/d", "/d-f")
