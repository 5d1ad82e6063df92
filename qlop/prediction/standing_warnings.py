"""Find the warnings of a plan that its edit neither causes nor touches. In doubt, there are none."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.cycle.controller import features
from qlop.cycle.controller.cycle import CycleResult
from qlop.cycle.planner import planner
from qlop.model.desired.state import Desired
from qlop.model.ids import SubjectId
from qlop.model.messages.finding import Finding, Severity
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.preview import Preview, StandingWarnings, nodes_no_worse
from qlop.model.verdict import Converged
from qlop.prediction import manifest_warnings
from qlop.prediction.comparison import edited_names


def find(
    preview: Preview, inputs: PlanInput, base: Desired, seen: CycleResult | None
) -> StandingWarnings:
    """Return the warnings that the manifests ``base`` have too. ``seen`` has their plan."""
    plan = preview.plan
    assert plan is not None, "only a plan has warnings"
    edited = {*edited_names(base, inputs.desired)}
    findings = [
        found
        for found in (*preview.findings, *plan.findings)
        if found.severity is not Severity.ERROR and edited.isdisjoint(_names_in(found))
    ]
    texts = {(name, text) for name, text in _texts(plan) if name not in edited}
    failures = [failure for failure in preview.node_failures if failure.lacking]
    old_inputs = replace(inputs, desired=base)

    old_findings = [*manifest_warnings.of_pruning(base)]
    old_texts: set[tuple[SubjectId, str]] = set()
    if seen is not None and seen.plan is not None:
        old_findings += (*seen.status.findings, *seen.plan.findings)
        old_texts.update(_texts(seen.plan))
    elif findings or texts:  # A second plan is costly.
        old_plan = planner.plan(old_inputs)
        old_findings += old_plan.findings
        old_texts.update(_texts(old_plan))
    old_failures = features.predicted_failures(old_inputs) if failures else ()

    # An edit moves the lines of a file.
    known = {replace(found, origin=None) for found in old_findings}
    return StandingWarnings(
        findings=tuple(found for found in findings if replace(found, origin=None) in known),
        nodes=frozenset(nodes_no_worse(old_failures, failures, edited)),
        of_guests=frozenset(texts & old_texts),
    )


def _names_in(finding: Finding) -> set[str]:
    return {finding.service, finding.subject, *(guest.name for guest in finding.guests)}


def _texts(plan: Plan) -> Iterator[tuple[SubjectId, str]]:
    for name, found in plan.verdicts.items():
        yield from ((name, text) for text in found.warnings)
        if isinstance(found.verdict, Converged) and found.verdict.note:
            yield name, found.verdict.note
