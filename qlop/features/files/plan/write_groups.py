"""Choose the files of a guest that are written in one step, without a new plan between them."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.guests.builder.approvals import approval_of
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.model.action.action import WriteFile
from qlop.model.features.balancer import CONFIG_FILE
from qlop.model.ids import GuestName
from qlop.model.plan.plan import PlannedAction


def join_writes(builder: PlanBuilder, names: Iterable[GuestName]) -> None:
    """Join the writes in these guests that have passed all gates."""
    for name in builder.actions.keys() & names:
        builder.actions[name] = tuple(_joined(builder, builder.actions[name]))


def _joined(builder: PlanBuilder, chain: Sequence[PlannedAction]) -> Iterator[PlannedAction]:
    group: list[WriteFile] = []
    for planned in chain:
        write = planned.action
        # An approval is valid for one attempt, which only an own entry in the journal shows.
        if not isinstance(write, WriteFile) or approval_of(
            builder.orders, builder.source.history, write
        ):
            group = []
        else:
            group = [*group, write] if group and _may_follow(write, group) else [write]
        yield replace(planned, joins_previous=True) if len(group) > 1 else planned


def _may_follow(write: WriteFile, group: Sequence[WriteFile]) -> bool:
    """Return whether the plan for a file is still valid after the writes of ``group``.

    A package brings its own version of a file, unless only qlop uses that path. HAProxy gets its
    servers directly after its configuration, before keepalived sends clients to it.
    """
    may_have_changed = any(one.file.prepare for one in group) and "/qlop-" not in write.file.path
    return not may_have_changed and group[-1].file.path != CONFIG_FILE
