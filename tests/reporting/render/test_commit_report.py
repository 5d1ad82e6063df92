"""The report of a commit has only the consequences of this commit."""

from dataclasses import replace
from datetime import timedelta

import pytest

from qlop.model.action import expect
from qlop.model.action.verb import Verb
from qlop.model.addresses.own_addresses import GuestAddress, Source
from qlop.model.desired.commit import Commit
from qlop.model.guest.health import Condition, Health
from qlop.model.guest.impact import Impact
from qlop.model.history.commits import CommitActive, CommitDone, Consequence, Edit
from qlop.model.history.records import Finished, Intended, JournalRecord, Outcome
from qlop.model.ids import GuestName, ServiceName
from qlop.model.outcomes.key_outcome import KeyOutcome, TakesEffect
from qlop.model.status.status import SubjectStatus
from qlop.model.text import line
from qlop.model.verdict import Converged
from qlop.reporting.render import commit_report
from qlop.reporting.render.commit_report import (
    CommitReport,
    GuestReport,
    report,
    report_lines,
    report_markdown,
)
from tests.adapters.journal.records import at, finished, intended
from tests.reporting.render import golden, worlds

SIMRS, DB, APM = map(ServiceName, ("simrs", "db", "apm"))
FIRST = Commit(id="aaaa" * 10, author="Ani", at=at(0), subject="Give simrs more memory")
SECOND = replace(FIRST, id="bbbb" * 10, subject="Change the database")
REBOOT = intended(2, Verb.REBOOT)


def active(minute: float, commit: Commit, *services: ServiceName) -> CommitActive:
    return CommitActive(at=at(minute), commit=commit, services=services)


def done(action: Intended, minutes: float, outcome: Outcome = Outcome.SUCCEEDED) -> Finished:
    start = (action.at - at(0)) / timedelta(minutes=1)
    return finished(start + minutes, action, outcome)


def of(*records: JournalRecord, commit: Commit = FIRST) -> CommitReport:
    found = report(records, commit.id[:7], worlds.STATUS)
    assert found is not None
    return found


def downtimes(found: CommitReport) -> dict[GuestName, float]:
    return {guest.name: guest.downtime.total_seconds() for guest in found.guests}


def test_complete_commit_as_text_and_markdown() -> None:
    found = of(
        replace(active(0, FIRST, SIMRS), follows=SECOND.id, earlier=()),
        REBOOT,
        done(REBOOT, 0.5),
        CommitDone(at=at(3), commit=FIRST),
    )

    golden.check("commit-report.txt", line.plain(report_lines(found)))
    golden.check("commit-report.md", report_markdown(found))


def test_guest_that_stays_off_is_reported_as_shut_down() -> None:
    shutdown, start = intended(2, Verb.SHUTDOWN), intended(3, Verb.START)
    records = (active(0, FIRST, SIMRS), shutdown, done(shutdown, 0.5))

    off, back = of(*records), of(*records, start, done(start, 0.5))

    assert "shut down by this commit" in line.plain(report_lines(off))
    assert "| shut down by this commit |" in report_markdown(off)
    assert "down for 1m" in line.plain(report_lines(back))
    assert "by this commit" not in report_markdown(back)


def test_change_that_breaks_connections_is_an_interruption() -> None:
    vlan = replace(intended(2, Verb.CONFIGURE), impact=Impact.DISCONNECT)
    start = active(0, FIRST, SIMRS)

    made, refused = (
        of(start, vlan, done(vlan, 0.1)),
        of(start, vlan, done(vlan, 0, Outcome.FAILED)),
    )

    assert "open connections were broken" in line.plain(report_lines(made))
    assert "| open connections were broken |" in report_markdown(made)
    assert "not interrupted" in line.plain(report_lines(refused))


def test_later_changes_belong_to_the_later_commit() -> None:
    records = (
        active(0, FIRST, SIMRS, DB),
        active(1, SECOND, SIMRS),
        REBOOT,
        done(REBOOT, 0.5),
    )

    assert REBOOT.subject not in downtimes(of(*records))
    assert downtimes(of(*records, commit=SECOND))[REBOOT.subject] == 30


def test_healing_and_changes_after_the_end_do_not_count() -> None:
    healed = replace(intended(1, Verb.RESTART), expects={expect.HEALING.name: "restart"})
    end = CommitDone(at=at(1.9), commit=FIRST)

    found = of(active(0, FIRST, SIMRS), healed, done(healed, 0.5), end, REBOOT, done(REBOOT, 1))

    assert found.guests == ()


def test_failed_action_and_held_guest_are_not_complete() -> None:
    failed = done(REBOOT, 0.5, Outcome.FAILED)
    found = of(active(0, FIRST, SIMRS, APM), REBOOT, replace(failed, message="timeout"))

    problems = {guest.name: guest.problem for guest in found.guests}
    assert problems[REBOOT.subject].endswith(": timeout")
    assert problems[GuestName("apm")].startswith("no node has 24GiB of memory left")
    assert "**Not complete." in report_markdown(found)


def test_replaced_commit_is_not_reported_as_complete() -> None:
    found = of(active(0, FIRST, SIMRS), active(1, SECOND, SIMRS))

    assert found.is_replaced
    assert "Replaced by later commits" in report_markdown(found)


@pytest.mark.parametrize("finished", [(), (DB,)])
def test_replaced_service_counts_unless_it_was_complete(finished) -> None:
    part = CommitDone(at=at(1), commit=FIRST, subjects=(), services=finished)
    end = CommitDone(at=at(3), commit=FIRST)
    first = replace(active(0, FIRST, SIMRS, DB), earlier=())

    found = of(first, part, active(2, SECOND, DB), end)

    assert found.is_complete is bool(finished)
    assert ("have replaced the change of db" in report_markdown(found)) is not found.is_complete


@pytest.mark.parametrize("caused", [None, (Consequence(subject="file/simrs/motd"),)])
def test_actions_of_a_finished_service_count_only_while_consequences_are_left(caused) -> None:
    begun = replace(active(0, FIRST, SIMRS, DB), consequences=caused)
    part = CommitDone(at=at(1), commit=FIRST, subjects=(), services=(SIMRS,))

    assert bool(of(begun, part, REBOOT, done(REBOOT, 0.5)).attempts) is bool(caused)


def test_commit_that_an_older_release_has_completed_stays_complete() -> None:
    end = CommitDone(at=at(3), commit=FIRST)

    assert of(active(0, FIRST, SIMRS, DB), active(2, SECOND, DB), end).is_complete


def pushed(first: tuple[ServiceName, ...], *services: ServiceName) -> CommitActive:
    edits = (Edit(commit=FIRST, services=first), Edit(commit=SECOND, services=(DB,)))
    return replace(active(0, SECOND, *services), edits=edits)


def test_commit_that_the_same_push_reverts_is_not_complete() -> None:
    assert not of(pushed((DB,))).is_complete
    assert of(pushed((DB,)), commit=SECOND).is_complete


def test_part_of_a_push_waits_for_all_consequences() -> None:
    both = replace(pushed((SIMRS,), SIMRS, DB), consequences=(Consequence(subject="apm"),))
    own = CommitDone(at=at(1), commit=SECOND, subjects=(), services=(SIMRS,))
    caused = CommitDone(at=at(2), commit=SECOND, subjects=("apm",))

    assert of(both, own).done_at is None
    assert of(both, own, caused).done_at == at(2)
    assert of(both, own, caused, commit=SECOND).done_at is None
    assert of(both, active(1, replace(FIRST, id="c" * 40), SIMRS)).done_at is None


def test_part_without_services_shares_the_end_of_the_consequences() -> None:
    both = replace(pushed((), DB), consequences=(Consequence(subject="apm"),))

    assert of(pushed((), DB)).is_complete
    assert of(both, active(1, replace(FIRST, id="c" * 40), DB)).is_replaced


def test_commit_without_consequences_is_complete_at_once() -> None:
    found = of(active(0, FIRST))

    assert found.done_at == at(0)
    assert "No guest was changed." in report_markdown(found)


def test_unknown_commit_has_no_report() -> None:
    assert report([active(0, FIRST, SIMRS)], "cccc", None) is None


def test_revert_covers_all_commits_since_the_one_in_force() -> None:
    found = of(replace(active(0, SECOND, SIMRS), follows=FIRST.id, earlier=()), commit=SECOND)

    assert "`git revert --no-merges aaaaaaaaaa..bbbbbbbbbb`" in report_markdown(found)


def test_address_without_effect_is_not_given_as_that_of_the_guest() -> None:
    stated = GuestAddress(address="10.10.97.5", card="net0", source=Source.MANIFEST)
    copy = GuestReport(name=GuestName("c5"), downtime=timedelta(), addresses=(stated,))
    unused = KeyOutcome(guest="c5", key="networks.net0.address", outcome=TakesEffect.NO_EFFECT)

    assert commit_report.with_true_addresses(copy, [unused]).addresses == ()
    assert commit_report.with_true_addresses(copy, []) == copy


def test_report_always_says_why_a_commit_is_not_complete() -> None:
    ready = replace(worlds.subject(worlds.WEB, 101, Converged()), service=SIMRS)
    unknown = Health(condition=Condition.UNKNOWN, since=worlds.NOW, message="port 80")

    def text(guest: SubjectStatus) -> str:
        status = replace(worlds.STATUS, subjects=(guest,))
        found = report([active(0, FIRST, SIMRS)], FIRST.id, status)
        assert found is not None
        return line.plain(report_lines(found))

    assert "qlop checks the result in its next cycle" in text(ready)
    assert "its health checks have not passed yet" in text(replace(ready, health=unknown))
    assert "next cycle" not in text(replace(ready, health=unknown))


def test_work_on_a_finished_consequence_belongs_to_no_commit() -> None:
    first = replace(active(0, FIRST, DB), consequences=(Consequence(subject=REBOOT.subject),))
    finished_part = CommitDone(at=at(1), commit=FIRST, subjects=(REBOOT.subject,))

    assert len(of(first, REBOOT).attempts) == 1
    assert of(first, finished_part, REBOOT).attempts == ()
    assert of(first, finished_part).done_at is None
    assert of(first, CommitDone(at=at(1), commit=SECOND)).done_at is None
