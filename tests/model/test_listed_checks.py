"""The checks of an unmanaged guest follow its identity."""

from dataclasses import replace

import pytest

from qlop.model.guest.checks_file import ChecksEntry
from qlop.model.guest.guest import Power
from qlop.model.messages.finding import Origin
from qlop.model.observed.listed_checks import guests_of
from qlop.model.reading import Known
from tests import builders as b

ENTRY = ChecksEntry(vmid=104, hardware_id="uuid:a", origin=Origin(file=""), position=0)
ON, OFF = Power.RUNNING, Power.STOPPED


def vm(vmid, hardware_id, power):
    guest = b.guest(vmid)
    config = replace(guest.config.value, hardware_id=f"uuid:{hardware_id}")
    return replace(guest, power=power, config=Known(config))


@pytest.mark.parametrize(
    ("guests", "checked"),
    [
        ([(104, "a", ON), (204, "a", ON)], [104]),
        ([(104, "a", OFF), (204, "a", ON)], [204]),
        ([(104, "a", OFF), (204, "a", OFF)], [104]),
        ([(104, "b", ON), (204, "a", OFF)], [204]),
        ([(104, "b", ON)], []),
        ([(204, "a", ON), (304, "a", ON)], []),
    ],
)
def test_entry_belongs_to_the_guest_with_its_id_that_is_in_use(guests, checked):
    assert [*guests_of((ENTRY,), {one[0]: vm(*one) for one in guests})] == checked
