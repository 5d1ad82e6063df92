"""The last backup of a deleted guest is protected once, when its manifest is removed."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.cycle.planner import forgotten_guest
from qlop.model.action import expect
from qlop.model.action.action import StartGuest
from qlop.model.action.verb import Verb
from qlop.model.desired.manifest_files import ManifestReads
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Failure, Inflight
from qlop.model.ids import StorageId
from qlop.model.messages.finding import BACKUPS_EXPOSED
from qlop.model.observed.last_known import KnownGuest, VanishedGuest
from qlop.model.observed.state import BackupContent
from qlop.model.plan.plan import Precondition, ProposedAction
from qlop.model.reading import Known, Unknown
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.ownership.marks import config_of
from qlop.rules.proven_effects import has_taken_effect
from qlop.rules.removal import backup_protection
from tests import builders as b
from tests.cycle.planner import planning
from tests.features.backups.plan.test_backup_jobs import OPTIONS, source

REPLICA = (b.WEB, 1)
OWN = config_of(b.guest())
WEB = KnownGuest(
    vmid=b.WEB_VMID,
    kind=b.guest().kind,
    name="web",
    node=b.PVE1,
    replica=REPLICA,
    hardware_id=OWN.hardware_id,
)
UNMARKED = replace(b.guest(), config=Known(replace(OWN, mark=None)))
NEXT = replace(b.guest(), name="crm", config=Known(replace(OWN, mark=None, hardware_id="uuid:x")))
OLDER, LAST = b.backup(taken_at=b.NOW - timedelta(days=1)), b.backup()
PROTECTED = replace(LAST, is_protected=True)
NIGHTLY = {**OPTIONS, "id": "nightly", "comment": ""}


def site(*guests, last=LAST, saved=OWN, older=OWN, known=WEB, removed_at=b.NOW, **history):
    """The cluster after the removal of the manifest. ``saved`` and ``older`` are in the backups."""
    given = source(NIGHTLY, guests=guests)
    own = BackupContent(kind=WEB.kind, config=OWN)
    contents = {
        OLDER.volume: Known(own) if older else Unknown("timeout"),
        last.volume: Known(replace(own, config=saved)) if saved else Unknown("timeout"),
    }
    backups = {WEB.vmid: Known((OLDER, last))}
    vanished = {REPLICA: VanishedGuest(guest=known, since=b.NOW)}
    return replace(
        given,
        desired=b.desired(),
        observed=replace(given.observed, backups=backups, backup_contents=contents),
        history=replace(given.history, vanished=vanished, **history),
        reads=ManifestReads(removed_at={REPLICA: removed_at} if removed_at else {}),
    )


def protected(given):
    return [planned.action.volume for planned in planning.audited(given).on_guests]


def warnings(given):
    found = planning.audited(given).left_behind
    return [finding for finding in found if finding.code == BACKUPS_EXPOSED]


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        pytest.param(site(), [LAST], id="free-vmid"),
        pytest.param(site(NEXT), [LAST], id="reused-vmid"),
        pytest.param(site(replace(UNMARKED, template=True)), [LAST], id="template"),
        pytest.param(site(saved=config_of(NEXT)), [OLDER], id="backup-of-another-guest"),
        pytest.param(site(saved=None), [OLDER], id="unreadable-backup"),
        pytest.param(site(last=PROTECTED), [], id="protected"),
        pytest.param(site(saved=None, older=None), [], id="none-readable"),
        pytest.param(site(UNMARKED), [], id="same-hardware-id"),
        pytest.param(site(replace(NEXT, config=Unknown("offline"))), [], id="unread-guest"),
        pytest.param(site(known=replace(WEB, is_removed=True)), [], id="deleted-after-removal"),
        pytest.param(site(removed_at=None), [], id="removed-before-the-upgrade"),
        pytest.param(site(removed_at=b.NOW - timedelta(hours=25)), [], id="removed-long-ago"),
        pytest.param(
            site(inflight={"crm": Inflight(intended=b.intended(Verb.START))}), [], id="busy-vmid"
        ),
    ],
)
def test_newest_backup_that_is_provably_of_the_guest_is_protected(given, expected):
    assert protected(given) == [backup.volume for backup in expected]


def test_protection_is_repeated_only_after_a_failure_and_its_pause():
    (planned,) = planning.audited(site()).on_guests
    attempts = {planned.id: 1}
    failure = Failure(count=1, at=b.NOW, error="refused", message="limited to 5")
    earlier = replace(failure, at=b.NOW - timedelta(hours=1))

    assert protected(site(attempts=attempts)) == []
    assert not planning.audited(site(attempts=attempts, failures={planned.id: failure})).verdicts
    assert protected(site(attempts=attempts, failures={planned.id: earlier})) == [LAST.volume]


def test_protection_displaces_no_action_on_a_guest_with_that_name():
    builder = PlanBuilder(site())
    start = StartGuest(subject="web", vmid=200, kind=WEB.kind, node=b.PVE1)
    step = ProposedAction(action=start, reason="", impact=Impact.NONE)
    builder.add_actions("web", 200, ("other", 1), Proposal(steps=(step,)))

    forgotten_guest.plan_protections(builder)

    assert [planned.action for planned in builder.actions["web"]] == [start]


def test_audit_allows_only_the_protection_for_a_former_guest():
    given = site(NEXT)
    plan = planning.audited(given)
    (planned,) = plan.on_guests
    ending = replace(planned, action=replace(planned.action, protected=False))
    on_guest = replace(planned, precondition=Precondition(mark=None, hardware_id="uuid:x"))
    unknown = replace(given, history=replace(given.history, vanished={}))

    assert "not-ours" in planning.refusals(given, replace(plan, actions=(ending,)))
    assert "not-ours" in planning.refusals(given, replace(plan, actions=(on_guest,)))
    assert "not-ours" in planning.refusals(unknown, plan)


@pytest.mark.parametrize(
    ("how", "volume", "is_proven"),
    [("lasting", LAST.volume, True), ("lasting", OLDER.volume, False), ("0", LAST.volume, False)],
)
def test_lost_answer_is_looked_up_in_the_list_of_backups(how, volume, is_proven):
    expects = expect.PROTECTED.of(how) | expect.VOLUME.of(volume)
    intended = replace(b.intended(Verb.PROTECT_BACKUP), expects=expects)

    assert has_taken_effect(intended, site(last=PROTECTED).observed) is is_proven
    assert not has_taken_effect(intended, b.observed())


@pytest.mark.parametrize(
    ("guests", "fields", "expected"),
    [
        pytest.param([NEXT], {}, [LAST], id="exposed"),
        pytest.param([NEXT], {"saved": None}, [OLDER], id="unreadable-backup"),
        pytest.param([NEXT], {"last": PROTECTED}, [], id="protected"),
        pytest.param(
            [NEXT], {"last": replace(LAST, storage=StorageId("pbs"))}, [], id="other-storage"
        ),
        pytest.param([NEXT], {"saved": None, "older": None}, [], id="none-readable"),
        pytest.param([UNMARKED], {}, [], id="same-hardware-id"),
        pytest.param([], {}, [], id="free-vmid"),
    ],
)
def test_status_warns_if_a_job_would_delete_the_last_backup(guests, fields, expected):
    found = warnings(site(*guests, removed_at=None, **fields))

    assert len(found) == len(expected)
    for finding, backup in zip(found, expected, strict=True):
        assert f"{backup.volume} --protected 1" in finding.hint


def test_person_gets_the_command_for_a_backup_that_qlop_cannot_read():
    command = f"{LAST.volume} --protected 1"

    assert command in backup_protection.doubt(PlanBuilder(site(saved=None)), WEB)
    assert not backup_protection.doubt(PlanBuilder(site()), WEB)
