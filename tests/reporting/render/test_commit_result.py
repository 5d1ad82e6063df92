"""A commit is complete, scheduled, incomplete or failed, and keeps the keys that are in force."""

from dataclasses import replace

import pytest

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import GuestKind
from qlop.model.history import action_commits
from qlop.model.history.commits import CommitActive, CommitDone
from qlop.model.history.deed import Deed
from qlop.model.history.records import Outcome
from qlop.model.outcomes.changed_key import GUEST, ChangedKey
from qlop.model.plan.nights import Nights, ScheduledChange
from qlop.model.status.commit_result import Result, is_down_after
from qlop.model.status.guest_record import GuestRecords
from qlop.model.status.outage import Cause, Outage
from qlop.model.status.status import ObjectStatus
from qlop.model.subject import Subject, SubjectKind
from qlop.model.times.windows import Opening
from qlop.model.verdict import Act, Converged, Held, Hold, merged
from qlop.reporting.problems import alarm_context
from qlop.reporting.render.commit_report import headline, report, report_markdown
from tests.adapters.journal.records import at, intended
from tests.reporting.render import worlds
from tests.reporting.render.test_commit_report import FIRST, REBOOT, SECOND, SIMRS, done

ONE, TWO = "simrs-1", "simrs-2"
TONIGHT = Held(reason=Hold.WINDOW, message="Waiting.", until=at(600))
TOMORROW = replace(TONIGHT, until=at(2000))
PARTLY = f"Only partly complete: later commits have replaced the change of cpu.cores of {ONE}"
FAILURE = (REBOOT, done(REBOOT, 1, Outcome.FAILED))


def held(reason, **more):
    return Held(reason=reason, message=f"{reason.value}.", **more)


def commit(which, *keys, guest=ONE, minute=0, **more):
    changes = tuple(
        ChangedKey(guests=(guest,), kind=GuestKind.VM, key=key, field=key) for key in keys
    )
    fields = {"follows": "c" * 40, "earlier": (), "replaces_by_key": True} | more
    return CommitActive(at=at(minute), commit=which, services=(SIMRS,), changes=changes, **fields)


def status_of(*verdicts, minute=5):
    named = zip((ONE, TWO), verdicts, strict=False)
    guests = (worlds.subject(name, 101, verdict) for name, verdict in named)
    return replace(worlds.STATUS, at=at(minute), subjects=tuple(guests))


def report_of(records, *verdicts):
    return report(records, FIRST.id, status_of(*verdicts))


@pytest.mark.parametrize(
    ("other", "scheduled_at"),
    [
        pytest.param(Converged(), at(2000), id="rest-is-done"),
        pytest.param(TONIGHT, at(600), id="first-of-two-times"),
        pytest.param(held(Hold.DEPENDENCY, waits_for=(ONE,)), at(2000), id="follows-it"),
        pytest.param(merged(TONIGHT, held(Hold.ORPHANED)), at(600), id="with-a-note"),
        pytest.param(
            merged(TONIGHT, held(Hold.APPROVAL, repeats_request=True)),
            at(600),
            id="question-of-another-change",
        ),
        pytest.param(held(Hold.DEPENDENCY, waits_for=("db",)), None, id="follows-another"),
        pytest.param(held(Hold.ROLLOUT_STALLED, waits_for=(ONE,)), None, id="stalled"),
        pytest.param(held(Hold.WINDOW), None, id="window-never-opens"),
        pytest.param(held(Hold.BACKOFF, until=at(9)), None, id="next-attempt"),
        pytest.param(merged(TONIGHT, held(Hold.NO_BRIDGE)), None, id="needs-a-person-too"),
        pytest.param(Act(actions=(), held=TONIGHT), None, id="at-work"),
    ],
)
def test_commit_is_scheduled_only_if_all_waits_for_a_time(other, scheduled_at):
    found = report_of([commit(FIRST, "memory")], TOMORROW, other)

    assert found.scheduled_at == scheduled_at
    assert found.result is (Result.SCHEDULED if scheduled_at else Result.INCOMPLETE)


@pytest.mark.parametrize(
    ("reason", "question", "result"),
    [
        (Hold.WINDOW, None, Result.SCHEDULED),
        (Hold.WINDOW, held(Hold.FUSE), Result.INCOMPLETE),
        (Hold.SUSPENDED, None, Result.SCHEDULED),
        (Hold.SUSPENDED, held(Hold.APPROVAL), Result.INCOMPLETE),
        (Hold.TURN, None, Result.INCOMPLETE),
    ],
)
def test_foreseen_question_needs_a_person_and_a_suspension_only_time(reason, question, result):
    active = commit(FIRST, "memory")
    active = replace(active, changes=(replace(active.changes[0], is_open=True),))
    opening = Opening(name="", since=at(700), until=at(800))
    nights = Nights(changes=(ScheduledChange(guest=ONE, opening=opening, held=question),))
    status = replace(status_of(held(reason, until=at(600))), nights=nights)

    found = report([active], FIRST.id, status)

    assert (found.result, found.awaits_person) == (result, question is not None)
    assert found.scheduled_at in {None, at(700)}


def test_job_that_waits_for_a_person_is_not_scheduled():
    job = ObjectStatus(
        name=Subject(SubjectKind.ACCESS, SIMRS).object_id, verdict=held(Hold.DENIED)
    )
    active = commit(FIRST, "allowFrom")
    active = replace(active, changes=(replace(active.changes[0], is_open=True),))

    found = report([active], FIRST.id, replace(status_of(TONIGHT), objects=(job,)))

    assert found.result is Result.INCOMPLETE


def test_status_from_before_the_commit_gives_no_result():
    found = report([commit(FIRST, "memory")], FIRST.id, status_of(TONIGHT, minute=-1))

    assert found.result is Result.INCOMPLETE


@pytest.mark.parametrize(
    ("attempts", "verdict", "result"),
    [
        pytest.param(FAILURE, held(Hold.APPROVAL), Result.FAILED, id="approval-is-used"),
        pytest.param(FAILURE, held(Hold.BACKOFF, is_stuck=True), Result.FAILED, id="many-times"),
        pytest.param(FAILURE, held(Hold.BACKOFF), Result.INCOMPLETE, id="tries-again"),
        pytest.param(FAILURE, held(Hold.DENIED), Result.INCOMPLETE, id="lacks-a-privilege"),
        pytest.param(FAILURE, Converged(), Result.INCOMPLETE, id="made-by-hand"),
        pytest.param((), held(Hold.RUN_FAILED), Result.INCOMPLETE, id="earlier-failure"),
        pytest.param((), held(Hold.REVISION_BAD), Result.FAILED, id="rolled-back"),
    ],
)
def test_commit_has_failed_if_qlop_has_given_up(attempts, verdict, result):
    found = report_of([commit(FIRST, "memory"), *attempts], verdict)

    assert found.result is result
    assert headline(found).startswith(f"Failed for {ONE}.") is (result is Result.FAILED)


@pytest.mark.parametrize(
    ("cause", "since", "is_blamed"),
    [
        (Cause.UNHEALTHY, at(3), True),
        (Cause.NOT_RUNNING, None, True),
        (Cause.UNHEALTHY, at(1), False),
        (Cause.ON_OFFLINE_NODE, at(3), False),
    ],
)
def test_earlier_outage_or_dead_node_is_no_failure_of_a_change(cause, since, is_blamed):
    outage = Outage(subject=ONE, cause=cause, message="", since=since)

    assert is_down_after(outage, at(2)) is is_blamed


@pytest.mark.parametrize(
    ("first", "second", "begins"),
    [
        (("windows", "memory"), ("windows",), "Complete at"),
        ((GUEST,), ("memory",), "Complete at"),
        (("memory",), (), "Replaced"),
        (("memory", "cpu.cores"), ("cpu",), PARTLY),
        (("windows", "memory"), ("memory",), "Replaced"),
        (("memory",), (GUEST,), "Replaced"),
    ],
)
def test_later_commit_replaces_only_its_own_keys(first, second, begins):
    records = [commit(FIRST, *first), commit(SECOND, *second, minute=1)]

    found = report_of([*records, CommitDone(at=at(3), commit=FIRST)], Converged())

    assert headline(found).startswith(begins)


def test_key_that_was_complete_is_not_replaced():
    first = replace(commit(FIRST, "memory", "cpu"), services=(SIMRS, "db"))
    part = CommitDone(at=at(1), commit=FIRST, subjects=(), services=(SIMRS,))
    records = [first, part, commit(SECOND, "cpu", minute=2), CommitDone(at=at(3), commit=FIRST)]

    assert report_of(records, Converged()).is_complete


def test_commit_that_an_older_release_has_replaced_stays_replaced():
    second = commit(SECOND, "windows", minute=1, replaces_by_key=None)

    assert report_of([commit(FIRST, "windows", "memory"), second], Converged()).is_replaced


@pytest.mark.parametrize(
    ("active", "has_revert"),
    [
        pytest.param(commit(FIRST, "memory"), True, id="edit"),
        pytest.param(commit(FIRST, GUEST, guest="gone"), True, id="removal"),
        pytest.param(commit(FIRST, GUEST), False, id="new-guest"),
        pytest.param(commit(FIRST, "memory", follows=""), False, id="first-commit"),
        pytest.param(commit(FIRST, "memory", earlier=None), False, id="earlier-are-unknown"),
    ],
)
def test_revert_is_printed_only_if_it_removes_no_guest(active, has_revert):
    assert ("git revert" in report_markdown(report_of([active], Converged()))) is has_revert


@pytest.mark.parametrize(
    ("action", "subjects"),
    [
        (intended(2, Verb.CONFIGURE, expects=expect.WRITTEN.of("memory 1 -> 2")), [FIRST]),
        (intended(2, Verb.CONFIGURE, expects=expect.WRITTEN.of("tags")), []),
        (intended(2, Verb.PROVISION), [FIRST, SECOND]),
        (intended(2, Verb.UPDATE_PACKAGES), []),
        (intended(2, Verb.START, expects=expect.HEALING.of("restart")), []),
        (replace(intended(2, Verb.PROVISION), service="db"), []),
    ],
)
def test_commit_is_a_suspect_only_for_its_own_actions(action, subjects):
    incomplete = [commit(FIRST, "memory"), commit(SECOND, "provision")]

    assert [each.commit for each in action_commits.commits_of(action, incomplete)] == subjects


def deed(minute, *commits, subject=ONE, **more):
    own = tuple(commit(each, "memory") for each in commits)
    return Deed(at=at(minute), subject=subject, service=SIMRS, what="changed", commits=own, **more)


WRITE, BOOT = deed(1, FIRST, needs_reboot=True), deed(3, is_boot=True)


@pytest.mark.parametrize(
    ("deeds", "suspects"),
    [
        pytest.param([deed(1, FIRST), deed(2, SECOND)], [SECOND], id="last-write"),
        pytest.param([WRITE, deed(2, SECOND), BOOT], [FIRST], id="boot-applies-a-write"),
        pytest.param([WRITE, deed(2, SECOND, needs_reboot=True), BOOT], [FIRST, SECOND], id="two"),
        pytest.param([WRITE, deed(2, is_boot=True), BOOT], [], id="second-boot"),
        pytest.param([WRITE, deed(2)], [], id="still-pending"),
        pytest.param([replace(WRITE, subject=TWO), BOOT], [], id="other-guest"),
    ],
)
def test_outage_names_the_commits_behind_its_last_change(deeds, suspects):
    status = replace(status_of(Converged()), deeds=tuple(deeds))
    guest = GuestRecords(status).of(status.subjects[0])

    text = alarm_context.last_work(status, guest, at(4))

    assert [
        each for each in (FIRST, SECOND) if f"Suspect: commit {each.short_id}" in text
    ] == suspects
    assert ("git revert" in text) is (len(suspects) == 1)
