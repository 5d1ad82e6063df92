"""Report what a commit has changed: the downtime, the results, and what is not complete."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.action.traits import TRAITS, Boot
from qlop.model.action.verb import Verb
from qlop.model.addresses.own_addresses import GuestAddress
from qlop.model.desired.commit import Commit
from qlop.model.guest.impact import Impact
from qlop.model.history import action_commits
from qlop.model.history.commits import CommitActive, CommitDone, Edit
from qlop.model.history.downtime import interruptions
from qlop.model.history.folds.boot_keys import boots_after
from qlop.model.history.records import CommitRecord, Intended, JournalRecord, Outcome
from qlop.model.ids import ActionId, GuestName, NodeName
from qlop.model.messages.shared_cause import SharedCause, shared_causes
from qlop.model.messages.text import names_text
from qlop.model.outcomes.key_outcome import KeyOutcome, TakesEffect
from qlop.model.status import commit_result, consequences
from qlop.model.status.agent_wait import AgentWait, after_start
from qlop.model.status.commit_outcomes import (
    asking_for_others,
    outcomes_since,
    own_questions,
    unbooted,
    ungrown,
    unwritten,
)
from qlop.model.status.commit_result import Result
from qlop.model.status.guest_record import GuestRecord, GuestRecords
from qlop.model.status.needs import Need, need_of
from qlop.model.status.status import ObjectStatus, Status, SubjectStatus
from qlop.model.subject import parse_subject
from qlop.model.text.duration import duration_text
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.line import Line, Span, Tone, line, plain, table
from qlop.model.text.markdown import escaped, folded
from qlop.model.text.markdown import table as markdown_table
from qlop.model.times.local_time import utc_text, with_local_times
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold, held_in
from qlop.reporting.descriptions.commit import commit_text, undo_text
from qlop.reporting.render import history
from qlop.reporting.render.guest_addresses import current_text
from qlop.reporting.render.history import Attempt
from qlop.reporting.render.outcomes import (
    all_names,
    lacking,
    meaning_text,
    outcome_lines,
    outcome_markdown,
    warnings_in,
)
from qlop.reporting.render.status_tables import power_text

DETAILS_LENGTH_MAX = 30_000
"""Git servers refuse comments with more than 64 KiB."""

_SHUT_DOWN = "shut down by this commit"
_DISCONNECTED = "open connections were broken"
_UNMEASURED_BOOT = "booted, downtime not measured"
_SILENCE = {
    AgentWait.AWAITED: "its guest agent has not answered yet",
    AgentWait.OVERDUE: "its guest agent does not answer",
}

_CREATING = frozenset({Verb.CREATE, Verb.CLONE, Verb.RESTORE})
_RESTARTING = frozenset({Verb.REBOOT, Verb.RESTART})


@value_class
class GuestReport:
    """What a commit has done to a guest."""

    name: GuestName
    downtime: timedelta
    """How long users could not reach the guest. 0 if it was not interrupted."""
    problem: str = ""
    """Why the guest does not match its manifest yet, or which action has failed."""
    state: str = ""
    """The power and health of the guest now."""
    was_shut_down: bool = False
    """The commit has shut the guest down, and has not started it again."""
    was_disconnected: bool = False
    """A change has broken the connections of the running guest. qlop can't measure for how long."""
    has_unmeasured_boot: bool = False
    """The guest has read its waiting keys at a boot that qlop has only seen."""
    addresses: tuple[GuestAddress, ...] = ()
    """The addresses of a guest that the commit has created."""
    boot: AgentWait | None = None
    """Set if the commit has booted the VM, and its agent has not answered since."""
    needs_person: bool = False
    """qlop does nothing more for the guest until a person acts."""


@value_class
class CommitReport:
    """What a commit has done so far."""

    commit: Commit
    active_at: datetime
    done_at: datetime | None
    """When all changes were complete, None if they are not."""
    is_replaced: bool
    """It waits for nothing, but later commits have changed keys again before they were complete."""
    guests: tuple[GuestReport, ...]
    attempts: tuple[Attempt, ...]
    zone: str = "UTC"
    """The time zone of the site."""
    undo: str = ""
    """How to undo the commit, empty if that is unknown."""
    outcomes: tuple[KeyOutcome, ...] = ()
    """What has become of each changed key."""
    booted_at: datetime | None = None
    """The last boot that has applied a waiting key."""
    awaits_person: bool = False
    """The commit is not complete, and all that is left of it needs a person."""
    unjoined: tuple[NodeName, ...] = ()
    """The nodes that only the manifests have, if the commit is in force and changes no service."""
    unwritten: tuple[str, ...] = ()
    """The guests for which PVE gets a value without an effect only with their next reboot."""
    objects: tuple[str, ...] = ()
    """The jobs, rules and files that the commit still waits for, each with the reason."""
    edits: tuple[Edit, ...] = ()
    """The commits that came into force with this one, and have changed services."""
    replaced: tuple[str, ...] = ()
    """The services and keys that later commits have taken over before they were complete."""
    scheduled_at: datetime | None = None
    """The first time for which the commit waits, if all that is left waits only for a time."""
    failed: tuple[str, ...] = ()
    """The subjects that qlop has given up, or that have not come back from this change."""

    @property
    def result(self) -> Result:
        """Return the outcome of the whole commit."""
        if self.is_complete:
            return Result.COMPLETE
        if self.failed:
            return Result.FAILED
        return Result.SCHEDULED if self.scheduled_at else Result.INCOMPLETE

    @property
    def is_complete(self) -> bool:
        """Return whether qlop has finished, and no job or rule of the commit waits for a person."""
        return self.done_at is not None and not _waits_for_person(self) and not self.is_replaced

    @property
    def awaits_agent(self) -> bool:
        """Return whether a VM may still be booting."""
        return any(guest.boot is AgentWait.AWAITED for guest in self.guests)


def report(
    records: Sequence[JournalRecord], commit: str, status: Status | None
) -> CommitReport | None:
    """Return the report of the commit whose id begins with ``commit``; None if it is unknown.

    ``status`` is the current one. It says why changes are not complete.
    """
    starts = [
        index
        for index, record in enumerate(records)
        if isinstance(record, CommitActive) and _includes(record, commit.lower())
    ]
    if not starts:
        return None
    active, later = records[starts[-1]], records[starts[-1] + 1 :]
    assert isinstance(active, CommitActive), "only such records were searched"
    asked = _earlier_edit(active, commit.lower())
    edited = {*active.services}
    if asked is not None:
        active = active.until(asked)
        # A revert in the same push leaves no trace in the services of the whole.
        # If the push edits that service in another way too, the reverted change may seem done.
        edited = {*active.services, *asked.services}
    caused, left, done_at = _caused(active, later, is_part=asked is not None)
    replaced: tuple[str, ...] = (
        *sorted(edited - {*left.services, *(left.finished or ())}),
        *(f"{key} of {guest}" for guest, key in left.keys_replaced_since(active)),
    )
    if asked is None and active.earlier is None:
        replaced = ()  # Records without it do not say which services were complete.
    if done_at is not None:
        left = left.after(CommitDone(at=done_at, commit=active.commit))
    applied = {
        name: one for name, one in boots_after(active, later).items() if not one.is_replaced
    }
    restarts = [
        one.action for one in applied.values() if one.action and one.action.verb in _RESTARTING
    ]
    counted = caused | {(one.action, one.attempt) for one in restarts}
    attempts = tuple(
        entry
        for entry in history.entries(later)
        if isinstance(entry, Attempt)
        and (entry.intended.action, entry.intended.attempt) in counted
    )
    subjects = status.subjects if status is not None else ()
    others = consequences.unfinished(left.consequences or (), status) if status is not None else []
    names = {other.name for other in others}
    names |= {guest.name for guest in subjects if guest.service in left.unfinished}
    if status is not None:
        names -= asking_for_others(left, status)
    waiting = {guest.name: guest for guest in subjects if guest.name in names}
    silent = unbooted(active, status) if status is not None else ()
    problems = {name: _problem(one, is_silent=name in silent) for name, one in waiting.items()}
    for name, remedy in _foreseen_questions(status).items():
        if name in problems:
            problems[name] += f" It needs an answer by then. {remedy}"
    present = [*map(GuestRecords(status).of, subjects)] if status is not None else []
    guests = _guests(attempts, _downtimes(later, caused, done_at, restarts), problems, present)
    boots = _boots(attempts, status) if status is not None else {}
    only_seen = {name for name, one in applied.items() if one.action is None}
    for_person = {name for name, subject in waiting.items() if _needs_person(subject, status)}
    unfinished = {name for name, problem in problems.items() if problem}
    if status is not None:
        unfinished |= ungrown(active, status)
    guests = tuple(
        replace(
            one,
            boot=boots.get(one.name),
            has_unmeasured_boot=one.name in only_seen,
            needs_person=one.name in for_person,
        )
        for one in guests
    )
    outcomes = outcomes_since(active, later, status, is_done=done_at is not None)
    found = CommitReport(
        commit=asked.commit if asked else active.commit,
        active_at=active.at,
        done_at=done_at,
        is_replaced=not left.awaits_work and (done_at is None or bool(replaced)),
        guests=tuple(with_true_addresses(one, outcomes) for one in guests),
        attempts=attempts,
        zone=status.zone if status is not None else "UTC",
        undo=undo_text(active, asked.commit if asked else active.commit, status),
        outcomes=outcomes,
        booted_at=max((one.at for one in applied.values()), default=None),
        awaits_person=bool(unfinished) and unfinished <= for_person,
        unjoined=_unjoined(active, later, status),
        unwritten=tuple(sorted(unwritten(outcomes, status))) if status is not None else (),
        objects=tuple(_object_text(other) for other in others if isinstance(other, ObjectStatus)),
        edits=tuple(edit for edit in active.edits or () if edit.services),
        replaced=replaced,
    )
    if status is None or status.at < active.at or not left.awaits_work:
        return found  # The first cycle of the commit is still running, or nothing is left.
    return _with_result(found, left, {*unfinished, *(other.name for other in others)}, status)


def _with_result(
    found: CommitReport, left: CommitActive, unfinished: Collection[str], status: Status
) -> CommitReport:
    """Return the report with the failures of the unfinished subjects, or with their time."""
    verdicts = {str(subject.name): subject.verdict for subject in status.everything}
    failed_last: dict[str, bool] = {}
    changed_at: dict[str, datetime] = {}
    for attempt in found.attempts:
        outcome = attempt.finished.outcome if attempt.finished else None
        failed_last[attempt.intended.subject] = outcome is Outcome.FAILED
        changed_at.setdefault(attempt.intended.subject, attempt.intended.at)
    failed = {
        name
        for name in unfinished
        if commit_result.is_given_up(verdicts.get(name), has_failed=failed_last.get(name, False))
    }
    for guest in GuestRecords(status).unusual:
        at = changed_at.get(guest.name) if guest.name in unfinished else None
        if at is not None and commit_result.is_down_after(guest.outage, at):
            failed.add(guest.name)
    if failed:
        return replace(found, failed=tuple(sorted(failed)))
    if _waits_for_person(found):
        return found
    at = commit_result.awaited_time(unfinished, status, own_questions(left, status))
    return replace(found, scheduled_at=at)


def _foreseen_questions(status: Status | None) -> dict[GuestName, str]:
    """Return how to answer, for each guest whose change would meet a question at its time."""
    changes = status.nights.changes if status is not None else ()
    questions = {}
    for change in changes:
        if change.held is not None and change.held.reason in {Hold.FUSE, Hold.APPROVAL}:
            questions[change.guest] = change.held.remedy
    return questions


def _waits_for_person(found: CommitReport) -> bool:
    return any(key.outcome is TakesEffect.WAITS_FOR_PERSON for key in found.outcomes)


def _earlier_edit(active: CommitActive, digits: str) -> Edit | None:
    """Return the commit with these digits, unless it is the last one that came into force."""
    earlier = (edit for edit in active.edits or () if edit.commit.id != active.commit.id)
    return next((edit for edit in earlier if edit.commit.id.startswith(digits)), None)


def _includes(active: CommitActive, digits: str) -> bool:
    commits = (active.commit, *(edit.commit for edit in active.edits or ()))
    return any(commit.id.startswith(digits) for commit in commits)


def _object_text(waiting: ObjectStatus) -> str:
    subject = parse_subject(waiting.name)
    held = held_in(waiting.verdict)
    title = subject.title if subject is not None else waiting.name
    return f"qlop waits for {title}: {held.message}" if held else f"qlop changes {title}."


def _needs_person(subject: SubjectStatus, status: Status | None) -> bool:
    verdict = subject.verdict
    if subject.inflight is not None or subject.is_kept:
        return False
    if status and (change := status.nights.of(subject.name)) and change.held:
        return True
    return isinstance(verdict, Held) and need_of(verdict) is Need.PERSON


def _unjoined(
    active: CommitActive, later: Sequence[JournalRecord], status: Status | None
) -> tuple[NodeName, ...]:
    """Return the nodes that a commit may have listed too early. The journal has no list of nodes."""
    if (
        status is None
        or active.awaits_work
        or any(isinstance(record, CommitActive) for record in later)
    ):
        return ()
    return tuple(node.name for node in status.nodes if not node.is_member)


def _caused(
    active: CommitActive, later: Sequence[JournalRecord], *, is_part: bool
) -> tuple[set[tuple[ActionId, int]], CommitActive, datetime | None]:
    """Return the attempts that the commit caused, what it still waits for, and when it was complete.

    Services that a later commit has taken over no longer count. A part of a push is complete
    before the whole.
    """
    left = active
    caused: set[tuple[ActionId, int]] = set()
    if not active.awaits_work:
        return caused, left, active.at
    need_reboot: set[GuestName] = set()
    for record in later:
        if isinstance(record, CommitRecord):
            is_own = record.commit.id == active.commit.id
            if isinstance(record, CommitDone) and is_own and record.subjects is None:
                return caused, left, record.at
            left = left.after(record)
            if isinstance(record, CommitActive) and not left.awaits_work:
                break
            is_finished = {*left.services} <= {*(left.finished or ())} and not left.consequences
            if is_part and is_finished:
                return caused, left, record.at
        elif isinstance(record, Intended) and action_commits.awaits(left, record):
            # An ordered restart takes along the writes that wait for a reboot.
            applies_writes = record.subject in need_reboot and record.verb in _RESTARTING
            if applies_writes or not any(key.is_in(record) for key in action_commits.NOT_CAUSED):
                caused.add((record.action, record.attempt))
            if applies_writes:
                need_reboot.remove(record.subject)
            elif record.verb is Verb.CONFIGURE and record.impact >= Impact.REBOOT:
                need_reboot.add(record.subject)
    return caused, left, None


def _downtimes(
    later: Sequence[JournalRecord],
    caused: set[tuple[ActionId, int]],
    done_at: datetime | None,
    restarts: Sequence[Intended],
) -> dict[GuestName, timedelta]:
    """Return the downtimes. ``restarts`` have applied waiting keys, also after ``done_at``."""
    began = {(one.subject, one.at) for one in restarts}
    actions, found = {action for action, _ in caused}, dict[GuestName, timedelta]()
    for one in interruptions(later):
        is_caused = one.actions & actions and (done_at is None or one.began_at <= done_at)
        if is_caused or (one.guest, one.began_at) in began:
            found[one.guest] = found.get(one.guest, timedelta()) + one.duration
    return found


def _boots(attempts: Sequence[Attempt], status: Status) -> dict[GuestName, AgentWait | None]:
    """Return the wait for the agent after the last boot of each guest."""
    return {
        one.intended.subject: after_start(status, one.intended.vmid, one.finished.at)
        for one in attempts
        if one.finished is not None and one.finished.outcome is Outcome.SUCCEEDED
        if isinstance(one.intended, Intended) and TRAITS[one.intended.verb].boot is not Boot.NO
    }


def _guests(
    attempts: Sequence[Attempt],
    downtimes: dict[GuestName, timedelta],
    waiting: dict[GuestName, str],
    records: Sequence[GuestRecord],
) -> tuple[GuestReport, ...]:
    """Return all guests that were changed, or that are not complete."""
    problems = dict(waiting)
    last = {entry.intended.subject: entry for entry in attempts}
    for name, entry in last.items():
        if entry.finished is not None and entry.finished.outcome is Outcome.FAILED:
            problems[GuestName(name)] = f"{entry.intended.summary}: {entry.finished.message}"
    present = {record.name: record for record in records}
    done = [
        entry.intended
        for entry in attempts
        if entry.finished is not None and entry.finished.outcome is Outcome.SUCCEEDED
        if isinstance(entry.intended, Intended)
    ]
    shut_down = {
        one.subject: one.verb is Verb.SHUTDOWN
        for one in done
        if one.verb is Verb.SHUTDOWN or TRAITS[one.verb].brings_up
    }
    disconnected = {one.subject for one in done if one.impact is Impact.DISCONNECT}
    created = {one.subject for one in done if one.verb in _CREATING} & present.keys()
    names = {*map(GuestName, last), *(name for name, problem in problems.items() if problem)}
    return tuple(
        GuestReport(
            name=name,
            downtime=downtimes.get(name, timedelta()),
            problem=problems.get(name, ""),
            state=power_text(present[name]) if name in present else "",
            was_shut_down=shut_down.get(name, False) and name not in downtimes,
            was_disconnected=name in disconnected,
            addresses=present[name].addresses if name in created else (),
        )
        for name in sorted(names)
    )


def with_true_addresses(guest: GuestReport, outcomes: Sequence[KeyOutcome]) -> GuestReport:
    """Return a guest without the addresses that only its manifest has, as in a restored copy."""
    if not guest.addresses:
        return guest
    own = (one for one in outcomes if one.guest == guest.name)
    unused = {one.key for one in own if one.outcome is TakesEffect.NO_EFFECT}
    addresses = tuple(
        one
        for one in guest.addresses
        if one.reported_at is not None
        or not any(key.startswith(f"networks.{one.card}.address") for key in unused)
    )
    return replace(guest, addresses=addresses)


def _problem(subject: SubjectStatus, *, is_silent: bool) -> str:
    """Return why a guest is not complete, empty if it is."""
    if subject.inflight is not None:
        return f"now: {subject.inflight.intended.summary}"
    held = held_in(subject.verdict)
    if held is not None:
        return "" if subject.is_kept else held.message
    if subject.is_unhealthy and subject.health is not None:
        return f"unhealthy: {subject.health.message}"
    if is_silent:
        return "its guest agent does not answer"
    if not subject.is_ready:
        return "is being changed"
    return "its health checks have not passed yet" if subject.awaits_health else ""


def headline(found: CommitReport) -> str:
    """Return whether the commit is complete, and since when."""
    if found.done_at is not None:
        when = _when(found, found.done_at)
        rest = lacking(found.outcomes)
        limits = [meaning_text(rest)] if rest else []
        if silent := [guest.name for guest in found.guests if guest.boot is not None]:
            limits.append(f"qlop has not seen the boot of {', '.join(silent)}")
        limits += [f"node {node} is not in the cluster" for node in found.unjoined]
        if found.replaced:
            limits.append(
                f"later commits have replaced the change of {names_text(found.replaced)}"
            )
        but = "; ".join(limits)
        if not found.is_complete:
            return f"Only partly complete: {but}. qlop finished the rest {when}"
        if found.unwritten:
            late = (
                f"PVE gets the change of {', '.join(found.unwritten)} with the next reboot by qlop"
            )
            return f"Complete, but {but}. {late}. qlop finished the rest {when}"
        if but:
            return f"Complete in PVE, but {but}. qlop finished {when}"
        return f"Complete {_when(found, max(found.done_at, found.booted_at or found.done_at))}"
    if found.is_replaced:
        return "Replaced by later commits before it was complete."
    reasons = found.objects
    if not reasons and not any(guest.problem for guest in found.guests):
        reasons = ("qlop checks the result in its next cycle.",)
    lead = "Not complete."
    if found.failed:
        lead = f"Failed for {names_text(found.failed)}."
    elif found.scheduled_at is not None:
        lead = f"Scheduled for {utc_text(found.scheduled_at)}."
    return " ".join((lead, f"In force since {utc_text(found.active_at)}.", *reasons))


def _when(found: CommitReport, at: datetime) -> str:
    return (
        f"at {utc_text(at)}, {duration_text(at - found.active_at)} after qlop loaded the commit."
    )


def report_lines(found: CommitReport) -> list[Line]:
    """Return the report as text."""
    rows = [
        (
            Span(guest.name, Tone.STRONG),
            Span(_state_text(guest)),
            Span(
                f"down for {duration_text(guest.downtime)}"
                if guest.downtime
                else _unmeasured(guest) or "not interrupted"
            ),
            Span(guest.problem, Tone.WARN),
        )
        for guest in _rows(found)
    ]
    lines = [line(commit_text(found.commit)), *(line(f"  {text}") for text in _edit_texts(found))]
    lines += [line(headline(found)), *table(rows, indent="  ")]
    if not rows:
        lines.append(line("No guest was changed."))
    for names, problem in _untold_problems(found):
        lines.append(line(Span("  ! ", Tone.WARN), Span(names, Tone.STRONG), f": {problem}"))
    return [*lines, *outcome_lines(_outcomes_with_problems(found))]


def _edit_texts(found: CommitReport) -> list[str]:
    return [f"{names_text(edit.services)}: {commit_text(edit.commit)}" for edit in found.edits]


def _shared_problems(found: CommitReport) -> list[SharedCause[GuestReport]]:
    causes = shared_causes(
        (guest for guest in found.guests if guest.problem),
        subject=lambda guest: guest.name,
        texts=lambda guest: (guest.problem,),
    )
    return [cause for cause in causes if len(cause.entries) > 1]


def _rows(found: CommitReport) -> list[GuestReport]:
    """Return the guests for the table. A problem of several guests stands once, below it."""
    shared = {name for cause in _shared_problems(found) for name in cause.subjects}
    return [
        replace(guest, problem="see below") if guest.name in shared else guest
        for guest in found.guests
    ]


def _untold_problems(found: CommitReport) -> list[tuple[str, str]]:
    """Return the guests and the text of each shared problem, unless the outcomes have it."""
    waiting = _first_waits(found)
    return [
        (all_names(cause.subjects), cause.texts[0])
        for cause in _shared_problems(found)
        if not all(name in waiting for name in cause.subjects)
    ]


def _first_waits(found: CommitReport) -> dict[str, str]:
    """Return a reason for each guest with an outcome that waits for a person.

    The guest's problem is preferred, and an outcome of another kind counts only with that reason.
    """
    problems: dict[str, str] = {guest.name: guest.problem for guest in found.guests}
    reasons: dict[str, str] = {}
    for outcome in _shown_outcomes(found):
        if outcome.reason == problems.get(outcome.guest):
            reasons[outcome.guest] = outcome.reason
        elif outcome.outcome is TakesEffect.WAITS_FOR_PERSON:
            reasons.setdefault(outcome.guest, outcome.reason)
    return reasons


def _outcomes_with_problems(found: CommitReport) -> list[KeyOutcome]:
    """Return the outcomes. A shared problem joins that of its guests, so they are listed once."""
    waiting = _first_waits(found)
    problems = {
        (str(guest.name), waiting[guest.name]): guest.problem
        for cause in _shared_problems(found)
        if all(name in waiting for name in cause.subjects)
        for guest in cause.entries
    }
    outcomes = []
    for outcome in _shown_outcomes(found):
        problem = problems.get((outcome.guest, outcome.reason), outcome.reason)
        reason = " ".join(dict.fromkeys((outcome.reason, problem)))
        outcomes.append(replace(outcome, reason=reason))
    return outcomes


def _shown_outcomes(found: CommitReport) -> list[KeyOutcome]:
    """Return the keys that have not taken effect. Later commits answer for those they took over."""
    return warnings_in(found.outcomes) if found.is_replaced else lacking(found.outcomes)


def _state_text(guest: GuestReport) -> str:
    addresses = current_text(guest.addresses)
    state = f"{guest.state}, at {addresses}" if addresses else guest.state
    return f"{state}, {_SILENCE[guest.boot]}" if guest.boot and not guest.problem else state


def report_markdown(found: CommitReport) -> str:
    """Return the report for a comment in a pull request."""
    title = f"### Result of commit {found.commit.short_id}"
    lines = [title, "", f"**{escaped(headline(found))}**", ""]
    rows = [
        (
            escaped(guest.name),
            _downtime_text(guest),
            escaped(_state_text(guest)),
            escaped(guest.problem),
        )
        for guest in _rows(found)
    ]
    if rows:
        lines += [*markdown_table(("guest", "measured downtime", "now", "not complete"), rows), ""]
    else:
        lines += ["No guest was changed.", ""]
    for names, problem in _untold_problems(found):
        lines += [f"**Not complete:** {escaped(f'{names}: {problem}')}", ""]
    lines += outcome_markdown(_outcomes_with_problems(found))
    if len(found.edits) > 1:
        listed = (f"- {escaped(text)}" for text in _edit_texts(found))
        lines += ["These commits came into force together:", "", *listed, ""]
    if found.undo:
        lines += [_undo_text(found), ""]
    if found.attempts:
        shown = [
            one for entry in found.attempts for one in history.entry_lines(entry, now=_end(found))
        ]
        lines += folded("All actions", plain(shown)[:DETAILS_LENGTH_MAX])
    return with_local_times("\n".join(lines).rstrip() + "\n", found.zone, found.active_at)


def _undo_text(found: CommitReport) -> str:
    if any(attempt.intended.verb is Verb.RESIZE for attempt in found.attempts):
        return f"{found.undo} A disk can't shrink, so keep its new size in the manifest."
    return found.undo


def _end(found: CommitReport) -> datetime:
    """Return the time until which running actions are shown, so that the text does not change."""
    return found.done_at or max(entry.intended.at for entry in found.attempts)


def _downtime_text(guest: GuestReport) -> str:
    return duration_text(guest.downtime) if guest.downtime else _unmeasured(guest) or "none"


def _unmeasured(guest: GuestReport) -> str:
    """Return an interruption that has no duration, empty if there was none."""
    if guest.has_unmeasured_boot:
        return _UNMEASURED_BOOT
    return _SHUT_DOWN if guest.was_shut_down else _DISCONNECTED if guest.was_disconnected else ""


def report_document(found: CommitReport) -> Document:
    """Return the report for JSON."""
    return {
        "commit": json_value(found.commit),
        "active_at": json_value(found.active_at),
        "done_at": json_value(found.done_at),
        "result": found.result.value,
        "scheduled_at": json_value(found.scheduled_at),
        "is_complete": found.is_complete,
        "is_replaced": found.is_replaced,
        "awaits_agent": found.awaits_agent,
        "awaits_person": found.awaits_person,
        "guests": [
            {
                "name": guest.name,
                "downtime_s": guest.downtime.total_seconds(),
                "state": guest.state,
                "was_shut_down": guest.was_shut_down,
                "was_disconnected": guest.was_disconnected,
                "has_unmeasured_boot": guest.has_unmeasured_boot,
                "problem": guest.problem,
                "needs_person": guest.needs_person,
                "addresses": json_value(guest.addresses),
                "boot": json_value(guest.boot),
            }
            for guest in found.guests
        ],
        "outcomes": json_value(found.outcomes),
        "actions": [*history.history_document(found.attempts)],
        "markdown": report_markdown(found),
    }
