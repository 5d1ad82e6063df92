"""A person may type a table without its quotes and without its schema."""

import pytest

from qlop.features.dumps.plan import table_names

TABLES = ("public.visits", "archive.visits", 'public."Lab ""A"""', "`bill``s`", 'public."a.b"')


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("public.visits", ["public.visits"]),
        ("visits", ["archive.visits", "public.visits"]),
        ('public.Lab "A"', ['public."Lab ""A"""']),
        ("bill`s", ["`bill``s`"]),
        ("a.b", ['public."a.b"']),
        ("visit", []),
    ],
)
def test_typed_name_finds_its_tables(typed, meant):
    assert table_names.matching(typed, TABLES) == meant


def test_most_similar_table_is_listed_first():
    assert table_names.listed("bills", TABLES).startswith("bill`s, ")
    assert table_names.listed("bills", ()) == "none"
