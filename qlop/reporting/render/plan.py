"""Show a plan: the actions of each guest with reason and impact, and what is held."""

import hashlib
import json
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from operator import itemgetter
from typing import assert_never

from qlop.features.drain.show.drain import drain_lines
from qlop.features.software.show import patching
from qlop.model.action.action import (
    AddObject,
    CreateSnapshot,
    Creation,
    DestroyGuest,
    GrowFileSystems,
    ObjectAction,
    RemoveObject,
)
from qlop.model.action.action_id import approval_key
from qlop.model.action.traits import destination
from qlop.model.action.verb import verb_of
from qlop.model.formats.stored_text import stored_fields
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.impact import Impact
from qlop.model.ids import ActionId, SubjectId
from qlop.model.messages.shared_cause import SharedCause, shared_causes
from qlop.model.orders.orders import approval_id
from qlop.model.outcomes.key_outcome import KeyOutcome
from qlop.model.plan import change_text
from qlop.model.plan.nights import Nights, ScheduledChange
from qlop.model.plan.plan import (
    NOTES,
    Plan,
    Planned,
    PlannedAction,
    PlannedObject,
    TrippedFuse,
    opening_of,
)
from qlop.model.status.needs import Need, need_of
from qlop.model.status.status import Status
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.line import Line, Span, Tone, line, plain
from qlop.model.units import counted
from qlop.model.verdict import (
    KEEPING,
    Act,
    Converged,
    Held,
    Hold,
    SubjectVerdict,
    held_in,
    is_old_name,
)
from qlop.reporting.descriptions import own_lines
from qlop.reporting.descriptions.action import action_text
from qlop.reporting.descriptions.nights import fuse_text, schedule_texts
from qlop.reporting.descriptions.request import (
    IMPACT_TONES,
    IMPACT_WORDS,
    SYMBOL_TONES,
    answered_alone,
    approval_details,
    asked_about,
    change_lines,
    device_lines,
    held_by,
    hint_lines,
    impact_span,
    needs_own_answer,
    undoes_change_by_hand,
)
from qlop.reporting.render import subject_tally
from qlop.reporting.render.finding import finding_document, findings_lines
from qlop.reporting.render.outcomes import (
    all_names,
    beyond_plan,
    counts_text,
    outcome_lines,
    warnings_in,
)

MESSAGE_LENGTH_MAX = 2000
"""Only text of other programs makes a message longer. It loses its end."""
NEED_WORDS: Mapping[Need, tuple[str, Tone]] = {
    Need.PERSON: ("needs you", Tone.WARN),
    Need.WAITS: ("waits", Tone.DIM),
    Need.INTENDED: ("waits", Tone.DIM),
    Need.INFO: ("kept", Tone.DIM),
}
"""The word and the tone for a hold."""
_VERBS = {"+": "create", "~": "change", "±": "change", "-": "destroy"}
_STEP_INDENT = "       "
_Block = SharedCause[list[Planned]]


def plan_lines(
    plan: Plan,
    later: Sequence[Planned] = (),
    outcomes: Sequence[KeyOutcome] = (),
    expected_fuses: Sequence[TrippedFuse] = (),
    schedule: Sequence[ScheduledChange] = (),
) -> list[Line]:
    """Return the whole plan. Guests are in the order of their first actions."""
    lines: list[Line] = []
    held = _held_verdicts(plan)
    partly_held = {verdict.subject for verdict, _ in held}
    blocks = _blocks(plan.actions, partly_held)
    numbers = _numbers(plan.actions, blocks)
    for block in blocks:
        lines += _block_lines(block, numbers)
        if block.entries[0][0].action.subject in partly_held:
            see_below = Span("the remaining changes are not made now, see below", Tone.DIM)
            lines.append(line("       ", see_below))
        lines.append(line())
    if plan.fuses:
        lines += [*fuse_lines(plan.fuses), line()]
    if plan.awaiting_approval:
        head = line(Span("Waiting for approval", Tone.STRONG), ", each by `qlop approve ID`:")
        lines += [head, *approval_lines(plan.awaiting_approval), line()]
    for fuse in expected_fuses:
        lines.append(line(Span("Fuse: ", Tone.WARN), expected_fuse_text(fuse)))
        lines += [*(line(f"  {names}") for names in held_by(fuse)), line()]
    asked = {planned.action.subject for planned in plan.awaiting_approval}
    held = [(one, why) for one, why in held if not (why.repeats_request and one.subject in asked)]
    for word in dict.fromkeys(word for word, _ in NEED_WORDS.values()):
        if some := [one for one in held if NEED_WORDS[need_of(one[1])][0] == word]:
            title = line(Span(f"{word.capitalize()}:", Tone.STRONG))
            lines += [title, *_held_lines(some, plan), line()]
    for text in schedule_texts(schedule):
        lines += [line(Span("Schedule: ", Tone.STRONG), text), line()]
    if shown := beyond_plan(outcomes):
        lines += [*outcome_lines(shown), line()]
    if plan.drains:
        lines += [line(Span("Maintenance:", Tone.STRONG)), *drain_lines(plan.drains), line()]
    lines += _remark_lines(plan)
    lines += patching.plan_lines(plan.patching)
    if plan.findings:
        lines += [*findings_lines(plan.findings), line()]
    return [*lines, summary_line(plan, later, outcomes)]


def lines_with_nights(plan: Plan, status: Status | None) -> list[Line]:
    """Return the plan of a cycle, with what its status foresees."""
    nights = status.nights if status is not None else Nights()
    return plan_lines(nights.shown_in(plan), schedule=nights.changes)


def _remark_lines(plan: Plan) -> list[Line]:
    """Return the notes and the warnings of guests, each once."""
    notes = []
    warnings = []
    for name, found in sorted(plan.verdicts.items()):
        if isinstance(found.verdict, Converged) and found.verdict.note:
            notes.append((name, found.verdict.note))
        warnings += [(name, warning) for warning in found.warnings]
    lines = []
    for word, tone, remarks in (("note", Tone.DIM, notes), ("warning", Tone.WARN, warnings)):
        for cause in shared_causes(remarks, subject=itemgetter(0), texts=lambda pair: pair[1:]):
            lines.append(
                line(Span(f"{word}: {all_names(cause.subjects)}: {cause.texts[0]}", tone))
            )
    return lines


def expected_fuse_text(fuse: TrippedFuse) -> str:
    """Return the announcement of a fuse that approvals would trip."""
    return (
        f"If you approve all of these changes: {fuse.message} `qlop approve` asks about this in"
        " the same question. In a script, add `--pass-fuse`."
    )


def summary_line(
    plan: Plan, later: Sequence[Planned] = (), outcomes: Sequence[KeyOutcome] = ()
) -> Line:
    """Return how much is changed and held, the worst impact, and what does not take effect."""
    summary = _counts_line(plan, later)
    if warnings := warnings_in(outcomes):
        return (*summary, Span(f" But {counts_text(warnings)}.", Tone.WARN))
    return summary


def _counts_line(plan: Plan, later: Sequence[Planned]) -> Line:
    """Return the counts. The impact includes the actions that follow, or that await an approval."""
    by_verb: dict[str, list[str]] = {"create": [], "change": [], "destroy": []}
    for subject, actions in _by_subject(plan.actions).items():
        by_verb[_VERBS[_symbol(actions)]].append(subject)
    held = [pair for pair in _held_verdicts(plan) if not pair[1].is_old_name]
    parts = [f"{subject_tally.text(names)} to {verb}" for verb, names in by_verb.items() if names]
    parts += _held_counts(held, plan)
    summary = f"{', '.join(parts) or 'nothing to do'}."
    if not plan.actions:
        guests = [
            one
            for name, one in plan.verdicts.items()
            if not (template_in_name(name) or _is_kept(one) or is_old_name(one.verdict))
        ]
        ready = sum(isinstance(one.verdict, Converged) for one in guests)
        unmanaged = {one.vmid for one in plan.unmanaged}
        new = sum(why.reason is Hold.ADOPTION and one.vmid in unmanaged for one, why in held)
        return line(
            Span("Plan: ", Tone.STRONG), f"{summary} {matching_text(ready, len(guests), new)}."
        )
    worst = max(planned.impact for planned in (*plan.actions, *later, *plan.awaiting_approval))
    return line(
        Span("Plan: ", Tone.STRONG),
        f"{summary} {counted(len(plan.actions), 'action')}, worst impact: ",
        Span(IMPACT_WORDS[worst], IMPACT_TONES[worst]),
        ".",
    )


def _held_counts(held: Sequence[tuple[SubjectVerdict, Held]], plan: Plan) -> list[str]:
    """Return how many subjects need a person, how many only wait, and how many are kept."""

    def having(*needs: Need) -> list[str]:
        return [verdict.subject for verdict, why in held if need_of(why) in needs]

    asks = ""
    parts = []
    if plan.awaiting_approval:
        impact = IMPACT_WORDS[max(planned.impact for planned in plan.awaiting_approval)]
        asks = f" ({counted(len(plan.awaiting_approval), 'approval')}, impact: {impact})"
    if urgent := having(Need.PERSON):
        parts.append(f"{subject_tally.with_verb(urgent, 'need')} you{asks}")
    elif plan.fuses or asks:
        parts.append(f"changes need you{asks}")
    if waiting := having(Need.WAITS, Need.INTENDED):
        parts.append(subject_tally.with_verb(waiting, "wait"))
    if kept := having(Need.INFO):
        parts.append(f"{subject_tally.text(kept)} kept")
    return parts


def _is_kept(one: SubjectVerdict) -> bool:
    """Return whether a guest is retired or replaced. The name of a replaced one ends with its VMID."""
    held = one.verdict
    if not (isinstance(held, Held) and held.reason in KEEPING):
        return False
    return held.is_intended or one.subject.endswith(f"@{one.vmid}")


def matching_text(ready: int, guests: int, not_adopted: int) -> str:
    """Return how many guests match their manifests. Plan and status count the same guests."""
    managed = guests - not_adopted
    text = (
        f"{ready}/{managed} guests match their manifests" if managed else "No guests are managed"
    )
    return f"{text}, {not_adopted} not adopted" if not_adopted else text


def _held_lines(held: Sequence[tuple[SubjectVerdict, Held]], plan: Plan) -> list[Line]:
    """Return the held guests with the reason and the remedy. Guests with one reason share a line.

    All holds have the same need.
    """
    is_urgent = need_of(held[0][1]) is Need.PERSON
    lines: list[Line] = []
    for cause in shared_holds(held, plan, subject=_with_vmid):
        message, remedy = cause.texts
        reasons = dict.fromkeys(hold.reason.value for _, hold in cause.entries)
        lines.append(
            line(
                Span("  ! ", Tone.WARN) if is_urgent else "    ",
                Span(all_names(cause.subjects), Tone.STRONG),
                f": {message} ",
                Span(f"[{', '.join(reasons)}]", Tone.DIM),
            )
        )
        if remedy:
            lines.append(line("      remedy: ", remedy))
    return lines


def _with_vmid(held: tuple[SubjectVerdict, Held]) -> str:
    verdict, _ = held
    return verdict.subject if verdict.vmid is None else f"{verdict.subject} ({verdict.vmid})"


def shared_holds(
    held: Iterable[tuple[SubjectVerdict, Held]],
    plan: Plan,
    subject: Callable[[tuple[SubjectVerdict, Held]], str],
) -> list[SharedCause[tuple[SubjectVerdict, Held]]]:
    """Return the holds by cause. Their texts are the message and the remedy."""
    alone = answered_alone(plan.awaiting_approval)
    return shared_causes(
        held, subject=subject, texts=lambda pair: (pair[1].message, pair[1].remedy), alone=alone
    )


def fuse_lines(fuses: Iterable[TrippedFuse]) -> list[Line]:
    """Return each tripped fuse: what it holds, and the command that allows it."""
    lines: list[Line] = []
    for fuse in fuses:
        text = f"{fuse_text(fuse)} `qlop approve {fuse.fingerprint}`"
        lines.append(line(Span("Fuse: ", Tone.BAD), text))
        lines += [line(f"  {held}") for held in held_by(fuse)]
    return lines


def approval_lines(waiting: Sequence[Planned]) -> list[Line]:
    """Return the actions that wait for approval: the id, the reason and the changes."""
    indent = "            "

    def body(planned: Planned) -> list[Line]:
        # The hints of a change by hand are its question.
        shown = planned if undoes_change_by_hand(planned) else replace(planned, hints=())
        return [
            line(action_text(planned.action), impact_span(planned)),
            line(indent, Span(f"because {planned.reason}", Tone.DIM)),
            *approval_details(shown, indent=indent),
        ]

    def command(planned: Planned) -> str:
        return f"`qlop approve {_short_id(planned)}`"

    causes = shared_causes(
        waiting,
        subject=asked_about,
        texts=lambda planned: (*_texts_in(body(planned)), command(planned)),
        remarks=lambda planned: () if undoes_change_by_hand(planned) else planned.hints,
        alone=answered_alone(waiting),
    )
    lines: list[Line] = []
    for cause in causes:
        first = cause.entries[0]
        *texts, for_all = cause.texts
        head, *rest = _with_texts(body(first), [cause.headline, *texts[1:]])
        rest += hint_lines(cause.remarks, indent)
        if len(cause.entries) == 1:
            lines += [line("  ", Span(_short_id(first), Tone.STRONG), "  ", *head), *rest]
        else:
            lines += [line("  ", *head), *rest, line(indent, f"for all of them: {for_all}")]
    return lines


def _short_id(planned: Planned) -> str:
    return approval_id(approval_key(planned.action))


def _texts_in(lines: Iterable[Line]) -> list[str]:
    return [span.text for spans in lines for span in spans]


def _with_texts(lines: Iterable[Line], texts: Iterable[str]) -> list[Line]:
    """Return the lines with other texts, one for each span."""
    rest = iter(texts)
    return [tuple(Span(next(rest), span.tone) for span in spans) for spans in lines]


def _approved_lines(planned: Planned) -> list[Line]:
    """Return a request for the person who answers it."""
    why = "because"
    if undoes_change_by_hand(planned):
        why = "This undoes a person's change:"
        # The first hint has the choice. All hints of a job or rule are about that choice.
        planned = replace(planned, hints=() if planned.around else planned.hints[1:])
    return [
        line(action_text(planned.action), impact_span(planned)),
        line(f"  {why} {planned.reason}"),
        *approval_details(planned, indent="  "),
    ]


def approval_document(planned: Planned) -> Document:
    """Return an action that waits for approval, for JSON."""
    return {
        "id": approval_id(approval_key(planned.action)),
        "action": approval_key(planned.action),
        "subject": planned.action.subject,
        "summary": action_text(planned.action),
        "reason": planned.reason,
        "impact": json_value(planned.impact),
        "changes": json_value(change_text.shown(planned.changes)),
        "undoes": undoes_change_by_hand(planned),
        "endangers_others": isinstance(planned, PlannedAction) and planned.endangers_others,
        "leaves_disk": isinstance(planned, PlannedAction) and planned.leaves_disk,
        **({"remounts": True} if _remounts(planned) else {}),
        **({"needs_force": True} if _needs_force(planned) else {}),
        **({"needs_own_answer": True} if needs_own_answer(planned) else {}),
        **({"guest": planned.around.guest} if planned.around else {}),
        **({"opening": json_value(opening)} if (opening := opening_of(planned)) else {}),
        "text": [*plain(_approved_lines(planned)).splitlines()],
        **({"hints": [*planned.hints]} if planned.hints else {}),
        **(
            {"guests": len(planned.shortens)}
            if isinstance(planned, PlannedObject) and planned.shortens
            else {}
        ),
    }


def _remounts(planned: Planned) -> bool:
    return isinstance(planned.action, GrowFileSystems) and bool(planned.action.remounts)


def _needs_force(planned: Planned) -> bool:
    return isinstance(planned, PlannedAction) and planned.needs_force


def action_lines(planned: Planned, head: Span | str, indent: str) -> list[Line]:
    """Return an action with its reason and changes."""
    reason = Span(f"because {planned.reason}", Tone.DIM)
    return [
        line(head, action_text(planned.action), impact_span(planned)),
        *([line(indent, reason)] if planned.reason else []),
        *change_lines(change_text.of_step(planned), indent=indent),
        *device_lines(planned, indent),
        *hint_lines(planned.hints, indent),
    ]


def stands_alone(actions: Sequence[Planned]) -> bool:
    """Return whether the actions of a subject create or destroy something, or lose data."""
    return _symbol(actions) != "~" or any(step.impact is Impact.DATA_LOSS for step in actions)


def _blocks(actions: Sequence[Planned], partly_held: Collection[str]) -> list[_Block]:
    """Return the actions of each subject. Subjects with equal changes share a block."""
    subjects = {planned.id: planned.action.subject for planned in actions}
    # "after #2" would not say which guest of a block is meant.
    awaited = {
        subjects[earlier]
        for planned in actions
        for earlier in planned.after
        if subjects.get(earlier, planned.action.subject) != planned.action.subject
    }

    def kind(steps: list[Planned]) -> Hashable:
        subject = steps[0].action.subject
        vmids = {step.action.vmid for step in steps if isinstance(step, PlannedAction)}
        if stands_alone(steps) or subject in awaited or len(vmids) > 1:
            return subject
        places: dict[ActionId, int] = {step.id: place for place, step in enumerate(steps)}
        order = tuple(
            frozenset(
                places.get(earlier, earlier) for earlier in step.after if earlier in subjects
            )
            for step in steps
        )
        return subject in partly_held, order

    def texts(steps: list[Planned]) -> list[str]:
        return _texts_in(chain(*(_step_lines(step) for step in steps)))

    return shared_causes(
        _by_subject(actions).values(),
        subject=lambda steps: steps[0].action.subject,
        texts=texts,
        kind=kind,
    )


def _numbers(actions: Sequence[Planned], blocks: Sequence[_Block]) -> dict[ActionId, int]:
    """Return the position of each action that is shown. That of a block's first subject is."""
    shown = {planned.id for block in blocks for planned in block.entries[0]}
    ordered = (planned.id for planned in actions if planned.id in shown)
    return {action: number for number, action in enumerate(ordered, start=1)}


def _step_lines(planned: Planned) -> list[Line]:
    return action_lines(replace(planned, hints=()), "", indent=_STEP_INDENT)


def _block_lines(block: _Block, numbers: Mapping[ActionId, int]) -> list[Line]:
    """Return the subjects of a block, and their actions."""
    symbol = _symbol(block.entries[0])
    names = [span for steps in block.entries for span in line(", ", *_subject_line(steps))]
    lines = [line(Span(f"{symbol} ", SYMBOL_TONES[symbol]), *names[1:])]
    texts = iter(block.texts)
    for equal in zip(*block.entries, strict=True):
        planned = equal[0]
        (_, action, impact), *rest = _with_texts(_step_lines(planned), texts)
        earlier = sorted(numbers[action] for action in planned.after if action in numbers)
        after = f", after {', '.join(f'#{number}' for number in earlier)}" if earlier else ""
        number = Span(f"    #{numbers[planned.id]} ", Tone.DIM)
        lines += [line(number, action, impact, Span(after, Tone.DIM)), *rest]
        (shared,) = shared_causes(
            equal,
            subject=lambda step: step.action.subject,
            texts=lambda _: ("",),
            remarks=lambda step: step.hints,
        )
        lines += hint_lines(shared.remarks, _STEP_INDENT)
    return lines


def _subject_line(actions: Sequence[Planned]) -> Line:
    """Return a subject, with the VMID and the last node of a guest."""
    first = actions[0]
    where = ""
    if isinstance(first, PlannedAction):
        vmid = first.action.vmid
        steps = (step.action for step in reversed(actions) if isinstance(step, PlannedAction))
        last = next(action for action in steps if action.vmid == vmid)
        where = f" ({vmid} on {destination(last)})"
    return line(Span(first.action.subject, Tone.STRONG), where)


def _held_verdicts(plan: Plan) -> list[tuple[SubjectVerdict, Held]]:
    return [(verdict, held) for verdict in plan.all_verdicts if (held := held_in(verdict.verdict))]


def _by_subject(actions: Iterable[Planned]) -> dict[SubjectId, list[Planned]]:
    grouped: dict[SubjectId, list[Planned]] = {}
    for planned in actions:
        grouped.setdefault(planned.action.subject, []).append(planned)
    return grouped


def _symbol(actions: Sequence[Planned]) -> str:
    """Return the symbol for actions on one subject: created, destroyed, changed or replaced."""
    creates = any(isinstance(planned.action, Creation | AddObject) for planned in actions)
    destroys = any(isinstance(planned.action, DestroyGuest | RemoveObject) for planned in actions)
    if creates and destroys:
        return "±"
    return "+" if creates else "-" if destroys else "~"


def plan_document(plan: Plan) -> Document:
    """Return the plan for JSON."""
    return {
        "fingerprint": plan_fingerprint(plan),
        "revision": plan.revision,
        "actions": [action_document(planned) for planned in plan.actions],
        "verdicts": [verdict_document(verdict) for verdict in plan.all_verdicts],
        "unmanaged": json_value(plan.unmanaged),
        "unknown": json_value(plan.unknown),
        "asks": [approval_document(planned) for planned in plan.awaiting_approval],
        "drains": json_value(plan.drains),
        "fuses": json_value(plan.fuses),
        "findings": [finding_document(finding) for finding in plan.findings],
        "reconsider_at": json_value(plan.reconsider_at),
    }


def plan_fingerprint(plan: Plan) -> str:
    """Return a digest of the revision and of the actions with their changes and order."""
    content = [
        plan.revision,
        *sorted(
            [
                planned.id,
                json_value([stored_fields(one) for one in planned.changes]),
                sorted(planned.after),
            ]
            for planned in plan.actions
        ),
    ]
    return hashlib.sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()


def verdict_document(verdict: SubjectVerdict) -> Document:
    """Return a verdict for JSON: ``converged``, ``act`` or ``held``, and the reason."""
    found: Document = {"subject": verdict.subject, "vmid": verdict.vmid}
    if verdict.warnings:
        found["warnings"] = [*verdict.warnings]
    match verdict.verdict:
        case Converged(note=note):
            return {**found, "verdict": "converged", "note": note}
        case Act(actions=actions, held=held):
            return {
                **found,
                "verdict": "act",
                "actions": [*actions],
                "held": None if held is None else _held_document(held),
            }
        case Held() as held:
            return {**found, "verdict": "held", **_held_document(held)}
        case _ as never:
            assert_never(never)


def _held_document(held: Held) -> Document:
    return {
        "reason": held.reason.value,
        "message": held.message,
        "remedy": held.remedy,
        "until": json_value(held.until),
        **({"with_restart": [*held.with_restart]} if held.with_restart else {}),
        **({"new_change": True} if held.is_new_change else {}),
    }


def action_document(planned: Planned) -> Document:
    """Return an action for JSON. Its secrets are masked."""
    action = planned.action
    details = json_value(action)
    assert isinstance(details, dict), "a dataclass becomes an object"
    if not isinstance(action, ObjectAction | CreateSnapshot):
        # Each write of the owner mark repeats what people have written into the notes.
        for values in (details, *details.values()):
            if isinstance(values, dict) and NOTES in values:
                values[NOTES] = own_lines.of_notes(str(values[NOTES]))
    common = {"subject", "vmid", "kind", "node", "about"}
    if isinstance(action, ObjectAction):
        where: Document = {"vmid": None, "kind": action.about.kind.value, "node": None}
    else:
        where = {"vmid": action.vmid, "kind": action.kind.value, "node": action.node}
    return {
        "id": planned.id,
        "verb": verb_of(action).value,
        "subject": action.subject,
        **where,
        "summary": action_text(action),
        "reason": planned.reason,
        "impact": json_value(planned.impact),
        "changes": json_value(change_text.shown(planned.changes)),
        **({"hints": [*planned.hints]} if planned.hints else {}),
        "after": [*planned.after],
        "details": {name: value for name, value in details.items() if name not in common},
    }
