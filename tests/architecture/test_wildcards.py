"""No ``case _`` hides a new action, order or record.

A ``match`` over them ends with ``assert_never``, so mypy names a missing case. Its own check
``exhaustive-match`` does not find every one.
"""

import ast
import re
from typing import get_args

import pytest

from qlop.model.action.action import Action
from qlop.model.history.records import JournalRecord
from qlop.model.orders.orders import Order
from tests.architecture.forgotten import assert_only
from tests.architecture.syntax import paths, source_of

KINDS = "|".join(one.__name__ for kind in (Action, Order, JournalRecord) for one in get_args(kind))
PATTERN = re.compile(rf"\b({KINDS})\(|\bVerb\.")
LAST_CASE = re.compile(r"assert_never\(|traits_of\(|TRAITS\[")

FITS_EVERY_NEW_ONE = {
    "predicted_effect._after": "it calls `_changed`, which has a case for each action",
    "guest_running_qlop._left_to_a_person": "a general remedy",
    "change_modes.required_mode": "the change policy applies to the changes of any action",
    "history.entries": "it shows the record, and mypy asks for its text",
    "renames._renamed": "tests/model/orders/test_renames.py finds each name",
    "renamed_records._renamed": "tests/model/orders/test_renames.py finds each name",
    "healing.judged_cases": "a report on some records",
    "restore_report.report": "a report on some records",
    "run_adoption.marked": "it follows one action",
}


def silent_wildcards(source):
    """Yield the functions with a ``match`` whose last case neither fails nor asks the traits."""
    for function in ast.walk(ast.parse(source)):
        if not isinstance(function, ast.FunctionDef | ast.AsyncFunctionDef):
            continue
        for match in (node for node in ast.walk(function) if isinstance(node, ast.Match)):
            is_about_kinds = any(PATTERN.search(ast.unparse(one.pattern)) for one in match.cases)
            if is_about_kinds and not LAST_CASE.search(ast.unparse(match.cases[-1])):
                yield function.name


@pytest.mark.parametrize(
    ("cases", "found"),
    [
        ("case act.StartGuest(): pass\n  case _: pass", ["f"]),
        ("case Verb.START: pass\n  case other: pass", ["f"]),
        ("case StartGuest(): pass\n  case _ as never: assert_never(never)", []),
        ("case StartGuest(): pass\n  case _: return traits_of(x).is_change", []),
        ("case Verb.START: pass", ["f"]),
        ("case str(): pass\n  case _: pass", []),
    ],
)
def test_wildcard_is_recognised(cases, found):
    assert [*silent_wildcards(f"def f(x):\n match x:\n  {cases}")] == found


@pytest.mark.slow  # the source is parsed
def test_no_wildcard_hides_a_new_action_order_or_record():
    found = {
        f"{path.rpartition('/')[2].removesuffix('.py')}.{name}"
        for path in paths()
        if " case " in (source := source_of(path)) and PATTERN.search(source)
        for name in silent_wildcards(source)
    }

    assert_only(
        found,
        FITS_EVERY_NEW_ONE,
        "end with `assert_never`, ask model/action/traits.py, or use `isinstance` for a filter",
    )
