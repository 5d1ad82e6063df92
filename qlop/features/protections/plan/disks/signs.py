"""List the signs that a disk is dying."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from qlop.features.protections.plan.disks.errors import error_counts
from qlop.features.protections.plan.disks.wear import WORN_PERCENT, life_left_percent
from qlop.model.features.protections.hardware import PhysicalDisk
from qlop.model.features.protections.smart import SmartValues, predicts_failure

FAILING: Final = "failing"
UNREADABLE: Final = "unreadable"
WORN_OUT: Final = "worn-out"
WORN: Final = "worn"
KINDS: Final = (WORN, WORN_OUT, UNREADABLE, FAILING)
"""The signs that can be the cause of a fault, the mildest first. The others are reasons."""

_SPARE_BIT: Final = 0x01
_TEMPERATURE_BIT: Final = 0x02
_WARNINGS: Final = {
    _SPARE_BIT: "its spare blocks are nearly used up",
    _TEMPERATURE_BIT: "its temperature is outside the limits",
    0x04: "its reliability is degraded, by wear or by errors",
    0x08: "it has become read-only",
    0x10: "its protection against power loss has failed",
    0x20: "its persistent memory is unreliable",
}
TEMPERATURE: Final = f"warning-{_TEMPERATURE_BIT}"


@dataclass(frozen=True, slots=True)
class Sign:
    """One bad finding. ``name`` is stored, so it must never change."""

    name: str
    text: str = ""
    amount: int = 1
    headline: str = ""
    """What follows the disk in a title. Each of the ``KINDS`` has one."""


def signs_of(disk: PhysicalDisk, smart: SmartValues | None) -> list[Sign]:
    """Return the signs, the worst first. Without ``smart``, only the list of disks is known."""
    signs = [*_failure(disk, smart)]
    if smart is not None and (counts := error_counts(disk, smart)):
        text = " ".join(f"{kind.value}: {count:,}." for kind, count in counts.items())
        signs.append(Sign(UNREADABLE, text, max(counts.values()), "has unreadable sectors"))
    life = life_left_percent(disk, smart)
    if life is not None and life <= WORN_PERCENT:
        headline = f"has a wearout of {100 - life}%"
        if life <= 1:  # Many SATA disks stop counting at 1.
            signs.append(Sign(WORN_OUT, headline=headline))
        signs.append(Sign(WORN, f"Wearout: {100 - life}%.", headline=headline))
    return signs


def _failure(disk: PhysicalDisk, smart: SmartValues | None) -> Iterator[Sign]:
    smart = smart or SmartValues(verdict="")
    bad = [verdict for verdict in (smart.verdict, disk.verdict) if predicts_failure(verdict)]
    warnings = [*_warnings(smart)]
    if not bad and not warnings:
        return
    yield Sign(FAILING, f'SMART says "{bad[0]}".' if bad else "", headline="is failing")
    yield from warnings
    for attribute in smart.attributes:
        if attribute.is_failing:
            text = f"{attribute.name} has reached its threshold."
            yield Sign(f"attribute-{attribute.number}", text)


def _warnings(smart: SmartValues) -> Iterator[Sign]:
    """Yield the critical warnings of NVMe. Some disks don't set the one about their spare."""
    bits = smart.critical_warning
    if smart.spare_percent < smart.spare_threshold_percent:
        bits |= _SPARE_BIT
    for bit in (1 << place for place in range(8)):
        if not bits & bit:
            continue
        reason = _WARNINGS.get(bit, f"{bit:#04x}")
        if bit == _SPARE_BIT:
            reason += f" ({smart.spare_percent}% left)"
        yield Sign(f"warning-{bit}", f"Critical warning: {reason}.")
