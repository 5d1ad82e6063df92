"""Write a plan to a file, and later allow exactly this plan."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path
from typing import Any

from qlop.adapters.system import atomic_file
from qlop.cli.printing.terminal import CommandError
from qlop.features.firewall.plan.predicted_rules import has_agreed_rules
from qlop.model.action.action import CreateSnapshot, DeleteSnapshot, SetServers
from qlop.model.action.action_id import action_name
from qlop.model.action.verb import Verb
from qlop.model.ids import ActionId, GuestName, NodeName
from qlop.model.plan.plan import Plan, Planned, PlannedAction, PlannedObject
from qlop.model.text.json_value import iso_text
from qlop.model.value_class import value_class
from qlop.prediction.agreed_actions import (
    AgreedAction,
    agreed_action,
    agreed_options,
    is_file_of_new_guest,
    is_step_of_agreed_build,
    is_step_of_agreed_job,
    placement_in,
)
from qlop.reporting.descriptions.action import action_text
from qlop.reporting.render.plan import action_document, plan_document, plan_fingerprint

FORMAT = "qlop-plan/2"
BYTES_MAX = 256 * 1024**2
_WITH_REBOOT = "writes_with_reboot"

_Written = tuple[str, ...]
"""A guest, and the field, old value, new value and impact of a change."""


@value_class
class SavedPlan:
    """The content of a plan file."""

    fingerprint: str
    revision: str
    actions: dict[str, str]
    """Action id → description, for people."""
    agreed: tuple[AgreedAction, ...] = ()
    """The actions of the plan, and those that were predicted to follow it."""
    placements: Mapping[GuestName, NodeName] = field(default_factory=dict)
    """The nodes of new guests. A later plan could choose other nodes, because some of these guests
    exist by then."""
    early_writes: frozenset[_Written] | None = None
    """All changes of options, if the file is from a release that wrote them before their reboot."""

    def allows(self, planned: Planned) -> bool:
        """Return whether the file contains an action of a later plan.

        The action may do less than the one in the file. If qlop undoes a change from the file,
        that is allowed too. So are changes of servers, because they follow the health of guests.
        """
        if isinstance(planned.action, SetServers) or is_file_of_new_guest(self.agreed, planned):
            return True
        if is_step_of_agreed_build(self.agreed, planned):
            return True
        if isinstance(planned, PlannedAction) and planned.undoes:
            return any(action.subject == planned.action.subject for action in self.agreed)
        if isinstance(planned, PlannedObject) and (
            is_step_of_agreed_job(self.agreed, planned)
            or has_agreed_rules(agreed_options(self.agreed, planned), planned)
        ):
            return True
        return any(action.covers(planned) for action in self.agreed)


def write(file: Path, plan: Plan, later: Sequence[Planned] = (), *, now: datetime) -> None:
    """Write ``plan`` to ``file``, which only its owner can read. Never leave half a file.

    ``later`` are the actions that are predicted to follow the plan.

    Raises:
        OSError: if the file can't be written.
    """
    document = {
        "format": FORMAT,
        _WITH_REBOOT: True,
        "made_at": iso_text(now),
        **plan_document(plan),
        "later": [action_document(planned) for planned in later],
    }
    text = json.dumps(document, indent=2, ensure_ascii=False)
    atomic_file.write(file, f"{text}\n".encode())


def read(file: Path) -> SavedPlan:
    """Return the plan in ``file``.

    Raises:
        CommandError: if the file is not a plan of qlop.
        OSError: if the file can't be read.
    """
    with file.open("rb") as stream:
        return parse(file, stream.read(BYTES_MAX))


def parse(file: Path, text: bytes) -> SavedPlan:
    """Return the plan in the text of ``file``, or raise ``CommandError``."""
    try:
        document: Any = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise CommandError(f"{file} is not a plan: {error}") from None
    if not isinstance(document, dict) or document.get("format") != FORMAT:
        raise CommandError(f"{file} is not a plan written by `qlop plan --out` ({FORMAT})")
    try:
        actions = document["actions"]
        all_actions = [*actions, *document["later"]]
        return SavedPlan(
            fingerprint=str(document["fingerprint"]),
            revision=str(document["revision"]),
            actions={str(action["id"]): str(action["summary"]) for action in actions},
            agreed=tuple(map(agreed_action, all_actions)),
            placements=dict(filter(None, map(placement_in, all_actions))),
            early_writes=None if _WITH_REBOOT in document else _written(actions),
        )
    except (KeyError, TypeError) as error:
        raise CommandError(f"{file} is an incomplete plan: {error} is missing") from None
    except AttributeError, RecursionError:
        raise CommandError(f"{file} is not a plan: the details of an action are invalid") from None


def changes_since(saved: SavedPlan, plan: Plan) -> list[str]:
    """Return what differs between the plan in the file and a new one."""
    if plan_fingerprint(plan) == saved.fingerprint or _only_writes_later(saved, plan):
        return []
    found = []
    if plan.revision != saved.revision:
        found.append(f"the manifests: revision {saved.revision} then, {plan.revision} now")
    now = {planned.id: action_text(planned.action) for planned in plan.actions}
    found += [f"no longer needed: {text}" for id_, text in saved.actions.items() if id_ not in now]
    found += [f"needed now: {text}" for id_, text in now.items() if id_ not in saved.actions]
    return found or ["the order or the details of the same actions"]


def _only_writes_later(saved: SavedPlan, plan: Plan) -> bool:
    """Return whether a plan is that of an older file, except that writes wait for their reboot."""
    if saved.early_writes is None or plan.revision != saved.revision:
        return False
    written = _written(map(action_document, plan.actions))
    others = {*map(ActionId, saved.actions)} ^ {planned.id for planned in plan.actions}
    return (
        written <= saved.early_writes
        and all(change[-1] == "reboot" for change in saved.early_writes - written)
        and all(action_name(one).verb is Verb.CONFIGURE for one in others)
    )


def _written(actions: Iterable[Mapping[str, Any]]) -> frozenset[_Written]:
    return frozenset(
        (str(action["subject"]), *(str(change[key]) for key in ("field", "old", "new", "impact")))
        for action in actions
        for change in action.get("changes", ())
    )


@dataclass(slots=True, kw_only=True)
class PlanFilter:
    """Removes actions from new plans that are not in a plan file."""

    saved: SavedPlan
    differences: list[str] | None = None
    """What had changed when the first plan was made; None before that."""
    left_out: dict[ActionId, str] = field(default_factory=dict)
    snapshots: set[tuple[GuestName, str]] = field(default_factory=set)
    """Snapshots that were taken before a change. They may be deleted afterwards."""

    def allowed(self, plan: Plan) -> Plan:
        """Return ``plan`` with only the actions that are in the file.

        Actions that wait for another action are left out too. If the first plan differs from the
        file, or the manifests have changed, no action is left. Notes for the journal are removed:
        they start the removal of guests, which is not in the file.
        """
        if self.differences is None:
            self.differences = changes_since(self.saved, plan)
        if self.differences:
            return replace(plan, actions=(), journal_notes=())
        allowed: list[Planned] = []
        for planned in plan.actions:
            prepares = isinstance(planned, PlannedAction) and planned.prepares
            if isinstance(planned.action, CreateSnapshot) and prepares:
                self.snapshots.add((planned.action.subject, planned.action.snapshot))
            if self._is_allowed(plan, planned) and self.left_out.keys().isdisjoint(planned.after):
                allowed.append(planned)
            else:
                self.left_out[planned.id] = action_text(planned.action)
        return replace(plan, actions=tuple(allowed), journal_notes=())

    def _is_allowed(self, plan: Plan, planned: Planned) -> bool:
        action = planned.action
        is_own_snapshot = (
            isinstance(action, DeleteSnapshot)
            and (action.subject, action.snapshot) in self.snapshots
        )
        is_agreed = is_own_snapshot or self.saved.allows(planned)
        return is_agreed and plan.revision == self.saved.revision
