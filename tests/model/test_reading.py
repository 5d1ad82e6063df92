"""An unknown value needs a person only after a read has failed."""

import pytest

from qlop.model.reading import CHANGED, JUST_STARTED, NOT_READ, Unknown


@pytest.mark.parametrize("unknown", [NOT_READ, CHANGED, Unknown(JUST_STARTED, is_early=True)])
def test_value_that_is_still_being_read_needs_nobody(unknown):
    assert unknown.remedy("Check the node.").startswith("No action needed")


def test_failed_read_has_the_given_remedy():
    assert Unknown("no answer").remedy("Check the node.") == "Check the node."
