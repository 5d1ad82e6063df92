"""qlop deletes temporary guests unasked, so a mark alone does not make a guest temporary."""

from dataclasses import replace

import pytest

from qlop.model.features.restore_tests import CopyRun
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import History
from qlop.model.observed.last_known import KnownGuest, KnownHardware
from qlop.model.reading import NOT_READ
from qlop.rules.ownership import ownership
from tests import builders as b

MARK = b.mark("test-copy/web", vmid=500)
COPY = b.guest(500, config=b.config(MARK))
REAL = KnownGuest(
    vmid=500,
    kind=GuestKind.VM,
    name="mail",
    node=b.PVE1,
    replica=None,
    hardware_id=MARK.hardware_id,
    hardware=KnownHardware(),
)
RUN = CopyRun(run="r", vmid=500, node=b.PVE1, backup="", taken_at=b.NOW, begun_at=b.NOW)


@pytest.mark.parametrize(
    ("known", "runs", "is_copy"),
    [
        pytest.param(REAL, [], False, id="real-guest"),
        pytest.param(replace(REAL, vmid=501), [], True, id="not-in-the-journal"),
        pytest.param(replace(REAL, hardware_id="uuid:1"), [], True, id="reused-vmid"),
        pytest.param(replace(REAL, marked_as=MARK.service), [], True, id="known-as-a-copy"),
        pytest.param(replace(REAL, hardware=None), [], True, id="record-of-an-older-version"),
        pytest.param(REAL, [RUN], True, id="made-by-qlop"),
        pytest.param(REAL, [replace(RUN, deleted_at=b.NOW)], False, id="that-copy-was-deleted"),
        pytest.param(REAL, [replace(RUN, vmid=501)], False, id="another-copy"),
    ],
)
def test_guest_that_the_journal_knows_as_real_is_no_copy(known, runs, is_copy):
    history = History(
        last_known={known.vmid: known},
        copies={(MARK.service, index): run for index, run in enumerate(runs, 1)},
    )

    owners = ownership.identify(b.CLUSTER, b.observed(COPY), history)

    assert (COPY in owners.copies.values()) is is_copy
    assert (COPY in owners.unmanaged) is not is_copy


@pytest.mark.parametrize(
    "guest",
    [
        pytest.param(replace(COPY, vmid=501), id="another-vmid"),
        pytest.param(
            b.guest(500, config=b.config(MARK, hardware_id="uuid:1")), id="other-hardware"
        ),
    ],
)
def test_guest_with_the_notes_of_a_copy_is_unmanaged(guest):
    owners = ownership.identify(b.CLUSTER, b.observed(guest, with_template=False), History())

    assert owners == ownership.Ownership(unmanaged=(guest,))


def test_unread_guest_has_no_false_mark():
    history = History(last_known={500: REAL})

    assert not ownership.has_false_copy_mark(replace(COPY, config=NOT_READ), history)
