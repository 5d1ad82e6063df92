"""The value record in the notes shows no earlier value that may be secret."""

import pytest

from qlop.model.guest.value_record import Entry, record_line, record_text
from qlop.reporting.descriptions import own_lines


@pytest.mark.parametrize("shown", [own_lines.of_notes, own_lines.without_secrets])
@pytest.mark.parametrize(
    ("name", "is_shown"), [("memory", True), ("args", False), ("description", False)]
)
def test_earlier_value_is_shown_unless_it_is_private(shown, name, is_shown):
    notes = record_line(record_text({name: Entry(earlier="4096")}))

    assert ("4096" in shown(notes)) is is_shown
