"""Decide when a problem is reported, and when its end is. Each happens once."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from qlop.adapters.settings.reporting import NotifySettings
from qlop.model.plan.plan import PlanInput
from qlop.model.status.needs import Need
from qlop.model.status.problem import Delay, Problem, Proof
from qlop.model.status.renamed_guests import labels_of
from qlop.model.status.status import Status
from qlop.model.status.topic import Topic
from qlop.model.status.vmid_reuse import identity_of, is_reused
from qlop.reporting.notify import new_parts, remedies, texts
from qlop.reporting.notify.after_silence import StartsAfterSilence
from qlop.reporting.notify.losses import LossWatch
from qlop.reporting.notify.outages import Outages
from qlop.reporting.notify.outbox import Disks, Notice, Outbox
from qlop.reporting.notify.reboots import Reboots
from qlop.reporting.problems.bugs import CODE as BUG
from qlop.reporting.problems.ends import Evidence
from qlop.reporting.problems.find import problems_of
from qlop.reporting.problems.hold_ends import QUESTIONS
from qlop.watch.protections.show.replica_starts import REPLICA_STARTED
from qlop.watch.risks.show.in_daemon import is_complete

_SETTLES_S = 12 * 60
"""Each broken protection has outlasted its patience by then."""
_ENDS_WAIT = 4
"""The longest time from a recovery to its message, as a multiple of ``notify.delay``."""


class Tracker:
    """The problems and recoveries that have not lasted long enough yet.

    Durations are measured in seconds of a clock that nobody can set.
    """

    def __init__(self, settings: NotifySettings) -> None:
        self._delay_s = settings.delay.total_seconds()
        self._topics = settings.topics or tuple(Topic)
        self._begun: dict[str, tuple[Notice, float]] = {}
        self._ended: dict[str, tuple[datetime, float]] = {}
        self._present: set[str] = set()
        self._parts: set[tuple[str, str]] = set()
        """The present problems that were part of another one. They often end soon after it."""
        self._read_since_s: float | None = None
        self._new_remedies: dict[str, tuple[frozenset[str], float]] = {}
        """The unsent values of the remedy of each sent outage, and when they appeared."""
        self._sent_with_bug: set[str] = set()
        """The outages whose remedy may change only because the bug ends."""
        self._losses = LossWatch()
        self._reboots = Reboots()
        self._starts = StartsAfterSilence()

    def is_obsolete(self, notice: Notice) -> bool:
        """Return whether a notice is useless: the end of news, or a request that was decided."""
        if notice.problem.is_news:
            return notice.ended_at is not None
        is_request = notice.problem.is_request and notice.ended_at is None
        return is_request and notice.problem.key not in self._present

    def note(
        self,
        status: Status,
        outbox: Outbox,
        now_s: float,
        inputs: PlanInput | None = None,
        problems: Sequence[Problem] | None = None,
    ) -> list[Notice]:
        """Add the new notices after a cycle to the outbox, and return them.

        ``problems`` are those of the status, if the caller has them already.
        """
        found = problems_of(status) if problems is None else problems
        self._present = {one.key for one in found if one.needs_person or one.is_news}
        for key, sent in [*outbox.reported.items()]:
            if inputs and is_reused(sent.guest, inputs.observed, sent.since):
                self._forget(key, outbox)  # The guest was deleted, and the next one has its key.
        kinds = (
            {_kind(one) for one in found if one.need is not Need.INFO} if self._parts else set()
        )
        self._parts = (self._parts & kinds) | {_kind(one) for one in found if one.part_of}
        new: dict[str, Problem] = {}
        spread = new_parts.spreading(found, outbox)
        for one in found:
            if one.key in spread or self._is_new(one, outbox):
                new.setdefault(one.key, spread.get(one.key, one))
        wanted = [one for one in new.values() if one.topic in self._topics]
        wanted = [problem for problem in wanted if not (problem.silenced and problem.is_news)]
        if any(one.is_unknown for one in wanted):
            open_ = {(one.problem.subject, one.problem.proof) for one in outbox.reported.values()}
            wanted = [
                one for one in wanted if not (one.is_unknown and (one.subject, one.proof) in open_)
            ]
        notices: list[Notice] = []
        if not outbox.has_first_protections:
            risks = [problem for problem in wanted if _waits_for_summary(problem, outbox)]
            wanted = [problem for problem in wanted if not _waits_for_summary(problem, outbox)]
            notices += self._first_risks(status, risks, outbox, now_s)
        outages = Outages(status, found, inputs)
        self._losses.note(inputs)
        self._follow_disks(outages, outbox)
        updates = self._updates(found, outages, outbox, now_s)
        ends = self._recoveries(outages, outbox, now_s)
        untold = _without_told_news(wanted, status, outbox)
        self._reboots.note(status, untold, self._begun.keys())
        due = [problem for problem in untold if self._is_due(problem, outages, now_s)]
        # The time of a silenced problem runs too, so it is due when the silence ends.
        self._starts.note(untold, outages, now_s)
        due = [problem for problem in due if not self._is_silent(problem)]
        untold = [problem for problem in untold if not self._is_silent(problem)]
        untold = [problem for problem in untold if not self._reboots.delays(problem, outages)]
        settled = [problem for problem in untold if self._has_settled(problem, now_s)]
        due += self._taken_along(settled, due, ends, outages, outbox)
        begun = [_filled(self._begun.pop(problem.key)[0], problem, outages) for problem in due]
        for notice in (*updates, *begun, *ends):
            outbox.add(notice)
        new_parts.note_sent(found, outbox)
        if status.lacks_plan:
            self._sent_with_bug.update(problem.key for problem in due if problem.outage)
        if ends:
            outbox.forget_old_ends(status.at)
        return [*notices, *updates, *begun, *ends]

    def _is_silent(self, problem: Problem) -> bool:
        return problem.silenced is not None or self._starts.delays(problem)

    def _is_new(self, problem: Problem, outbox: Outbox) -> bool:
        """Return whether a problem has to be sent. Note that a sent one is milder, or accepted.

        An accepted problem is forgotten, so it gets no "Resolved".
        """
        sent, level = outbox.reported.get(problem.key), max(problem.level, problem.near_level)
        if problem.accepted and problem.key not in self._present and level == problem.level:
            self._forget(problem.key, outbox)
        elif sent is not None and sent.problem.level >= problem.level:
            self._begun.pop(problem.key, None)
            if sent.problem.level > level:
                outbox.reported[problem.key] = replace(
                    sent, problem=replace(sent.problem, level=level)
                )
            return False
        return (problem.is_alarm or problem.is_news) and not problem.is_unchecked

    def _forget(self, key: str, outbox: Outbox) -> None:
        """End a problem without a message. If it returns, it is new."""
        self._begun.pop(key, None)
        outbox.reported.pop(key, None)

    def _first_risks(
        self, status: Status, risks: Sequence[Problem], outbox: Outbox, now_s: float
    ) -> list[Notice]:
        """Report all risks in one notice, as soon as the slow reads have answered."""
        if not status.is_read:
            return []
        if self._read_since_s is None:
            self._read_since_s = now_s
        delay = Delay.SHORT if is_complete(status) else Delay.SLOW
        waited_s = now_s - self._read_since_s
        if waited_s < delay * self._delay_s:
            return []
        if waited_s < _SETTLES_S and not status.protections.is_settled:
            return []
        summary = (
            [Notice(problem=texts.summary(risks, labels_of(status)), since=status.at)]
            if risks
            else []
        )
        each = [Notice(problem=texts.told(one), since=status.at) for one in risks]
        outbox.add_first_risks(summary, each)
        return summary

    def _is_due(self, problem: Problem, outages: Outages, now_s: float) -> bool:
        """Note when a problem began, and return whether it has lasted long enough."""
        status = outages.status
        first, seen_s = self._begun.get(problem.key) or (_first_notice(problem, outages), now_s)
        if problem.since and (
            problem.outage
            or problem.is_news
            or problem.proof is Proof.UNLOCKED
            or problem.code == BUG
        ):
            first = replace(first, since=min(first.since, problem.since))
        wait = status.waits.get(problem.key)
        delay = problem.delay
        lasted_s = max(now_s - seen_s, outages.known_duration(problem).total_seconds())
        if _kind(problem) in self._parts or outages.is_repeated_crash(problem):
            delay = max(delay, Delay.SLOW)
        elif wait is not None and wait.is_late:  # The time of its waiting is part of the delay.
            first = replace(first, since=wait.since)
            lasted_s = max(lasted_s, (status.at - wait.since).total_seconds())
        if first.disks is not None and self._reboots.explains(problem):
            first = replace(first, disks=replace(first.disks, was_shut_down=True))
        self._begun[problem.key] = first, seen_s
        if self._reboots.delays(problem, outages):
            return False
        return lasted_s >= delay * self._delay_s

    def _has_settled(self, problem: Problem, now_s: float) -> bool:
        """Return whether a problem may come early. A booting node has not mounted its storages yet."""
        _, seen_s = self._begun[problem.key]
        return problem.proof is not Proof.STORAGE or now_s - seen_s >= self._delay_s

    def _taken_along(
        self,
        problems: Sequence[Problem],
        due: Sequence[Problem],
        ends: Sequence[Notice],
        outages: Outages,
        outbox: Outbox,
    ) -> list[Problem]:
        """Return the problems that are not due, and must not come later than an outage or its end."""
        due_keys = {problem.key for problem in due}
        waiting = [
            problem
            for problem in problems
            if problem.key not in due_keys and _kind(problem) not in self._parts
        ]
        if not waiting:
            return []
        keys = {problem.key for problem in outages.companions(due, waiting)}
        # The figures of a storage may arrive after the outage that it has caused.
        for key, cause in outages.causes.items():
            if key in outbox.reported and cause.outage is None:
                keys.add(cause.key)
        # After "Resolved" for a node, people go back to bed, while its guests may run twice.
        if any(notice.problem.proof is Proof.NODE for notice in ends):
            keys.update(
                problem.key
                for problem in waiting
                if problem.finding and problem.topic is Topic.OUTAGES
            )
        return [problem for problem in waiting if problem.key in keys]

    def _updates(
        self, problems: Sequence[Problem], outages: Outages, outbox: Outbox, now_s: float
    ) -> list[Notice]:
        """Return the sent outages that have had a new remedy for long enough, unless silenced."""
        pending = {key: new for key, new in self._new_remedies.items() if key in outbox.reported}
        self._new_remedies = pending
        updates = []
        for problem in problems:
            sent = outbox.reported.get(problem.key)
            if sent is None or problem.outage is None or not problem.is_alarm:
                continue
            if problem.silenced:
                pending.pop(problem.key, None)
                continue
            if problem.is_unchecked or outages.status.lacks_plan:
                continue  # Its remedy may differ only because of the bug.
            guest = outages.guest_of(problem)
            values = remedies.values_of(problem, guest)
            if sent.remedies is None:  # An upgrade sends nothing again.
                outbox.reported[problem.key] = replace(sent, remedies=tuple(sorted(values)))
                continue
            kept = remedies.still_told(sent.remedies, problem, guest, outages.status.at)
            if problem.key in self._sent_with_bug:
                kept |= values
            told = tuple(sorted(kept))
            if told != sent.remedies:
                sent = outbox.reported[problem.key] = replace(sent, remedies=told)
            if not remedies.asks_for_action(outages.status, problem, guest):
                continue  # The time goes on, or each new attempt would hide a failing restore.
            early, due = remedies.failing_checks(problem, guest)
            unsent = values.difference(told, early)
            if problem.key not in pending or pending[problem.key][0] != unsent:
                pending[problem.key] = unsent, now_s
            has_lasted = now_s - pending[problem.key][1] >= problem.delay * self._delay_s
            if (unsent and has_lasted) or unsent & due:
                update = _filled(replace(sent, is_update=True), problem, outages)
                if update.problem.details != sent.problem.details or remedies.names_check(unsent):
                    updates.append(update)
        if self._sent_with_bug and not outages.status.lacks_plan:
            self._sent_with_bug = set()
        return updates

    def _follow_disks(self, outages: Outages, outbox: Outbox) -> None:
        def followed(notice: Notice) -> Notice:
            if notice.disks is None or (guest := outages.guest_of(notice.problem)) is None:
                return notice
            return replace(notice, disks=self._losses.followed(notice.disks, guest, notice.since))

        if not outages.status.is_read:
            return
        for key, (notice, seen_s) in self._begun.items():
            self._begun[key] = followed(notice), seen_s
        for key, notice in outbox.reported.items():
            if notice.disks is not None:
                outbox.reported[key] = followed(notice)

    def _recoveries(self, outages: Outages, outbox: Outbox, now_s: float) -> list[Notice]:
        """Return the reported problems whose end has been proven for long enough."""
        status = outages.status
        begun = {key: notice for key, (notice, _) in self._begun.items()}
        known: Mapping[str, Notice] = begun | outbox.reported
        evidence, ended = Evidence(status), []
        for key in [key for key in known if key not in self._present]:
            told = known[key].problem
            has_lost_checks = not evidence.is_unchecked(key) and outages.is_unchecked(known[key])
            if key in outbox.reported and outages.is_left_off(known[key]):
                # The stop has repaired nothing. If a check fails after the start, that is news.
                outbox.reported[key] = remedies.without_checks(known[key])
            elif evidence.is_void(key, told.subject, told.proof) or has_lost_checks:
                self._forget(key, outbox)
            elif outages.may_still_hang(known[key]):
                continue
            elif evidence.has_ended(key, told.subject, told.proof, known[key].since):
                self._begun.pop(key, None)
                ended.append(key)
            elif key.startswith(QUESTIONS) and _is_interrupted(status, told.subject):
                self._begun.pop(key, None)  # After a long restore, its person gets new time.
        self._ended = {
            key: self._ended.get(key) or (outages.end_of(known[key]), now_s)
            for key in ended
            if key in outbox.reported
        }
        return [self._with_outcome(end, outages) for end in self._due_ends(outbox, now_s)]

    def _due_ends(self, outbox: Outbox, now_s: float) -> list[Notice]:
        """Return the ends that have lasted. Those with one cause wait a little for each other."""
        ages_s = {key: now_s - seen_s for key, (_, seen_s) in self._ended.items()}
        due = {key for key, age_s in ages_s.items() if age_s >= self._delay_s}
        if not due:
            return []
        # A node starts its guests one after the other, which would give a message for each.
        recovering = outbox.reported.keys() - self._present - due
        awaited = {_cause_of(outbox.reported[key]) for key in recovering}
        for key in due:
            if ages_s[key] >= _ENDS_WAIT * self._delay_s:
                awaited.discard(_cause_of(outbox.reported[key]))
        ends = []
        for key, (at, _) in self._ended.items():
            if key in due and _cause_of(outbox.reported[key]) not in awaited:
                ends.append(replace(outbox.reported[key], ended_at=at))
        return ends

    def _with_outcome(self, end: Notice, outages: Outages) -> Notice:
        guest = outages.guest_of(end.problem)
        return end if guest is None else self._losses.at_end(end, guest, outages.status)


def _waits_for_summary(problem: Problem, outbox: Outbox) -> bool:
    """Return whether a problem is a risk that may wait for the first message."""
    if outbox.has_first_risks and problem.finding:
        return False  # The earlier release has sent warnings too, so this one is new.
    is_urgent = problem.outage is not None or problem.code == REPLICA_STARTED
    return bool(problem.risk) and not (is_urgent or problem.silenced)


def _cause_of(notice: Notice) -> str:
    return (notice.cause or notice.problem).key


def _is_interrupted(status: Status, name: str) -> bool:
    guest = status.guest_named(name)
    return guest is not None and guest.vmid in status.seen.interrupted


def _without_told_news(
    problems: Sequence[Problem], status: Status, outbox: Outbox
) -> list[Problem]:
    """Return the problems. News that an outage has told is noted as sent, and left out."""
    untold = []
    for problem in problems:
        since = problem.since or status.at
        if problem.told_by and outbox.has_told(problem.told_by, since):
            outbox.reported[problem.key] = Notice(problem=texts.told(problem), since=since)
        else:
            untold.append(problem)
    return untold


def _first_notice(problem: Problem, outages: Outages) -> Notice:
    guest = outages.guest_of(problem)
    disks = Disks(vmid=guest.vmid, node=guest.node) if guest else None
    notice = Notice(problem=texts.told(problem), since=outages.status.at, disks=disks)
    if guest is None or guest.in_pve is None or guest.declared is not None:
        return notice
    return replace(notice, guest=identity_of(guest.in_pve, is_managed=False))


def _filled(notice: Notice, problem: Problem, outages: Outages) -> Notice:
    """Return a notice with the texts, the cause and the remedy that its problem has now."""
    cause = outages.causes.get(problem.key)
    labels = outages.labels
    notice = replace(
        notice,
        problem=texts.told(problem, labels),
        cause=texts.told(cause, labels) if cause else None,
    )
    if problem.outage is None:
        return notice
    values = remedies.values_of(problem, outages.guest_of(problem))
    return replace(notice, remedies=tuple(sorted(values.union(notice.remedies or ()))))


def _kind(problem: Problem) -> tuple[str, str]:
    """Return what stays the same while a problem goes from one state to the next."""
    return (problem.code, problem.subject) if problem.proof is Proof.SURVIVE else (problem.key, "")
