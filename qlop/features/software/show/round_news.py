"""Tell what patching still needs, and the result of each round or window in one message."""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from qlop.features.software.show.patching import counts_text, next_text, word_of
from qlop.model.features.software import PatchRound, PatchSetup, PatchState
from qlop.model.messages.labels import Labels
from qlop.model.messages.text import first_names, names_text
from qlop.model.status.needs import Need
from qlop.model.status.problem import NOTE, Delay, Problem, Problems, Proof
from qlop.model.status.renamed_guests import labels_of
from qlop.model.status.status import Status
from qlop.model.units import counted

_NEWS_FOR = timedelta(days=1)
_NAMES_MAX = 15
_LINES_MAX = 25
_SEE_STATUS = "If anything is left, `qlop status` has its remedy."
_MISSED = frozenset({PatchState.FAILED, PatchState.NOT_REACHED})


def problems(status: Status) -> Problems:
    """Yield the missing set-up, and the round or window that has just ended."""
    window = status.last_window
    if window and window.round_at is None and status.at - window.ended_at <= _NEWS_FOR:
        title = f"Maintenance window: {window.counts}."
        yield _news("window", window.opened_at, title, window.lines, _SEE_STATUS)
    patching = status.patching
    if patching is None:
        return
    labels = labels_of(status)
    yield from _setup(patching, labels)
    if patching.opened_at is None or patching.ended_at is None:
        return
    if status.at + status.cluster_ahead - patching.ended_at > _NEWS_FOR:
        return
    states = {row.state for row in patching.guests}
    is_frequent = patching.next_at and patching.next_at - patching.opened_at < timedelta(days=6)
    title = f"Patching: {counts_text(patching)}."
    lines = [*_results(patching, labels)]
    if window and window.round_at == patching.opened_at:
        title += f" Other changes: {window.counts}."
        lines = [*window.lines, *lines]
    elif is_frequent and states.isdisjoint({*_MISSED, PatchState.UPDATED}):
        return  # A nightly window would send "nothing to do" each morning.
    remedy = f"The page and `qlop patching` show all guests, with remedies. {next_text(patching)}"
    yield _news("patching", patching.opened_at, title, lines, remedy)


def _news(code: str, at: datetime, title: str, lines: Sequence[str], remedy: str) -> Problem:
    return Problem(
        key=f"{NOTE}{code}/{at.isoformat()}",
        code=code,
        need=Need.INFO,
        title=title,
        details=tuple(lines[:_LINES_MAX]),
        remedy=remedy,
        since=at,
        delay=Delay.NONE,
        proof=Proof.CLUSTER,
        is_news=True,
    )


def _setup(patching: PatchRound, labels: Labels) -> Problems:
    for lack in PatchSetup:
        rows = [row for row in patching.guests if row.lacks is lack]
        if not rows:
            continue
        names = names_text([labels.of(row.name) for row in rows])
        is_optional = lack is PatchSetup.SSH  # A site may patch its containers by hand.
        yield Problem(
            key=f"{NOTE if is_optional else ''}patching-setup/{lack.value}",
            code="patching-setup",
            cause=lack.value,
            need=Need.INFO if is_optional else Need.PERSON,
            title=f"Patching is not set up for {counted(len(rows), 'guest')}.",
            message=f"{rows[0].reason} So patching leaves out {names}.",
            remedy=rows[0].remedy,
            delay=Delay.SHORT,
            proof=Proof.CLUSTER,
            is_news=is_optional,
        )


def _results(patching: PatchRound, labels: Labels) -> Iterator[str]:
    """Yield a line for all guests with the same result and reason."""
    if names := [labels.of(row.name) for row in patching.guests if row.needs_reboot]:
        yield f"Waiting for a reboot: {first_names(names, _NAMES_MAX)}."
    for state in PatchState:
        by_reason: dict[str, list[str]] = {}
        for row in patching.guests:
            if row.state is state:
                counts = [counted(row.packages, "package")] if row.packages else []
                if row.kept_back:
                    counts.append(f"{row.kept_back} kept back")
                name = labels.of(row.name)
                text = f"{name} ({', '.join(counts)})" if counts else name
                by_reason.setdefault(labels.text(row.reason), []).append(text)
        for reason, texts in by_reason.items():
            yield f"{word_of(state).capitalize()}: {first_names(texts, _NAMES_MAX)}. {reason}".strip()
