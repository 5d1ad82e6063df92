"""Choose the lines of a problem for its notification."""

from collections.abc import Iterable, Sequence
from operator import itemgetter
from typing import Final

from qlop.model.messages.labels import NO_LABELS, Labels
from qlop.model.messages.shared_cause import shared_causes
from qlop.model.messages.text import first_names, sentence
from qlop.model.status.problem import Problem, Proof
from qlop.model.status.topic import Topic
from qlop.model.units import counted
from qlop.reporting.notify.outbox import Told
from qlop.reporting.problems import accepted

TEXT_MAX: Final = 500
"""Texts may come from guests and from PVE. Longer ones are cut."""
KINDS_MAX: Final = 20
NAMES_MAX: Final = 12
"""So many kinds of risk have a line in the first message, each with so many names."""


def told(problem: Problem, labels: Labels = NO_LABELS) -> Told:
    """Return a problem as it is sent. A message that only repeats the title is left out."""
    message = (problem.finding and problem.finding.detail) or problem.message
    if problem.below_title is not None:
        message = problem.below_title
    whole = sentence(message).lower()
    is_repeated = problem.title.lower() in {whole, f"{problem.subject.lower()}: {whole}"}
    lines = (
        "" if is_repeated else message,
        *(() if problem.request else problem.details),
        *(problem.lasting_remedy or problem.remedy).splitlines(),
        accepted.advice(problem.risk, problem.subjects) if problem.risk else "",
    )
    around = problem.request.around if problem.request else None
    about = (around.guest,) if around else problem.subjects
    if problem.is_about_storage:
        labels = NO_LABELS
    return Told(
        key=problem.key,
        topic=problem.topic,
        title=_one_line(labels.explained(problem.title, about)),
        details=printable(labels.text(text, is_lasting=True) for text in lines),
        subject=problem.subject,
        proof=problem.proof,
        is_request=problem.is_request,
        is_news=problem.is_news,
        level=problem.level,
    )


def summary(risks: Sequence[Problem], labels: Labels = NO_LABELS) -> Told:
    """Return the risks that qlop has found at its first start, with a line for each kind."""
    entries: list[tuple[str, str]] = []
    broken: list[str] = []
    for one in risks:
        if one.proof is Proof.PROTECTION:  # Its message names its subject.
            broken += (one.message, f"  {one.remedy}")
            continue
        remedy = one.remedy if one.finding or one.topic is Topic.OUTAGES else ""
        text = f"{sentence(one.message)} {remedy}".strip()
        entries += [(name, text) for name in one.subjects or ("",)]
    lines = []
    for cause in shared_causes(entries, subject=itemgetter(0), texts=lambda entry: entry[1:]):
        names = first_names([*map(labels.of, cause.subjects)], NAMES_MAX)
        lines.append(f"{names}: {cause.texts[0]}" if names else cause.texts[0])
    unlisted = len(lines[KINDS_MAX:]) + len(broken[2 * KINDS_MAX :]) // 2
    more = f"Not listed: {unlisted} more." if unlisted else ""
    advice = (
        "qlop sends these only once. `qlop status --all` says what to do, and how to accept a"
        " risk that is intended."
    )
    return Told(
        key="first-risks",
        topic=min((one.topic for one in risks), key=[*Topic].index),
        title=f"qlop has found {counted(len(risks), 'risk')}.",
        details=printable((*broken[: 2 * KINDS_MAX], *lines[:KINDS_MAX], more, advice)),
    )


def printable(lines: Iterable[str]) -> tuple[str, ...]:
    """Return the lines that are not empty, in a form that is safe in a message."""
    return tuple(_one_line(text) for text in lines if text)


def _one_line(text: str) -> str:
    """Return a text that can't add lines or headers to a message."""
    kept = text[:TEXT_MAX]
    if kept != text and kept.count("`") % 2 == 1:
        kept = kept.rpartition("`")[0]  # The beginning of a command may mean another guest.
    return "".join(letter if letter.isprintable() else " " for letter in kept)
