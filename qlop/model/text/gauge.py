"""Define gauges as functions of the status, and write them in the text format of Prometheus.

prometheus-client is not used for them: it is too slow for the series of thousands of guests.
"""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from datetime import datetime
from enum import Enum

from qlop.model.bugs import Part, PartKind, contained
from qlop.model.status.status import Status
from qlop.model.text.line import printable

Series = Iterable[tuple[tuple[str, ...], float | None]]
"""Label values with a value each. None means that the value is unknown: there is no series."""

GUEST = ("guest", "service")
"""The labels of a guest. Its node is not one of them, so a migration does not reset an alert."""

_ESCAPES = str.maketrans({"\\": r"\\", '"': r"\""})


@dataclass(frozen=True, slots=True)
class StatusGauge:
    """A gauge. Names are without ``qlop_``. With ``after``, it is listed after that gauge."""

    name: str
    help: str
    labels: tuple[str, ...]
    series: Callable[[Status], Series]
    after: str = ""


def single(name: str, text: str, value: Callable[[Status], float], after: str = "") -> StatusGauge:
    """Return a gauge without labels."""
    return StatusGauge(name, text, (), lambda status: [((), value(status))], after)


def of_each[T](
    prefix: str,
    labels: tuple[str, ...],
    things: Callable[[Status], Iterable[tuple[tuple[str, ...], T]]],
) -> Callable[[str, str, Callable[[T], float | None]], StatusGauge]:
    """Return what defines a gauge with a value for each of ``things``, which have label values."""
    return lambda name, text, value: StatusGauge(
        f"{prefix}_{name}",
        text,
        labels,
        lambda now: ((key, value(one)) for key, one in things(now)),
    )


of_guests = of_each(
    "guest", GUEST, lambda status: (((one.name, one.service), one) for one in status.subjects)
)


def counting(
    name: str, text: str, members: Callable[[Status], Iterable[Enum]], **label: type[Enum]
) -> StatusGauge:
    """Return a gauge that counts ``members``. Its one label has all values of their enum."""
    (enum,) = label.values()

    def series(status: Status) -> Series:
        counts = Counter(members(status))
        return [((member.value,), counts[member]) for member in enum]

    return StatusGauge(name, text, tuple(label), series)


def timestamp(at: datetime | None) -> float:
    """Return a time in seconds since 1970, 0 for None."""
    return at.timestamp() if at is not None else 0


def render(gauges: Iterable[StatusGauge], status: Status) -> bytes:
    """Return the series of all ``gauges``. A gauge with a bug has none."""
    lines: list[str] = []
    label_texts: dict[tuple[str, ...], dict[tuple[str, ...], str]] = {}
    for gauge in gauges:
        texts = label_texts.setdefault(gauge.labels, {(): ""})
        with contained(Part(PartKind.GAUGE, f"the metric qlop_{gauge.name}")):
            lines += _lines(gauge, status, texts)
    return "".join(lines).encode(errors="replace")


def _lines(gauge: StatusGauge, status: Status, texts: dict[tuple[str, ...], str]) -> list[str]:
    """Return the lines of a gauge. ``texts`` keeps the text of its labels for other gauges."""
    name = f"qlop_{gauge.name}"
    lines = [f"# HELP {name} {gauge.help}\n# TYPE {name} gauge\n"]
    for values, number in gauge.series(status):
        if number is None:
            continue
        if values not in texts:
            texts[values] = _label_text(gauge.labels, values)
        lines.append(f"{name}{texts[values]} {float(number)}\n")
    return lines


def _label_text(names: tuple[str, ...], values: tuple[str, ...]) -> str:
    pairs = sorted(zip(names, values, strict=True))
    labels = [f'{name}="{printable(value).translate(_ESCAPES)}"' for name, value in pairs]
    return "{" + ",".join(labels) + "}"
