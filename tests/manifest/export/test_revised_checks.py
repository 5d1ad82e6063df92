"""A tighter form replaces only a check that reports, and that nobody has edited since."""

import pytest

from qlop.manifest.export import revised_checks
from qlop.model.guest.added_checks import Revision

OLD = {"http": {"port": 80, "path": "/"}, "reportOnly": True}
NEW = {"http": {"port": 80, "path": "/", "contains": "Sign in"}, "reportOnly": True}
REVISED = [Revision(old=OLD, new=NEW)]


def edited(health, *, all_report=False):
    for edit in [*revised_checks.edits_of(health, REVISED, all_report=all_report)]:
        health = edit.applied(health)
    return health


def test_check_gets_the_text_of_its_page():
    other = {"tcp": {"port": 22}, "reportOnly": True}

    assert edited([other, OLD]) == [other, NEW]


@pytest.mark.parametrize("check", [{"http": OLD["http"]}, OLD | {"failures": 9}])
def test_check_that_decides_or_was_edited_stays(check):
    assert edited([check]) == [check]
