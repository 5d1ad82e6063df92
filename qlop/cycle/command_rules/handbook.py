"""Decide which guests and backups the handbook counts."""

from collections.abc import Mapping
from dataclasses import replace

from qlop.features.backups.plan import backup_list, holdings
from qlop.model.ids import GuestName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.status.cycle_result import CycleResult
from qlop.reporting.render.handbook.facts import Facts
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.data.judged_backup import by_hardware


def with_judged_backups(seen: CycleResult) -> PlanInput | None:
    """Return the input of a daemon with its backups. None while it still lists or opens them."""
    assert seen.inputs is not None, "the daemon has read the cluster"
    observed = seen.inputs.observed
    if (lists := observed.listed_backups) is None:
        return None
    for guest in observed.guests.values():
        for storage in lists.on_storage:
            backups = lists.of(guest.vmid, guest.kind, storage)
            if not isinstance(backups, Known):
                return None
            usable = [backup.volume for backup in backups.value if backup.is_usable]
            if usable and not guest.template and usable[-1] not in (observed.opened_backups or ()):
                return None
    return replace(seen.inputs, observed=replace(observed, archives=lists))


def managed(inputs: PlanInput) -> dict[GuestName, ObservedGuest]:
    """Return the guest in use for each manifest that has one."""
    owned = PlanBuilder(inputs).ownership.owned
    return {
        name: owned[want.replica]
        for name, want in inputs.desired.guests.items()
        if want.replica in owned
    }


def backup_counts(inputs: PlanInput, plan: Plan, facts: Facts) -> Mapping[GuestName, int]:
    """Count the sound backups of each guest, up to the newest one that the status accepts."""
    builder, counts = PlanBuilder(holdings.for_status(inputs)), {}
    for guest in facts.records:
        name, backup = GuestName(guest.name), guest.backup
        if backup is None or backup.newest_at is None or guest.in_pve is None:
            continue
        if name in facts.managed:
            judged = backup_list.judged(builder, plan, facts.desired.guests[name]) or []
        elif guest.declared is None:
            judged = by_hardware(builder.inputs, guest.in_pve)
        else:
            continue
        counts[name] = sum(
            one.is_sound and one.backup.taken_at <= backup.newest_at
            for one in holdings.possible(builder.inputs.observed, judged)
        )
    return counts
