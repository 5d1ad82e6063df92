"""Say in a few lines what the demo has reached, for somebody who is new to qlop."""

from collections.abc import Sequence

from qlop.model.features.restore_tests import TestResult
from qlop.model.guest.build_mark import is_temporary
from qlop.model.text.json_value import Document, documents_in
from qlop.model.text.line import Line, Span, Tone, line

_UNFINISHED_SHOWN = 5


def closing_lines(status: Document, restore_tests: Sequence[Document]) -> list[Line]:
    """Return what runs, the results of restore tests, and what is not finished."""
    guests = [vm for vm in documents_in(status["guests"]) if not is_temporary(str(vm["name"]))]
    running = sum(guest["power"] == "running" for guest in guests)
    lines = [line(), line(f"Running VMs and containers: {running} of {len(guests)}.")]
    lines += map(_restore_test_line, restore_tests)

    subjects = [*guests, *documents_in(status["objects"])]
    unfinished = [subject for subject in subjects if subject["verdict"] != "converged"]
    for subject in unfinished[:_UNFINISHED_SHOWN]:
        why = str(subject.get("message", "qlop is still changing it."))
        lines.append(line(Span(f"{subject['name']} is not finished: ", Tone.WARN), why))
        if remedy := subject.get("remedy"):
            lines.append(line(f"  {remedy}"))
    if len(unfinished) > _UNFINISHED_SHOWN:
        lines.append(line(f"Also not finished: {len(unfinished) - _UNFINISHED_SHOWN} more."))
    if not unfinished:
        lines.append(line("Everything is as the manifests describe it."))
    lines.append(line("To look around and simulate failures, start the demo without --once."))
    return lines


def _restore_test_line(test: Document) -> Line:
    if test["result"] == TestResult.PASSED.value:
        outcome = test["message"] or "the copy works"
        return line(f"A restore test was due: qlop restored {test['guest']}, and {outcome}.")
    text = f"The restore test of {test['guest']} did not pass: {test['message']}"
    return line(Span(text, Tone.WARN))
