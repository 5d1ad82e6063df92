"""Show the results of a simulated month, with one column for each variant."""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum

from qlop.model.features.restore_tests import TestResult
from tests.faults.accidents.hospital import Site
from tests.faults.accidents.month_causes import FOR_A_PERSON, Cause
from tests.faults.accidents.month_messages import Messages
from tests.faults.accidents.month_record import LateBackup, Loss, Repair

HA_SERVICE = "apm-registration"
"""If its disks are shared or replicated, an administrator has put it into PVE HA."""

_NONE = "none"


class Variant(Enum):
    """Who looks after the hospital, besides PVE and the colleague."""

    QLOP = "with qlop"
    PERSON = "with qlop and `restore --node`"
    WITHOUT = "without qlop"


@dataclass(frozen=True, slots=True, kw_only=True)
class Month:
    """The result of one run.

    ``availability`` is the share of time in which each service answered, in percent. ``down_h`` are
    the hours in which a service did not answer, for all services together. ``cause_h`` are the same
    hours by cause. ``wrong`` lists restore tests with a wrong result.
    """

    variant: Variant
    site: Site
    availability: Mapping[str, float]
    node_outage_s: Mapping[str, float]
    down_h: float
    cause_h: Mapping[Cause, float]
    losses: tuple[Loss, ...]
    repairs: tuple[Repair, ...]
    late: tuple[LateBackup, ...]
    heals: Counter[str]
    tests: Counter[TestResult]
    wrong: tuple[str, ...]
    harm: tuple[str, ...]
    transcript: str
    messages: Messages

    @property
    def lost_h(self) -> float:
        """Return the hours of work that the guests have lost, all together."""
        return sum(one.minutes for one in self.losses) / 60


def report(*months: Month) -> str:
    """Return the results as tables in Markdown."""
    return "\n\n".join("\n".join(table(months)) for table in (_rows, _causes, _losses))


def _rows(months: Sequence[Month]) -> Iterator[str]:
    yield from _head("", *(one.variant.value for one in months))
    columns = [dict(_figures(one)) for one in months]
    for name in max(columns, key=len):
        yield _row(name, *(one.get(name, _NONE) for one in columns))


def _figures(month: Month) -> Iterator[tuple[str, object]]:
    for service, share in sorted(month.availability.items()):
        note = " (PVE HA)" if service == HA_SERVICE and month.site.can_fail_over else ""
        yield f"availability of {service}{note}", f"{share:.2f} %"
    for service in month.site.survivors:
        longest_s = month.node_outage_s.get(service)
        text = _NONE if longest_s is None else f"{longest_s / 60:.1f} minutes"
        yield f"longest outage of {service} after the death of its node", text
    yield "hours without a service", f"{month.down_h:.1f}"
    yield "hours of lost data", f"{month.lost_h:.1f}"
    yield "guests that the colleague had to restart", len(month.repairs)
    yield "backups that became too old", len(month.late)
    if month.variant is Variant.WITHOUT:
        yield "… without an alert", "not known"
        return
    yield "… without an alert", sum(not late.alerted for late in month.late)
    yield "steps of healing", month.heals.total()
    yield "wrong steps of healing, or other harm", len(month.harm)
    for result in TestResult:
        yield f"restore tests: {result.value}", month.tests[result]
    yield "restore tests with a wrong result", len(month.wrong)
    yield from month.messages.counts().items()


def _causes(months: Sequence[Month]) -> Iterator[str]:
    titles = (one.variant.value for one in months)
    yield from _head("hours without a service, by cause", *titles, "what needs a person, and why")
    for cause in sorted(Cause, key=lambda cause: -months[0].cause_h[cause]):
        needs = [FOR_A_PERSON[cause]] if cause in FOR_A_PERSON else []
        needs += dict.fromkeys(
            f"The colleague restarted {one.service} after {one.after_h:.1f} hours. {one.hold}".strip()
            for month in months
            for one in month.repairs
            if one.cause is cause and month.variant is not Variant.WITHOUT
        )
        hours = [one.cause_h[cause] for one in months]
        if any(hours):
            yield _row(cause.value, *(f"{one:.1f}" for one in hours), " ".join(needs) or "nothing")


def _losses(months: Sequence[Month]) -> Iterator[str]:
    yield from _head("variant", "day", "service", "hours of lost data", "cause")
    for month in months:
        for one in month.losses:
            cause = one.cause.value if one.cause else "not known"
            yield _row(month.variant.value, one.day, one.service, f"{one.minutes / 60:.2f}", cause)


def _head(*titles: str) -> tuple[str, str]:
    return _row(*titles), "|---" * len(titles) + "|"


def _row(*cells: object) -> str:
    return f"| {' | '.join(map(str, cells))} |"
