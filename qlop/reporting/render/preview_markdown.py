"""Show the impact of a pull request as Markdown."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import chain

from qlop.model.action.action_id import approval_key
from qlop.model.desired.commit import BEHIND
from qlop.model.desired.site_policy import PRUNE_FATES
from qlop.model.guest.build_mark import template_in_name
from qlop.model.guest.impact import Impact
from qlop.model.ids import GuestName, SubjectId
from qlop.model.messages.finding import Severity
from qlop.model.messages.shared_cause import TARGETS_MAX, shared_causes
from qlop.model.messages.text import first_names, names_text, sentence, short
from qlop.model.orders.orders import approval_id
from qlop.model.plan.needed_privilege import MISSING_PRIVILEGE
from qlop.model.plan.plan import Plan, Planned
from qlop.model.plan.preview import Comparison, Preview, refuses
from qlop.model.plan.warning_codes import INHERITED_ADDRESS, NOT_INHERITED, PRUNES_SERVICE
from qlop.model.status.needs import Need, need_of
from qlop.model.subject import Subject, SubjectKind
from qlop.model.text.duration import duration_text
from qlop.model.text.line import plain
from qlop.model.text.markdown import escaped, folded, table
from qlop.model.times.local_time import with_local_times
from qlop.model.units import counted
from qlop.model.verdict import Hold, SubjectVerdict, held_in
from qlop.reporting.descriptions.action import planned_text
from qlop.reporting.descriptions.nights import fuse_text, schedule_texts
from qlop.reporting.descriptions.request import IMPACT_WORDS, answered_alone, devices_of
from qlop.reporting.render.changed_keys import key_markdown
from qlop.reporting.render.finding import once_each
from qlop.reporting.render.lookahead import new_actions
from qlop.reporting.render.outcomes import all_names, beyond_plan, outcome_markdown
from qlop.reporting.render.plan import expected_fuse_text, plan_lines, shared_holds, stands_alone
from qlop.reporting.render.standing_warnings import without_standing

ROWS_MAX = 40
"""A comment with more rows is not read. The details have all actions."""
HOLDS_MAX = 10
REASON_LENGTH_MAX = 800
DETAILS_LENGTH_MAX = 30_000
"""Git servers refuse comments with more than 64 KiB."""


def preview_markdown(preview: Preview) -> str:
    """Return the consequences of the manifests: removals, holds, interruptions, and the rest."""
    text = _markdown(without_standing(preview))
    return with_local_times(text, preview.zone, preview.seen_at) if preview.seen_at else text


def _markdown(preview: Preview) -> str:
    commit = f" of commit {preview.commit.short_id}" if preview.commit is not None else ""
    lines = [f"### Predicted impact{commit}", ""]
    errors = [one for one in preview.findings if one.severity is Severity.ERROR]
    if errors:
        lines += [
            "**The manifests have errors.** After a merge, the last valid commit stays in force.",
            "",
        ]
        for error in once_each(errors):
            origin = f"{error.origin}: " if error.origin is not None else ""
            hint = f" ({error.hint})" if error.hint else ""
            lines.append(f"- {escaped(f'{origin}{error.text}{hint}')}")
        return _text(lines)
    if preview.plan is None or preview.problem or not preview.is_seen_whole:
        reason = preview.problem or "; ".join(preview.gaps) or "the cluster could not be read"
        return _text([*lines, f"**The impact is unknown:** {escaped(reason)}."])
    for one in preview.findings:
        if one.code == BEHIND:
            lines += [f"**Old branch:** {escaped(f'{one.text} {one.hint}')}", ""]
        elif one.code in {INHERITED_ADDRESS, NOT_INHERITED, PRUNES_SERVICE}:
            lines += [f"**Warning:** {escaped(f'{one.text}. {one.hint}')}", ""]
        elif one.code == MISSING_PRIVILEGE:
            lines += [f"**Missing privilege:** {escaped(one.text)}", ""]
            lines += [*folded("How to grant it", one.hint), ""]
    return _text([*lines, *_plan(preview, preview.plan)])


def _text(lines: Iterable[str]) -> str:
    return "\n".join(lines).rstrip() + "\n"


def removal_texts(found: Comparison | None) -> Iterator[tuple[str, str]]:
    """Yield a title and a text for each service that loses guests, and for a doubt about this."""
    if found is None:
        return
    for one in found.removed[:ROWS_MAX]:
        count = counted(one.guests, "guest")
        what = f"from {one.left + one.guests} to {one.left}" if one.left else f"with {count}"
        text = f"{one.service}, {what}. {PRUNE_FATES[one.prune]} (policy.prune)."
        yield "Fewer replicas" if one.left else "Removed service", text
    if more := found.removed[ROWS_MAX:]:
        yield "More removals", f"{names_text([one.service for one in more])}."
    if found.doubt:
        text = f"{found.doubt.rstrip('.')}. The plan may include changes of earlier commits."
        yield "Removals are unknown", text
    elif found.removed and found.has_base:
        yield (
            "Note",
            (
                "If this branch is older than these guests, update the branch."
                " If a service only gets a new name, run qlop rename after the merge."
            ),
        )


def _plan(preview: Preview, plan: Plan) -> list[str]:
    found = preview.comparison or Comparison()
    planned = [*plan.actions, *new_actions(plan, preview.later), *plan.awaiting_approval]
    own = [one for one in planned if one.id not in found.earlier_actions]
    lines = []
    for title, text in removal_texts(found):
        lines += [f"**{title}:** {escaped(text)}", ""]
    for fuse in plan.fuses:
        command = f"`qlop approve {fuse.fingerprint}`"
        lines += [f"**Fuse:** {escaped(fuse_text(fuse))} {command}", ""]
    for fuse in preview.expected_fuses:
        lines += [f"**Fuse:** {escaped(expected_fuse_text(fuse))}", ""]
    for text in schedule_texts(preview.schedule):
        lines += [f"**Schedule:** {escaped(text)}", ""]
    verdicts = [one for one in plan.all_verdicts if not _is_detail(one, found)]
    lines += _held_lines(plan, (one for one in verdicts if one.subject not in found.earlier_holds))
    earlier = _held_lines(plan, (one for one in verdicts if one.subject in found.earlier_holds))
    if waiting := [one for one in planned if one.id in found.earlier_actions]:
        earlier += [*_table(waiting, preview), ""]
    if own:
        # A value that a person has left pending in PVE awaits its reboot without the commit too.
        by_hand = {kept.own_reboot for kept in plan.keeping.values()}
        caused = [step for step in own if step.id not in by_hand]
        # A key can interrupt guests later, as updates do.
        end = " now." if any(change.effect for change in preview.changed_keys) else "."
        harmless = "This commit interrupts no guest" if earlier else "No guest is interrupted"
        harmless = (
            f"The other changes interrupt no guest{end}" if lines else f"**{harmless}{end}**"
        )
        lines += [*(_summary(_worst(caused)) or [harmless]), "", *_table(own, preview), ""]
    changes = preview.changed_keys
    if len(_worst(own)) > ROWS_MAX:  # The table above may lack the row with a key.
        changes = tuple(replace(change, is_in_plan=False) for change in changes)
    keys = key_markdown(changes)
    lines += keys
    lines += outcome_markdown(beyond_plan(preview.outcomes))
    for warning in once_each(found.warnings)[:HOLDS_MAX]:
        text = short(f"{warning.text.rstrip('.')}. {warning.hint}", REASON_LENGTH_MAX)
        lines += [f"**Warning:** {escaped(text)}", ""]
    if earlier:
        lines = lines or ["This commit adds nothing to the plan.", ""]
        lines += ["#### Earlier changes, not from this commit", "", *earlier]
    if not lines:
        return ["Nothing changes."]
    room = DETAILS_LENGTH_MAX - len("".join((*earlier, *keys)).encode())
    details = plan_lines(plan, preview.later, preview.outcomes, preview.expected_fuses)
    return [*lines, *folded("All changes", plain(details)[: max(room, 0)])]


def _is_detail(one: SubjectVerdict, found: Comparison) -> bool:
    """Return whether a hold is the work on a template, or a guest that was retired earlier."""
    held = held_in(one.verdict)
    if held is None:
        return False
    if need_of(held) is Need.INFO:
        return one.subject in found.earlier_holds
    is_of_template = bool(template_in_name(one.subject)) or one.subject.startswith("template/")
    return is_of_template and need_of(held) is Need.WAITS


def _template_rows(planned: Iterable[Planned], plan: Plan | None) -> dict[SubjectId, list[str]]:
    """Return one text for all work on a template, beside the guests that wait for it."""
    rows: dict[SubjectId, list[str]] = {}
    verdicts = [*plan.verdicts.values()] if plan is not None else []
    for name in sorted({template_in_name(one.action.subject) or "" for one in planned} - {""}):
        subject = Subject(SubjectKind.TEMPLATE, name).object_id
        users = [
            one.subject
            for one in verdicts
            if (held := held_in(one.verdict)) is not None and subject in held.waits_for
        ]
        for user in users or [subject]:
            rows.setdefault(user, []).append(f"prepare template {name}")
    return rows


def _worst(planned: Iterable[Planned]) -> dict[SubjectId, Impact]:
    worst: dict[SubjectId, Impact] = {}
    for one in planned:
        subject = one.action.subject
        if template_in_name(subject):
            continue  # Its VMs have no users and no data.
        worst[subject] = max(one.impact, worst.get(subject, Impact.NONE))
    return worst


def _summary(worst: Mapping[SubjectId, Impact]) -> list[str]:
    """Return the guests that lose data, and those that users can't reach for some time."""
    lost = sorted(name for name, impact in worst.items() if impact is Impact.DATA_LOSS)
    down = sorted(name for name in worst if Impact.REBOOT <= worst[name] < Impact.DATA_LOSS)
    texts = {"Data will be deleted": lost, "Users will be interrupted": down}
    return [f"**{text}:** {escaped(', '.join(names))}  " for text, names in texts.items() if names]


def _table(planned: list[Planned], preview: Preview) -> list[str]:
    """Return a row for the subjects with equal changes, the worst impact first."""
    requests = preview.plan.awaiting_approval if preview.plan else ()
    waiting = {request.id for request in requests}
    templates = _template_rows([step for step in planned if step.id not in waiting], preview.plan)
    # Each change has its text, and the command that approves it.
    changes = {name: [(text, "") for text in texts] for name, texts in templates.items()}
    steps: dict[SubjectId, list[Planned]] = {}
    for step in planned:
        subject = step.action.subject
        if template_in_name(subject) and step.id not in waiting:
            continue
        approve = ""
        if step.id in waiting:
            approve = f" (after `qlop approve {approval_id(approval_key(step.action))}`)"
        steps.setdefault(subject, []).append(step)
        changes.setdefault(subject, []).append((planned_text(step), approve))
        changes[subject] += [(text, "") for text in devices_of(step)]
    worst = dict.fromkeys(changes, Impact.NONE) | _worst(planned)

    def downtime(subject: SubjectId) -> list[str]:
        is_down = worst[subject] >= Impact.REBOOT
        usual = preview.usual_downtimes.get(GuestName(subject)) if is_down else None
        return [f"about {duration_text(usual)}"] if usual is not None else []

    causes = shared_causes(
        sorted(changes, key=lambda name: (-worst[name], name)),
        subject=str,
        texts=lambda name: [*chain(*dict.fromkeys(changes[name]))],
        kind=lambda name: name if stands_alone(steps.get(name, ())) else worst[name],
        remarks=downtime,
        alone=answered_alone(requests),
    )
    rows = []
    for cause in causes:
        pairs = zip(cause.texts[::2], cause.texts[1::2], strict=True)
        done = "<br>".join(escaped(text) + approve for text, approve in pairs)
        names = escaped(first_names(cause.entries, TARGETS_MAX))
        downtimes = "<br>".join(map(escaped, cause.remarks))
        rows.append((names, done, IMPACT_WORDS[worst[cause.entries[0]]], downtimes))
    more = [f"and {len(rows) - ROWS_MAX} more"] if len(rows) > ROWS_MAX else []
    return [*table(("guest", "change", "impact", "usual downtime"), rows[:ROWS_MAX]), *more]


def _held_lines(plan: Plan, verdicts: Iterable[SubjectVerdict]) -> list[str]:
    """Return what is held and why, the refused changes first. Approvals and fuses have own lines."""
    holds = []
    for verdict in verdicts:
        held = held_in(verdict.verdict)
        if held is None or held.repeats_request or (held.reason is Hold.FUSE and plan.fuses):
            continue
        holds.append((verdict, held))
    lines = []
    for is_refused, title in ((True, "Needs you"), (False, "Waits")):
        some = [(verdict, held) for verdict, held in holds if refuses(held) is is_refused]
        rows = []
        for cause in shared_holds(some, plan, subject=lambda pair: pair[0].subject):
            message, remedy = cause.texts
            text = short(f"{sentence(message)} {remedy}".rstrip(), REASON_LENGTH_MAX)
            rows.append(f"- {escaped(all_names(cause.subjects))}: {escaped(text)}")
        more = [f"- and {len(rows) - HOLDS_MAX} more"] if len(rows) > HOLDS_MAX else []
        if rows:
            lines += [f"**{title}:**", "", *rows[:HOLDS_MAX], *more, ""]
    return lines
