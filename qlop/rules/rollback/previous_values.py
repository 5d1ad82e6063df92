"""Record in the actions of a trial which values a rollback restores."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.model.action.action import ConfigureGuest, RebootGuest
from qlop.model.desired.change_policy import ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.device import is_cloud_init
from qlop.model.guest.impact import Impact
from qlop.model.history.trial import Trial, TrialRole
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import ProposedAction
from qlop.rules.config import config_actions, config_diff


def added_to(
    steps: Sequence[ProposedAction],
    want: DesiredGuest,
    have: GuestConfig,
    trial: Trial | None,
    revision: str,
) -> list[ProposedAction]:
    """Return the actions; each write and each reboot has the previous values.

    The values from before a watched change take precedence. A reboot adds those that no write has
    recorded: after a change by hand, or with a new journal.
    """
    recorded = _still_valid(want, have, trial, revision) if trial is not None else {}
    is_watched = trial is not None and trial.applied_at is not None
    waiting = have.pending & recorded.keys()
    if waiting:  # PVE does not list these as pending, but they wait for the same reboot.
        waiting |= {key for key in recorded if is_cloud_init(key)}
    before = {key: value for key, value in recorded.items() if is_watched or key in waiting}
    found: list[ProposedAction] = []
    for step in steps:
        if isinstance(step.action, ConfigureGuest):
            if step.prepares and trial is not None and trial.fingerprint == revision:
                before = {**recorded, **before}  # The hot part of this change was written earlier.
            recorded = before = dict(config_actions.values_before(step.action, have, before))
            found.append(replace(step, before=before, role=TrialRole.WRITE))
        elif isinstance(step.action, RebootGuest):
            keys = [
                key for key in config_diff.managed_pending(want, have) if _may_write(want, key)
            ]
            running = config_actions.values_in_effect(want.kind, keys, have)
            found.append(replace(step, before={**running, **recorded}))
        else:
            found.append(step)
    return found


def _still_valid(
    want: DesiredGuest, have: GuestConfig, trial: Trial, revision: str
) -> Mapping[str, str]:
    """Return the recorded values. A reboot by hand can have applied their change long ago."""
    if trial.applied_at is not None or have.running is None:
        return trial.before
    waits = trial.fingerprint == revision or not have.pending.isdisjoint(trial.before)
    return (
        trial.before if waits and config_actions.runs_with(want.kind, trial.before, have) else {}
    )


def _may_write(want: DesiredGuest, key: str) -> bool:
    """Return whether the manifest lets qlop write an option with all its properties."""
    policy = want.change_policy
    names = (key, *(name for name in policy.fields if name.startswith(f"{key}.")))
    modes = {policy.of(name, Impact.REBOOT) for name in names}
    return modes.isdisjoint({ChangeMode.WARN, ChangeMode.IGNORE})
