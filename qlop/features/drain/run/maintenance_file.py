"""Keep the progress of ``qlop maintain`` beside the journal, and report a run that has stopped."""

import fcntl
import os
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import timedelta
from enum import IntEnum
from pathlib import Path
from typing import Annotated

from pydantic import AwareDatetime, Field, TypeAdapter, ValidationError

from qlop.adapters.system import atomic_file
from qlop.model.features.drain import MAINTENANCE_INTERRUPTED, MaintenanceStep
from qlop.model.ids import NodeName, OrderId
from qlop.model.messages.command_error import CommandError
from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import PlanInput
from qlop.model.value_class import value_class

AGE_MAX = timedelta(days=1)
"""After so long, new updates may exist, and people may have worked on the nodes."""
CANCEL = "`qlop maintain --cancel`"


class Stage(IntEnum):
    """The work on a node. Each stage is saved before it begins, so it may not have begun."""

    CHECK = 0
    DRAIN = 1
    PATCH = 2
    REBOOT = 3
    RETURN = 4


@value_class
class Progress:
    """A run. The fields after ``steps`` are about the node of its first step."""

    command: str
    at: AwareDatetime
    cluster: frozenset[NodeName]
    done: tuple[NodeName, ...] = ()
    steps: Annotated[tuple[MaintenanceStep, ...], Field(min_length=1)]
    stage: Stage = Stage.CHECK
    order: OrderId = OrderId("")
    earlier_drains: frozenset[OrderId] = frozenset()
    working: frozenset[str] = frozenset()
    """The guests that worked before the drain."""
    storages: frozenset[str] = frozenset()
    """The storages that were active before the patch."""
    uptime: tuple[AwareDatetime, int] | None = None
    """The last reading before the reboot: its time, and the seconds since the boot."""

    def has_rebooted(self, now: Observed) -> bool:
        """Return whether the node has booted since the reading in ``uptime``."""
        at, seconds = self.uptime or (now.taken_at, 0)
        limit = max(seconds, (now.taken_at - at).total_seconds())
        return 0 < now.nodes[self.steps[0].node].uptime_s < limit

    def remedy(self, *, can_continue: bool = True) -> str:
        """Return the commands that continue or end the run."""
        end = CANCEL + (f", then `qlop revoke {self.steps[0].node}`" if self.stage else "")
        if can_continue:
            return f"To continue: `{self.command}`. To give up: {end}."
        return f"Run {end}. Then begin again with: {', '.join(one.node for one in self.steps)}."


@dataclass(frozen=True, slots=True)
class MaintenanceFile:
    """The progress of the last run. There is no file after the run has ended well."""

    path: Path

    def read(self) -> Progress | None:
        """Return the progress. Raise ``CommandError`` if the file can't be used."""
        try:
            return TypeAdapter(Progress).validate_json(self.path.read_bytes())
        except FileNotFoundError:
            return None
        except ValidationError, OSError:
            raise CommandError(f"{self.path} can't be read.", f"To give up: {CANCEL}.") from None

    def save(self, progress: Progress) -> None:
        """Write the progress. The daemon must be able to read a file of root."""
        if not progress.steps:
            self.path.unlink(missing_ok=True)
        else:
            atomic_file.write(self.path, TypeAdapter(Progress).dump_json(progress), 0o644)

    @contextmanager
    def locked(self, kind: int = fcntl.LOCK_EX) -> Iterator[bool]:
        """Yield whether no run holds the lock. It is on the folder, which root and qlop can open."""
        folder = os.open(self.path.parent, os.O_RDONLY)
        try:
            fcntl.flock(folder, kind | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
        else:
            yield True
        finally:
            os.close(folder)

    def resumed(self, nodes: Collection[str], inputs: PlanInput) -> Progress | None:
        """Return the interrupted run, with the steps for ``nodes``.

        Raises:
            CommandError: if the run no longer fits, or is about other nodes.
        """
        if (found := self.read()) is None:
            return None
        node, observed = found.steps[0].node, inputs.observed
        was = f"The maintenance of node {node} was interrupted"
        if abs(inputs.now - found.at) >= AGE_MAX or found.cluster != observed.nodes.keys():
            problem = f"{was} over a day ago, or with other nodes in the cluster."
            raise CommandError(problem, found.remedy(can_continue=False))
        steps = tuple(one for one in found.steps if one.node in nodes)
        if node not in nodes or {*nodes} - {*found.done, *(one.node for one in steps)}:
            raise CommandError(f"{was}. Finish it first.", found.remedy())
        stage = found.stage
        if stage < Stage.RETURN and all(one.id != found.order for one in inputs.orders.drains):
            is_patched = stage is Stage.REBOOT and found.has_rebooted(observed)
            stage = Stage.RETURN if is_patched else Stage.CHECK  # Guests may be on the node again.
        working = found.working.intersection(inputs.desired.guests)
        return replace(found, steps=steps, stage=stage, working=working)

    def findings(self, inputs: PlanInput) -> Iterator[Finding]:
        """Yield a warning for a run without a process. A standby has only its drain orders."""
        hints = {
            str(one.node): f"When the node works: `qlop revoke {one.node}`."
            for one in inputs.orders.drains
            if one.is_for_maintenance
        }
        if not os.path.lexists(self.path.parent if hints else self.path):
            return
        with self.locked(fcntl.LOCK_SH) as is_free:
            if not is_free:
                return
        try:
            if found := self.read():
                hint = found.remedy(can_continue=abs(inputs.now - found.at) < AGE_MAX)
                hints[found.steps[0].node] = hint
        except CommandError as error:
            hints[""] = f"{error} {error.remedy}"
        for node, hint in hints.items():
            whose = f" of node {node}" if node else ""
            title, detail = f"The maintenance{whose} was interrupted", "its command has ended."
            yield titled_warning(
                MAINTENANCE_INTERRUPTED, subject=node, title=title, detail=detail, hint=hint
            )
