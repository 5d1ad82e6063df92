"""List the keys and files that differ from the manifests in force.

The list comes from the written values, so a new key of the schema needs no code here.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from qlop.model.desired.state import Desired
from qlop.model.guest.wording import Wording
from qlop.model.ids import GuestName, ServiceName
from qlop.model.plan import change_text
from qlop.model.plan.key_change import FILE, SERVICE, KeyChange
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.verdict import Converged
from qlop.prediction import key_effects, key_values

_DEVICES = ("disks", "networks", "mountPoints")


def find(base: Desired, inputs: PlanInput, plan: Plan) -> tuple[KeyChange, ...]:
    """Return the changes from ``base`` to the manifests of ``plan``. Equal changes are one."""
    desired = inputs.desired
    if base.revision == desired.revision:
        return ()
    changes = [*_of_documents(_texts(base), _texts(desired)), *_of_files(base, desired)]
    of_services = {(change.key, change.new) for change in changes if change.kind == SERVICE}
    values = _values_in(plan, desired)
    names: dict[KeyChange, list[str]] = {}
    for change in changes:
        if (_inherited_key(change), change.new) in of_services:
            continue  # The line of the services says who gets the value.
        shared = replace(
            change,
            names=(),
            effect=key_effects.effect_of(change, inputs),
            is_in_plan=_is_in_plan(change, values, plan, (base, desired)),
        )
        names.setdefault(shared, []).extend(change.names)
    return tuple(replace(change, names=tuple(own)) for change, own in names.items())


def _texts(desired: Desired) -> dict[tuple[str, str], str]:
    services = {(SERVICE, str(name)): own.written for name, own in desired.services.items()}
    return {**desired.documents, **services}


def _of_documents(
    before: Mapping[tuple[str, str], str], after: Mapping[tuple[str, str], str]
) -> Iterator[KeyChange]:
    for kind, name in sorted(before.keys() | after.keys()):
        old = before.get((kind, name))
        new = after.get((kind, name))
        if old is None or new is None:
            yield _as_a_whole(kind, name, old, new)
        elif old != new:
            for key, was, now in key_values.differences(json.loads(old), json.loads(new)):
                yield KeyChange(kind=kind, names=(name,), key=key, old=was, new=now)


def _as_a_whole(kind: str, name: str, old: object, new: object) -> KeyChange:
    was, now = ("" if side is None else change_text.HIDDEN_NOTES for side in (old, new))
    return KeyChange(kind=kind, names=(name,), key="", old=was, new=now)


def _of_files(base: Desired, desired: Desired) -> Iterator[KeyChange]:
    for path in sorted(base.files.keys() | desired.files.keys()):
        old = base.files.get(path)
        new = desired.files.get(path)
        if old != new:
            yield _as_a_whole(FILE, path, old, new)


def _top(key: str) -> str:
    return re.split(r"[.\[]", key)[0]


def _inherited_key(change: KeyChange) -> str | None:
    """Return the key of a service that a change of a Profile or of ``defaults`` is for."""
    if change.kind == "Profile" and change.key:
        return change.key
    if change.key.startswith("defaults."):
        return change.key.removeprefix("defaults.")
    return None


def _values_in(plan: Plan, desired: Desired) -> dict[str, list[Wording]]:
    """Return the values that the actions and requests of a plan show, by service."""
    values: dict[str, list[Wording]] = {}
    for step in (*plan.actions, *plan.awaiting_approval):
        if change_text.values_text(step):
            name = step.action.subject.rpartition("/")[2]
            guest = desired.guests.get(GuestName(name))
            shown = (wording for _, wording in change_text.of_step(step))
            values.setdefault(guest.service if guest else name, []).extend(shown)
    return values


def _is_in_plan(
    change: KeyChange,
    values: Mapping[str, list[Wording]],
    plan: Plan,
    revisions: tuple[Desired, ...],
) -> bool:
    if change.kind != SERVICE:
        return False
    name = ServiceName(change.names[0])
    if change.key:
        return any(_shows(wording, change) for wording in values.get(name, ()))
    service = next(desired.services[name] for desired in revisions if name in desired.services)
    verdicts = (plan.verdicts[guest].verdict for guest in service.guests if guest in plan.verdicts)
    return any(not isinstance(verdict, Converged) for verdict in verdicts)


def _shows(wording: Wording, change: KeyChange) -> bool:
    """Return whether an action shows a new value. It calls ``networks[0].vlan`` ``net0 vlan``."""
    if wording.new != change.new:
        return False
    if _top(change.key) in _DEVICES:
        return wording.key.endswith(f" {change.key.rpartition('.')[2]}")
    return wording.key.replace(" ", ".") == change.key
