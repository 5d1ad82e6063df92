"""List all that root must still run, so that the settings of PVE follow every new VMID.

PVE ties backup jobs, permissions, pools, HA and replication to a VMID. qlop carries over what a
manifest declares, and its token may not change the rest. Each command works on any node.
"""

from collections.abc import Iterable

from qlop.model.messages.remedy import Command
from qlop.model.plan.questions import Questions
from qlop.model.subject import SubjectKind
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.new_vmid import (
    access_chores,
    ha_chores,
    job_chores,
    replication_chores,
    successions,
)
from qlop.rules.new_vmid.successions import Chore

JOBS = Questions(objects=frozenset({SubjectKind.BACKUP_JOB}))
"""The jobs are always read, but more often if a plan asks for them."""

QUESTIONS = (
    JOBS.joined(Questions(permissions=True))
    .joined(ha_chores.QUESTIONS)
    .joined(replication_chores.QUESTIONS)
)
"""What a command must read before it asks for the chores. What is unread gives no chore."""


def commands(builder: PlanBuilder) -> list[Command]:
    """Return the commands of all chores, in the order in which they must run."""
    return commands_of(find(builder))


def commands_of(chores: Iterable[Chore]) -> list[Command]:
    """Return the commands of these chores."""
    listed: list[Command] = []
    for chore in chores:
        listed += chore.commands
    return listed


def find(builder: PlanBuilder) -> list[Chore]:
    """Ask for the facts, and return the open chores. Backups come first, in case one fails."""
    moved = successions.find(builder)
    if not moved:
        return []
    chores = [*job_chores.find(builder, moved)]
    if chores or any(succession.olds for succession in moved):
        builder.ask(JOBS)
    for succession in moved:
        chores += access_chores.find(builder, succession)
        chores += replication_chores.find(builder, succession)
    chores += ha_chores.find(builder, moved)
    return chores
