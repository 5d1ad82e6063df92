"""Describe the changes of a planned action in the words of the manifests.

Tables show no notes and no command lines. Sentences that reach the journal or a
notification leave out all values that may be secret.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace

from qlop.model.action import action as act
from qlop.model.archives.retention import parse_retention
from qlop.model.cluster.cluster_object import HA_MODE
from qlop.model.guest import wording
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.option_rule import Shown
from qlop.model.guest.option_table import options_where
from qlop.model.guest.wording import NONE, Wording
from qlop.model.observed.ha_objects import RUN_ON
from qlop.model.plan.plan import NOTES, Change, PlannedObject, ProposedAction
from qlop.model.plan.reason import Reason
from qlop.model.subject import SubjectKind

WITH_REBOOT = "will take effect with a reboot"
"""The end of the reason of an ordinary reboot."""

Step = ProposedAction | PlannedObject

HIDDEN_NOTES = "(not shown)"
PRIVATE = options_where(lambda rule: rule.shown is Shown.NEVER) - {"env", "cipassword"}
"""These command lines may have a password that is not in git. The other two hide their own."""
_OWN_FIELDS = frozenset({"owner mark", "smbios1"})
"""qlop recognizes its guests by these fields. They tell people nothing."""
_OBJECT_KEYS: Mapping[SubjectKind, Mapping[str, str]] = {
    SubjectKind.BACKUP_JOB: {
        "prune-backups": "backup.keep",
        **{key: f"backup.{key}" for key in ("schedule", "storage", "mode")},
    },
    SubjectKind.HA_RESOURCE: {"max_restart": "ha.maxRestart", "max_relocate": "ha.maxRelocate"},
    SubjectKind.REPLICATION: {"schedule": "replication.every", "rate": "replication.rate"},
    SubjectKind.ACCESS: {"mode": "access.mode"},
}
_GUESTS = "guests"
"""The guests that get firewall rules. A plan has no old value for them."""
_INTERVAL = re.compile(r"\*/(\d+)(:00)?")


def shown(changes: Iterable[Change]) -> list[Change]:
    """Return changes without private texts from PVE. Plans end up in pull requests and logs."""
    return _hidden(changes, PRIVATE | {NOTES})


def _hidden(changes: Iterable[Change], fields: Collection[str]) -> list[Change]:
    """Hide both texts. The new one too may be from PVE, because a revert brings it back."""
    return [
        replace(change, old=change.old and HIDDEN_NOTES, new=change.new and HIDDEN_NOTES)
        if change.field in fields
        else change
        for change in changes
    ]


def of_guest(kind: GuestKind, changes: Iterable[Change]) -> Iterator[tuple[Change, Wording]]:
    """Yield each key that differs in a guest, with the change that it belongs to."""
    for change in _hidden(changes, {NOTES}):
        if " " in change.field or change.field == "source":  # No option of PVE.
            yield change, Wording(change.field, change.old, change.new)
        else:
            for key in wording.translate(kind, change.field, change.old, change.new):
                yield change, _without_values(key) if change.field in PRIVATE else key


def _without_values(key: Wording) -> Wording:
    old, new = (value if value in {"", NONE} else HIDDEN_NOTES for value in (key.old, key.new))
    return replace(key, old=old, new=new)


def of_step(step: Step) -> list[tuple[Change, Wording]]:
    """Return each key that an action changes, with the change that it belongs to."""
    action = step.action
    if isinstance(step, PlannedObject):
        return [(one, _of_object(step.action, one)) for one in step.changes]
    if isinstance(action, act.WriteFile):
        return [(one, Wording(one.field, one.old, one.new)) for one in step.changes]
    changes = {one.field: one for one in (*step.changes, *step.shown)}
    return [*of_guest(step.action.kind, changes.values())]


def object_key(kind: SubjectKind, option: str) -> str:
    """Return the key of a manifest for an option of a backup job or another object."""
    if kind is SubjectKind.ACCESS and option.startswith("from "):
        return f"allowFrom {option.removeprefix('from ')}"
    return _OBJECT_KEYS.get(kind, {}).get(option, option)


def _of_object(action: act.ObjectAction, change: Change) -> Wording:
    key = object_key(action.about.kind, change.field)
    old, new = (_object_value(key, raw) for raw in (change.old, change.new))
    is_option = change.field in action.options or action.about.kind is SubjectKind.ACCESS
    if isinstance(action, act.EditObject) and is_option and key != _GUESTS:
        return Wording(key, old or NONE, new or NONE)
    return Wording(key, old, new)


def _object_value(key: str, raw: str) -> str:
    if raw and key in {"backup.keep", "keep"}:
        return parse_retention(raw).text()
    if key == "enabled":
        return {"0": "false", "1": "true"}.get(raw, raw)
    if key == "replication.every" and (found := _INTERVAL.fullmatch(raw)):
        return f"{found[1]}{'h' if found[2] else 'm'}"
    return "24h" if (key, raw) == ("replication.every", "00:00") else raw


def changes_text(kind: GuestKind, changes: Iterable[Change]) -> str:
    """Return ``memory 2GiB -> 4GiB; net0 vlan 20 -> 30``."""
    return _sentence(of_guest(kind, changes), hides=False)


def public_text(kind: GuestKind, changes: Iterable[Change]) -> str:
    """Return ``changes_text`` without the values that may be secret."""
    return _sentence(of_guest(kind, changes), hides=True)


def mismatches(kind: GuestKind, changes: Iterable[Change]) -> list[str]:
    """Return ``memory is 2GiB, should be 4GiB`` for each change that qlop does not make."""
    return [
        f"{key.key} differs from the manifest"
        if change.field == NOTES or key.old == key.new == HIDDEN_NOTES
        else key.mismatch
        for change, key in of_guest(kind, changes)
    ]


def values_text(step: Step, *, hides: bool = True) -> str:
    """Return the old and new values of an action. Empty if it has none, or its reason has them."""
    if isinstance(step, PlannedObject):
        if not isinstance(step.action, act.EditObject) or step.shortens:
            return ""
        if step.action.options.keys() & {RUN_ON, HA_MODE}:  # These are commands, not values.
            return ""
        is_marked = step.action.about.kind is not SubjectKind.POOL
        own = {_GUESTS, "comment"} if is_marked else set[str]()
    elif step.is_by_hand or not isinstance(
        step.action, act.ConfigureGuest | act.ResizeDisk | act.AssignPool | act.RebootGuest
    ):
        return ""
    else:
        own = {*_OWN_FIELDS}
    return _sentence((one for one in of_step(step) if one[0].field not in own), hides=hides)


def full_reason(step: Step, *, hides: bool = True) -> str:
    """Return the reason of an action with its values, for a text that has no table of them."""
    values = values_text(step, hides=hides)
    reason = Reason(step.reason)
    are_named = reason.reboot_keys and all(key in values for key in reason.reboot_keys)
    lead = f"the new settings {WITH_REBOOT}" if are_named else reason.lead
    return f"{lead} ({values}){reason.rest}" if values and lead else step.reason or values


def _sentence(rows: Iterable[tuple[Change, Wording]], *, hides: bool) -> str:
    texts = []
    for change, one in rows:
        is_text = change.field in {NOTES, "comment", *PRIVATE}
        if is_text or (hides and wording.is_secret(change.field, change.old, change.new)):
            texts.append(f"{one.key} changed")
        else:
            texts.append(one.text)
    return "; ".join(texts)
