"""Find the disks whose health PVE does not show, and say why."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from qlop.model.features.protections.hardware import PhysicalDisk
from qlop.model.features.protections.smart import SmartValues
from qlop.model.ids import NodeName
from qlop.model.messages.text import names_text
from qlop.model.reading import Known, Unknown

_VOLUME_MODEL: Final = re.compile(r"RAID|PERC|LOGICAL.VOLUME|VIRTUAL|^ARC-|^MR\d", re.IGNORECASE)
"""Some controllers make up the measurements of a SAS disk."""


@dataclass(frozen=True, slots=True)
class Asked:
    """A disk with the answer about its SMART values. None means that it has no answer yet."""

    disk: PhysicalDisk
    answer: Known[SmartValues] | Unknown | None

    @property
    def smart(self) -> SmartValues | None:
        """Return the values, if smartctl has read them."""
        if isinstance(self.answer, Known) and self.answer.value.verdict:
            return self.answer.value
        return None

    @property
    def is_volume(self) -> bool:
        """Return whether a controller answers in place of the disks."""
        if self.disk.verdict == "OK" and _VOLUME_MODEL.search(self.disk.model):
            return True
        return self.smart is not None and not self.smart.has_measurements

    @property
    def has_failed(self) -> bool:
        """Return whether the read of the values has failed."""
        return self.answer is not None and self.smart is None


def notes(node: NodeName, disks: Sequence[Asked]) -> Iterator[str]:
    """Yield the reasons why disks of a node are not checked."""
    if volumes := [one.disk.path for one in disks if one.is_volume]:
        yield (
            f"SMART has no measurements for {names_text(volumes)} on {node}, as for a RAID volume."
            " Its verdict says nothing about the disks behind the controller."
        )
    silent = [
        one.disk.path for one in disks if one.disk.should_have_smart and not one.disk.verdict
    ]
    if silent:
        yield (
            f"PVE gets no SMART verdict for {names_text(silent)} on {node}."
            " Many USB adapters don't pass SMART on."
            " Behind a RAID controller, only the tool of that controller shows the disks."
        )
    if failed := [one for one in disks if one.has_failed and not one.is_volume]:
        paths = names_text([one.disk.path for one in failed])
        answer = failed[0].answer
        reason = answer.reason if isinstance(answer, Unknown) else "smartctl has failed"
        yield f"PVE gets no SMART attributes of {paths} on {node}: {reason}"
