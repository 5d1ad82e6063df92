"""Find the commit that a request for an approval comes from."""

from qlop.model.action.action import MigrateGuest, RebootGuest, ShutdownGuest, UpdatePackages
from qlop.model.action.traits import Aim, traits_of
from qlop.model.desired.commit import Commit
from qlop.model.desired.state import Desired
from qlop.model.guest.guest import Power
from qlop.model.history.commits import last_commit_of
from qlop.model.ids import ServiceName
from qlop.model.plan.plan import Planned, PlannedAction
from qlop.model.status.status import Status
from qlop.reporting.descriptions.request import undoes_change_by_hand


def commit_behind(planned: Planned, status: Status, desired: Desired | None) -> Commit | None:
    """Return the unfinished commit of the service, unless the action has another cause."""
    if desired is None or undoes_change_by_hand(planned):
        return None
    if not isinstance(planned, PlannedAction):
        return last_commit_of(ServiceName(planned.action.about.name), status.open_commits)
    if _follows_manifest(planned, desired):
        return last_commit_of(planned.service, status.open_commits)
    return None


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
