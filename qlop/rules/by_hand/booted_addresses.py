"""Remember the address with which a VM runs, after a person has edited it under Cloud-Init.

PVE shows the new address at once, but the VM gets it only at its next start. The manifest has the
old one until the change is kept. From then on, these facts in ``Watched.values`` have it, and the
VM appears with a pending address, as after a write of qlop (``adapters/pve/parsers/boot_record.py``).
If the journal is lost, the checks use the new address, and fail until the next start of the VM.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import chain

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.option import base_of
from qlop.model.history.by_hand import HandState, Watched
from qlop.model.observed.state import GuestConfig, Observed, ObservedGuest, ObservedTask
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.rules.by_hand.values import Fields
from qlop.rules.config import drives
from qlop.rules.reverts import fields

_PREFIX = "booted."
"""``booted.ipconfig0.ip`` is the value of this field with which the VM has started."""
EDITED_AT = "edited.addresses"
"""The time of the last edit, by the clock of the cluster."""


def to_remember(
    inputs: PlanInput, live: Fields, before: Watched | None, now: Watched
) -> dict[str, str]:
    """Return the facts to store. They end when the VM has its new address, or its old one again."""
    if not live.want.change_policy.asks_by_hand or not drives.cloud_init_slot(live.have):
        return {}
    booted, edited_at = _booted(before), _edited_at(before)
    if edited_at is not None and _has_started(inputs.observed, live.guest, edited_at):
        booted = {}
    for change in now.changes:
        is_new = change.state is HandState.OPEN and change.noticed_at == inputs.now
        is_address = base_of(fields.key_of(change.field)) == "ipconfig"
        if not (is_new and is_address and change.is_certain):
            continue
        at = change.at + inputs.cluster_ahead
        if not _has_started(inputs.observed, live.guest, at):
            booted.setdefault(change.field, change.before)
            edited_at = at
    booted = {name: old for name, old in booted.items() if live.value(name) != old}
    if edited_at is None or not booted or _answers_at_new_address(inputs, live, booted):
        return {}
    facts = {_PREFIX + name: old for name, old in booted.items()}
    return {**facts, EDITED_AT: edited_at.isoformat()}


def waiting_options(watched: Watched) -> set[str]:
    """Return the options with an edited address that the VM does not have yet."""
    return {fields.key_of(name) for name in _booted(watched)}


def with_pending(
    observed: Observed, want: DesiredGuest, guest: ObservedGuest, watched: Watched
) -> ObservedGuest:
    """Return a VM whose kept addresses are pending, if it has not started since their edit."""
    edited_at, booted = _edited_at(watched), _booted(watched)
    if edited_at is None or not isinstance(guest.config, Known):
        return guest
    if _has_started(observed, guest, edited_at):
        return guest
    have, declared = guest.config.value, fields.declared(want)
    # While the manifest has the old address, the edit is a question, and checks try both.
    kept = {fields.key_of(name) for name, old in booted.items() if declared.get(name, old) != old}
    for key in sorted(kept - have.pending):
        have = _with_running_value(have, key, booted)
    return replace(guest, config=Known(have))


def _with_running_value(have: GuestConfig, key: str, booted: Mapping[str, str]) -> GuestConfig:
    stored = fields.properties_of(have, key)
    earlier = {
        name.partition(".")[2]: old for name, old in booted.items() if fields.key_of(name) == key
    }
    properties = {part: value for part, value in {**stored, **earlier}.items() if value}
    if properties == stored:
        return have
    option = {key: properties} if properties else {}
    running = have.running or replace(have, options={}, disks={}, nics={}, unused={})
    return replace(
        have,
        pending=have.pending | {key},
        pending_new=have.pending_new if properties else have.pending_new | {key},
        running=replace(running, options={**running.options, **option}),
        running_options={**have.running_options, **option},
    )


def _booted(watched: Watched | None) -> dict[str, str]:
    values = (watched.values or {}) if watched is not None else {}
    names = (name for name in values if name.startswith(_PREFIX))
    return {name.removeprefix(_PREFIX): values[name] for name in names}


def _edited_at(watched: Watched | None) -> datetime | None:
    text = (watched.values or {}).get(EDITED_AT) if watched is not None else None
    return datetime.fromisoformat(text) if text else None


def _has_started(observed: Observed, guest: ObservedGuest, since: datetime) -> bool:
    """Return whether a VM is off, or has got a new cloud-init drive with a start since a time."""
    if guest.power is Power.STOPPED:
        return True
    listed = chain(observed.tasks, *observed.past_by_node.values())
    tasks = [task for task in listed if task.vmid == guest.vmid]
    for task in tasks:
        is_later = task.started_at >= since.replace(microsecond=0)
        if task.verb == "qmstart" and is_later and not _is_in_migration(task, tasks):
            return True
    return False


def _is_in_migration(start: ObservedTask, tasks: Sequence[ObservedTask]) -> bool:
    """Return whether a start has only prepared the target of a live migration."""
    moves = (task for task in tasks if task.verb == "qmigrate" and task.node != start.node)
    return any(
        move.started_at <= start.started_at <= (move.ended_at or start.started_at)
        for move in moves
    )


def _answers_at_new_address(inputs: PlanInput, live: Fields, booted: Mapping[str, str]) -> bool:
    """Return whether a check proves a boot that no task shows, such as one from inside the VM."""
    health = inputs.observed.health.get(live.guest.vmid)
    if health is None or not health.answers_at:
        return False
    return any(live.value(name).startswith(f"{health.answers_at}/") for name in booted)
