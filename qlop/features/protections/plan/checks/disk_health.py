"""Find disks for which SMART predicts a failure, and SSDs that are worn out."""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import timedelta
from typing import Final

from qlop.features.protections.plan.look import Look, Read, hidden
from qlop.model.features.protections.hardware import PhysicalDisk
from qlop.model.features.protections.report import Fault, Protection, Sight
from qlop.model.ids import NodeName
from qlop.model.messages.text import names_text
from qlop.model.reading import Known
from qlop.pve.calls.protections import hardware
from qlop.pve.parsers.parse_protections.hardware import parse_disks

EVERY: Final = timedelta(days=1)
"""Also after a failure, because each try wakes the disks, and may block a worker of PVE."""
_WORN_PERCENT: Final = 10


def check(look: Look) -> Iterator[Sight]:
    """Yield a sight for each node."""
    for node in look.source.observed.nodes:
        read = Read(call=hardware.disks(node), parse=parse_disks, every=EVERY, after_failure=EVERY)
        answer = look.of_node(node, read)
        if isinstance(answer, Known):
            yield _sight(node, answer.value)
        else:
            yield hidden(Protection.DISKS, node, answer)


def _sight(node: NodeName, disks: Sequence[PhysicalDisk]) -> Sight:
    faults: list[Fault] = []
    working: set[str] = set()
    undecided: set[str] = set()
    for disk in disks:
        life = None if _counts_wear_upwards(disk) else disk.life_left_percent
        if disk.is_failing:
            faults.append(_failing(disk, node))
        elif life is not None and life <= _WORN_PERCENT:
            faults.append(_worn(disk, node, life))
        elif disk.verdict:
            working.add(_subject(disk, node))
        else:
            undecided.add(_subject(disk, node))
    return Sight(
        protection=Protection.DISKS,
        node=node,
        faults=tuple(faults),
        working=frozenset(working),
        undecided=frozenset(undecided),
        unread=_unseen(node, disks),
    )


def _counts_wear_upwards(disk: PhysicalDisk) -> bool:
    """Return whether PVE may take the used life for the rest. A new disk then looks worn out."""
    model = disk.model.upper().replace(" ", "_")
    return disk.path.startswith("/dev/sd") and model.startswith(("WDC_", "WD_", "SANDISK"))


def _unseen(node: NodeName, disks: Sequence[PhysicalDisk]) -> str:
    paths = [disk.path for disk in disks if disk.should_have_smart and not disk.verdict]
    if not paths:
        return ""
    return (
        f"PVE gets no SMART verdict for {names_text(paths)} on {node}."
        " Behind a RAID controller, only the tool of that controller shows the disks."
    )


def _name(disk: PhysicalDisk) -> str:
    return disk.serial or disk.path.removeprefix("/dev/")


def _subject(disk: PhysicalDisk, node: NodeName) -> str:
    return f"{_name(disk)}@{node}"


def _label(disk: PhysicalDisk) -> str:
    return f"Model: {disk.model or 'unknown'}, serial number: {disk.serial or 'unknown'}."


def _failing(disk: PhysicalDisk, node: NodeName) -> Fault:
    return Fault(
        subject=_subject(disk, node),
        cause="failing",
        title=f"Disk {disk.path} on {node} is failing.",
        message=f'SMART says "{disk.verdict}". {_label(disk)}',
        remedy=f"Back up its guests, and replace the disk. In PVE, {node} > Disks shows its"
        " SMART values. qlop reads them once a day.",
        node=node,
        other_names=(_name(disk), disk.path),
        level=2,
    )


def _worn(disk: PhysicalDisk, node: NodeName, life_percent: int) -> Fault:
    is_used_up = life_percent <= 1  # Many SATA disks stop counting at 1.
    return replace(
        _failing(disk, node),
        cause="worn-out" if is_used_up else "worn",
        title=f"Disk {disk.path} on {node} has a wearout of {100 - life_percent}%.",
        message=f"From 100%, an SSD may refuse writes or lose data. {_label(disk)}",
        level=int(is_used_up),
    )
