"""Show a preview: the findings, the plan, and the actions that follow it."""

from qlop.features.drain.show.node_failure import failure_warnings
from qlop.model.finding import Severity
from qlop.model.plan.preview import Preview
from qlop.model.plan.refusal import refused
from qlop.render.finding import finding_document, findings_lines
from qlop.render.lookahead import lookahead_lines
from qlop.render.plan import action_document, plan_document, plan_lines, summary_line
from qlop.render.preview_markdown import preview_markdown
from qlop.text.json_value import Document, json_value
from qlop.text.line import Line, line
from qlop.text.time_zone import in_zone


def preview_lines(preview: Preview) -> list[Line]:
    """Return the preview as text, without its errors."""
    plan = preview.plan if preview.is_seen_whole else None
    if plan is None:
        return findings_lines(preview.findings)
    findings = [finding for finding in preview.findings if finding not in plan.findings]
    if any(finding.severity is Severity.ERROR for finding in findings):
        return findings_lines(findings)  # The plan is that of the last valid manifests.
    body, summary = plan_lines(plan)[:-1], summary_line(plan, preview.later)
    body += failure_warnings(preview.node_failures)
    later = lookahead_lines(plan, preview.later, whole=preview.later_is_whole)
    lines = [*findings_lines(findings), *body, *([*later, line()] if later else []), summary]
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
    return {
        **document,
        "refused": [one.subject for one in refused(preview.plan)] if preview.plan else [],
        "error": preview.problem,
        "errors": [*preview_errors(preview)],
        "findings": [finding_document(finding) for finding in preview.findings],
        "seen_at": json_value(preview.seen_at),
        "commit": json_value(preview.commit),
        "markdown": preview_markdown(preview),
    }
