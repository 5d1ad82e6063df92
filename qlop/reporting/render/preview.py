"""Show a preview: the findings, the plan, and the actions that follow it."""

from collections.abc import Iterable
from dataclasses import replace

from qlop.features.drain.show.drain import failure_warnings
from qlop.model.messages.finding import Severity
from qlop.model.messages.text import after_colon, names_text, short
from qlop.model.plan import change_text
from qlop.model.plan.preview import AdoptionPreview, Preview, refused
from qlop.model.text.json_value import Document, json_value
from qlop.model.text.labelled import labelled
from qlop.model.text.line import Line, Span, Tone, in_zone, line
from qlop.model.units import counted
from qlop.reporting.descriptions.request import change_lines
from qlop.reporting.render.changed_keys import key_lines, listed
from qlop.reporting.render.finding import finding_document, findings_lines
from qlop.reporting.render.lookahead import lookahead_lines
from qlop.reporting.render.plan import action_document, plan_document, plan_lines, shared_holds
from qlop.reporting.render.preview_markdown import preview_markdown, removal_texts
from qlop.reporting.render.standing_warnings import without_standing

CAUSES_MAX = 3
CAUSE_LENGTH_MAX = 200
"""The reason for a refusal is one line. The plan has all causes, with their remedies."""


def preview_lines(preview: Preview) -> list[Line]:
    """Return the preview as text, without its errors."""
    preview = without_standing(preview)
    plan = preview.plan if preview.is_seen_whole else None
    if plan is None:
        return findings_lines(preview.findings)
    findings = [finding for finding in preview.findings if finding not in plan.findings]
    if any(finding.severity is Severity.ERROR for finding in findings):
        return findings_lines(findings)  # The plan is that of the last valid manifests.
    *body, summary = plan_lines(
        plan, preview.later, preview.outcomes, preview.expected_fuses, preview.schedule
    )
    body += failure_warnings(preview.node_failures)
    later = lookahead_lines(plan, preview.later, whole=preview.later_is_whole)
    removals = [
        line(Span(f"{title}: ", Tone.WARN), text)
        for title, text in removal_texts(preview.comparison)
    ]
    body = [*key_lines(preview.changed_keys), *body]
    if not plan.actions and (keys := listed(preview.changed_keys)):
        summary = (*summary, Span(f" The manifests have {counted(len(keys), 'change')}."))
    body = [*removals, line(), *body] if removals else body
    lines = [*findings_lines(findings), *body, *([*later, line()] if later else []), summary]
    lines = labelled(lines, preview.labels)
    return in_zone(lines, preview.zone, preview.seen_at) if preview.seen_at else lines


def preview_errors(preview: Preview) -> tuple[str, ...]:
    """Return the reasons why the plan may be wrong, empty if there are none."""
    if preview.gaps and not preview.is_seen_whole:
        return preview.gaps
    return (preview.problem,) if preview.problem else ()


def preview_document(preview: Preview) -> Document:
    """Return the preview for JSON."""
    document: Document = {}
    if preview.plan is not None:
        document = plan_document(preview.plan)
        document["later"] = [action_document(planned) for planned in preview.later]
        document["node_failures"] = json_value(preview.node_failures)
        document["later_is_whole"] = preview.later_is_whole
    found = preview.comparison
    return {
        **document,
        "is_compared": found is not None and found.has_base,
        "removed": json_value(found.removed) if found and not found.doubt else None,
        "refused": [verdict.subject for verdict, _ in refused(preview)],
        "refusal": _refusal(preview),
        "changed_keys": json_value(preview.changed_keys),
        "expected_fuses": json_value(preview.expected_fuses),
        "schedule": json_value(preview.schedule),
        "outcomes": json_value(preview.outcomes),
        "error": preview.problem,
        "errors": [*preview_errors(preview)],
        "findings": [finding_document(finding) for finding in preview.findings],
        "seen_at": json_value(preview.seen_at),
        "commit": json_value(preview.commit),
        "markdown": preview_markdown(preview),
    }


def _refusal(preview: Preview) -> str:
    """Return one sentence on who fails ``--strict``, and why. Empty if nobody does."""
    holds = refused(preview)
    if preview.plan is None or not holds:
        return ""
    causes = shared_holds(holds, preview.plan, subject=lambda pair: pair[0].subject)
    texts = []
    for cause in causes[:CAUSES_MAX]:
        why = short(after_colon(cause.texts[0]), CAUSE_LENGTH_MAX).removesuffix(".")
        texts.append(f"{names_text(cause.subjects)} ({why})")
    if others := [name for cause in causes[CAUSES_MAX:] for name in cause.subjects]:
        texts.append(names_text(others))
    return f"qlop refuses the changes of {', and of '.join(texts)}."


# Show what adopting guests would change.


def adoption_lines(previews: Iterable[AdoptionPreview]) -> list[Line]:
    """Return a paragraph per guest: what is written, or why the guest is not adopted."""
    lines: list[Line] = []
    for preview in previews:
        name = Span(preview.name, Tone.STRONG)
        where = f": {preview.kind.noun} {preview.vmid} on {preview.node} "
        if preview.fits:
            lines.append(line(name, where, Span("matches its manifest", Tone.GOOD)))
            lines += change_lines(
                change_text.of_guest(preview.kind, preview.writes), indent="    "
            )
            continue
        lines.append(line(name, where, Span("is not adopted", Tone.WARN)))
        lines += change_lines(change_text.of_guest(preview.kind, preview.changes), indent="    ")
        lines += [line(f"    {reason}") for reason in preview.reasons]
        if not preview.changes and not preview.reasons and preview.held is not None:
            lines.append(line(f"    {preview.held.message}"))
        if preview.held is not None and preview.held.remedy:
            lines.append(line(Span("    remedy: ", Tone.STRONG), preview.held.remedy))
    return lines


def adoption_document(preview: AdoptionPreview) -> Document:
    """Return what adopting a guest would change, for JSON."""
    document = json_value(replace(preview, changes=tuple(change_text.shown(preview.changes))))
    assert isinstance(document, dict), "a dataclass becomes an object"
    return {**document, "fits": preview.fits}
