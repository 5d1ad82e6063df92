"""The last backup of a removed guest is protected for good, before the guest is destroyed."""

from dataclasses import replace

import pytest

from qlop.model.action import expect
from qlop.model.archives.archives import Verification
from qlop.model.desired.site_policy import Policy
from qlop.model.guest.guest import GuestKind
from qlop.model.history.records import Failure
from qlop.model.observed.state import BackupContent
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Hold
from qlop.rules.ownership.marks import config_of
from tests import builders as b
from tests.cycle.planner import planning
from tests.cycle.planner.test_removed_guest import (
    BACKUP,
    NAME,
    NO_BACKUP_NEEDED,
    OFF,
    TOMBSTONE,
    with_backups,
)

NEWER = b.backup(taken_at=b.NOW)
OWN = config_of(OFF)


def planned(observed, **history):
    want = b.desired(policy=Policy(prune=NO_BACKUP_NEEDED))
    source = planning.source_of(want, observed, [TOMBSTONE])
    return planning.audited(replace(source, history=replace(source.history, **history)))


def with_newer(newer=NEWER, saved=OWN):
    observed = with_backups(OFF, BACKUP, newer)
    content = Known(BackupContent(kind=newer.kind, config=saved)) if saved else Unknown("timeout")
    return replace(observed, backup_contents={**observed.backup_contents, newer.volume: content})


@pytest.mark.parametrize(
    ("observed", "last"),
    [
        pytest.param(with_newer(), NEWER, id="newest"),
        pytest.param(with_newer(saved=replace(OWN, mark=None)), NEWER, id="before-adoption"),
        pytest.param(with_newer(saved=replace(OWN, hardware_id="mac:x")), NEWER, id="other-mac"),
        pytest.param(
            with_newer(saved=replace(OWN, mark=None, hardware_id="uuid:x")), BACKUP, id="stranger"
        ),
        pytest.param(with_newer(replace(NEWER, kind=GuestKind.CONTAINER)), BACKUP, id="container"),
        pytest.param(
            with_newer(replace(NEWER, verification=Verification.FAILED)), BACKUP, id="damaged"
        ),
    ],
)
def test_newest_sound_backup_of_the_guest_is_protected_first(observed, last):
    protect, destroy = planned(observed).on_guests

    assert (protect.action.volume, expect.PROTECTED.get(protect)) == (last.volume, "lasting")
    assert destroy.after == (protect.id,)


def test_protection_that_qlop_would_end_is_set_again():
    observed = with_backups(OFF, replace(BACKUP, is_protected=True))
    after_test = {(b.WEB, 1): frozenset({BACKUP.volume})}

    assert planning.verbs(planned(observed)) == ("destroy",)
    assert planning.verbs(planned(observed, protected_backups=after_test)) == (
        "protect-backup",
        "destroy",
    )


def test_guest_without_backups_is_destroyed():
    assert planning.verbs(planned(with_backups(OFF))) == ("destroy",)


@pytest.mark.parametrize(
    "observed",
    [
        pytest.param(with_backups(OFF, reading=Unknown("timeout")), id="no-list"),
        pytest.param(replace(with_newer(), backup_gaps={OFF.vmid: ("timeout",)}), id="half-list"),
        pytest.param(with_newer(saved=None), id="unread-backup"),
    ],
)
def test_guest_stays_while_its_last_backup_is_unknown(observed):
    assert planning.answer(planned(observed), NAME) is Hold.OBSERVATION_INCOMPLETE


def test_guest_stays_after_a_refused_protection():
    protect, _ = planned(with_newer()).on_guests
    failure = Failure(count=1, at=b.NOW, error="refused", message="limited to 5")

    plan = planned(with_newer(), failures={protect.id: failure})

    held = planning.held(plan, NAME)
    assert not plan.on_guests
    assert "limited to 5" in held.message
    assert NEWER.volume in held.remedy
