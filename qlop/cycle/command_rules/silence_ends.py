"""Say until when guests are really silenced, because silences can overlap."""

from collections.abc import Iterable, Iterator, Sequence
from datetime import datetime

from qlop.model.messages.text import first_names
from qlop.model.orders.endless import written_end
from qlop.model.orders.orders import Silence
from qlop.model.orders.silence import command_to_end
from qlop.model.text.json_value import Document, texts_in
from qlop.model.times.local_time import utc_text
from qlop.reporting.descriptions.order import order_text


def notes(
    named: Sequence[Silence], stored: Sequence[Silence], covered: Iterable[Document], now: datetime
) -> Iterator[str]:
    """Yield a note for each other silence that outlasts the ``named`` ones for a guest or a node.

    A named silence that is not ``stored`` was revoked. ``covered`` is the answer of ``order_query.silenced``.
    """
    named_ids = {silence.id for silence in named}
    outlasting: dict[Silence, list[str]] = {}
    for row in covered:
        ids = set(texts_in(row["silences"]))
        if ids.isdisjoint(named_ids):
            continue
        own = [silence for silence in stored if silence.id in ids]
        start = min((silence.starts_at for silence in own if silence.id in named_ids), default=now)
        last = _last_without_gap(own, max(start, now))
        if last is not None and last.id not in named_ids:
            outlasting.setdefault(last, []).append(str(row["name"]))
    for silence, names in outlasting.items():
        yield (
            f"The outages of {first_names(names, 8)} stay silenced until"
            f" {utc_text(written_end(silence.until))}, by order {silence.id}"
            f" ({order_text(silence)}). To end it: `{command_to_end([silence.id]).text}`."
        )


def _last_without_gap(silences: Iterable[Silence], start: datetime) -> Silence | None:
    """Return the silence at whose end outages are sent again. None if none covers ``start``."""
    last = None
    end = start
    for silence in sorted(silences, key=lambda silence: silence.starts_at):
        if not silence.is_planned(end) and not silence.has_ended(end):
            last = silence
            end = written_end(silence.until)
    return last
