"""Find the commits that a request for an approval comes from."""

from collections.abc import Collection

from qlop.model.action.action import MigrateGuest, RebootGuest, ShutdownGuest, UpdatePackages
from qlop.model.action.traits import Aim, traits_of
from qlop.model.desired.commit import Commit
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Power
from qlop.model.history.commits import CommitActive
from qlop.model.ids import ServiceName
from qlop.model.plan.plan import Planned, PlannedAction
from qlop.model.status.key_progress import changes_field
from qlop.model.status.status import Status
from qlop.reporting.descriptions.request import undoes_change_by_hand


def commits_behind(planned: Planned, status: Status, desired: Desired | None) -> list[Commit]:
    """Return the unfinished commits that may have caused a request, oldest first."""
    if desired is None or undoes_change_by_hand(planned):
        return []
    if not isinstance(planned, PlannedAction):
        name = ServiceName(planned.action.about.name)
        return [commit for active in status.open_commits for commit in active.commits_of(name)]
    return commits_for(planned, status.open_commits) if _follows_manifest(planned, desired) else []


def commits_for(step: PlannedAction, incomplete: Collection[CommitActive]) -> list[Commit]:
    """Return the commits with a key of an action. If none has one, return all of its service."""
    with_key = [
        active
        for active in incomplete
        for key in active.changes or ()
        if step.action.subject in key.guests and changes_field(step, key.kind, key.field)
    ]
    commits = (
        commit for active in with_key or incomplete for commit in active.commits_of(step.service)
    )
    return [*dict.fromkeys(commits)]


def _follows_manifest(planned: PlannedAction, desired: Desired) -> bool:
    """Return False for drains, rebalancing, healing, backups and updates of packages."""
    action = planned.action
    want = desired.guests.get(action.subject)
    if isinstance(action, MigrateGuest):
        allowed = want.placement.allowed if want is not None else None
        return allowed is not None and action.node not in allowed
    if isinstance(action, ShutdownGuest):
        return want is None or want.power is not Power.RUNNING
    if isinstance(action, RebootGuest):
        return any(not one.startswith("update=") for one in action.applies)
    return traits_of(action).aim is Aim.MANIFEST and not isinstance(action, UpdatePackages)
