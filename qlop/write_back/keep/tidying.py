"""Follow qlop's own branches: report those that wait, and delete those that are no longer needed."""

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import partial
from typing import assert_never

import structlog

from qlop.model.desired.manifest_edit import WriteError
from qlop.model.desired.own_branch import Kind, OwnBranch, Purpose
from qlop.model.history.by_hand import HandState
from qlop.model.ids import GuestName, Revision
from qlop.model.messages.finding import BRANCH_LEFT, BRANCH_WAITS, Finding, Severity
from qlop.model.plan.plan import Plan, PlanInput
from qlop.sources.write.git_writer import GitWriter
from qlop.write_back.keep.edited_guest import deleted_guest
from qlop.write_back.keep.live_guest import live_guest

EVERY = timedelta(minutes=1)
"""How often the server is asked while a branch waits. Otherwise only new manifests cause that."""

log = structlog.get_logger(__name__)


@dataclass(slots=True)
class Tidying:
    """The care for the branches of a daemon."""

    writer: GitWriter
    _revision: Revision | None = None
    """The manifests that were in force when the server last answered."""
    _asked_at: datetime | None = None
    _partly_undone: tuple[OwnBranch, ...] = ()
    """The branches that stay only for a kept job or move."""

    @property
    def branches(self) -> tuple[OwnBranch, ...]:
        """Return the branches that wait for a person."""
        return self.writer.branches.known

    async def run_if_due(self, inputs: PlanInput, plan: Plan) -> bool:
        """Compare the branches with the server. Return whether one of them has changed."""
        before = self.branches
        has_branches = before or self.writer.undeleted or self.writer.left_to_people
        if not has_branches and self._revision == inputs.desired.revision:
            return False
        if self._asked_at is not None and abs(inputs.now - self._asked_at) < EVERY:
            return False
        self._asked_at = inputs.now
        try:
            await self.writer.tidy(partial(is_needless, inputs, plan))
        except WriteError as error:  # The status has the outages of the server already.
            log.warning("own branches not checked", reason=str(error))
        else:
            self._revision = inputs.desired.revision
        mixed = (branch for branch in self.branches if branch.purpose.has_around)
        self._partly_undone = tuple(
            branch
            for branch in mixed
            if is_needless(inputs, plan, replace(branch.purpose, has_around=False))
        )
        return self.branches != before

    def findings(self) -> tuple[Finding, ...]:
        """Return the branches that no question shows."""
        findings = []
        for branch in self.branches:
            if branch.purpose.kind not in {Kind.KEEP, Kind.AROUND}:
                message = f"An edit of the manifests waits in the branch {branch.name}."
                hint = f"{branch.next_step} To drop the edit, delete the branch."
                findings.append(_warning(BRANCH_WAITS, branch.name, message, hint))
        for branch in self._partly_undone:
            message = f"The branch {branch.name} has a change that the guest no longer has."
            hint = f"Run `qlop keep {branch.purpose.subject}` again before you merge it."
            findings.append(_warning(BRANCH_WAITS, branch.name, message, hint))
        for name, why in self.writer.undeleted.items():
            message = f"The branch {name} is no longer needed, but qlop can't delete it."
            hint = f"Delete it on the git server, so that nobody merges it. {why}"
            findings.append(_warning(BRANCH_LEFT, name, message, hint))
        for name in self.writer.left_to_people:
            message = f"qlop no longer needs the branch {name}, but it has a commit of a person."
            hint = "Save that commit if it is needed and not merged. Then delete the branch."
            findings.append(_warning(BRANCH_LEFT, name, message, hint))
        return tuple(findings)


def is_needless(inputs: PlanInput, plan: Plan, purpose: Purpose) -> bool:
    """Return whether the manifests agree with PVE, whoever has changed which. Unknown means no."""
    name = GuestName(purpose.subject)
    match purpose.kind:
        case Kind.OTHER:
            return False
        case Kind.ADD:
            exists = purpose.subject in map(str, inputs.observed.guests)
            is_gone = inputs.observed.complete and not exists
            return is_gone or purpose.topic in inputs.desired.services
        case _ if name not in inputs.desired.guests:
            return True
        case Kind.REMOVE:
            return live_guest(inputs, plan, name) is not None
        case Kind.KEEP | Kind.AROUND:
            live = live_guest(inputs, plan, name)
            if live is None:
                return deleted_guest(inputs, plan, name) is not None
            if purpose.keeps_around and (live.around or not inputs.observed.complete):
                return False
            is_settled = all(change.state is not HandState.OPEN for change in live.changes)
            return is_settled or purpose.kind is Kind.AROUND
        case _ as never:
            assert_never(never)


def _warning(code: str, branch: str, message: str, hint: str) -> Finding:
    return Finding(
        severity=Severity.WARNING, code=code, subject=branch, message=message, hint=hint
    )
