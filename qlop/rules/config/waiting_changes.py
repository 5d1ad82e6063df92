"""Find the changes that the users of a guest have to agree to, however they would take effect.

A start after a crash, a replacement and a swap give a guest its manifest without a reboot.
"""

from dataclasses import replace
from itertools import combinations

from qlop.model.action.action import ConfigureGuest
from qlop.model.action.action_id import action_name, approval_key
from qlop.model.desired.change_policy import ChangeMode, strictest
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest import variables
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import History
from qlop.model.observed.config_versions import as_running
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import NOTES, Change
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import on_guest
from qlop.rules.config import allowed_changes, config_diff, reboot_writes
from qlop.rules.ownership.marks import config_of
from qlop.rules.reverts import fields, removed_keys

_KEYS_MAX = 10
"""With more waiting options, any refusal for the guest covers them all."""


def modes(want: DesiredGuest, guest: ObservedGuest) -> dict[Change, ChangeMode]:
    """Return each change with the impact and the mode that it has while the guest runs."""
    if guest.kind is not want.kind:
        return {}
    diff, policy = _difference(want, guest), want.change_policy
    changes = [one for one in diff.changes if one.field != config_diff.OWNER_MARK]
    changes += (change for _, _, change in diff.grow)
    found = {one.field: policy.of(one.field, one.impact) for one in changes}
    rebooting = reboot_writes.needing_reboot(diff, want.kind, config_of(guest))
    for key in rebooting:
        pair = rebooting & {key, reboot_writes.partner_of(key)}
        found[key] = strictest(
            *(strictest(found[one], policy.of(one, Impact.REBOOT)) for one in pair)
        )
    return {one: found[one.field] for one in changes}


def _difference(want: DesiredGuest, guest: ObservedGuest) -> config_diff.ConfigDiff:
    have, running = config_of(guest), replace(guest, power=Power.RUNNING)
    return config_diff.config_diff(allowed_changes.without_ignored(want, have), running, have)


def asking(want: DesiredGuest, guest: ObservedGuest) -> list[Change]:
    """Return the changes that need an approval while the guest runs."""
    return [one for one, mode in modes(want, guest).items() if mode is ChangeMode.ASK]


def refused(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> set[str]:
    """Return the options whose wanted values a person has refused.

    A refusal has only the id of its request, and a later commit can add values to that request. So
    the id of each part of the waiting changes is compared.
    """
    ids = {
        order.action
        for order in builder.orders.approvals.values()
        if order.is_refusal and action_name(order.action).subject == want.name
    }
    keys = sorted(one.field for one in asking(want, guest)) if ids else []
    if not keys or len(keys) > _KEYS_MAX:
        return {*keys}
    diff, found = _difference(want, guest), set[str]()
    keys += diff.set.keys() & {NOTES}  # The owner mark of a container changes with its first MAC.
    for part in (one for size in range(len(keys)) for one in combinations(keys, size + 1)):
        write = ConfigureGuest(
            **on_guest(want.name, guest),
            digest="",
            set={key: value for key, value in diff.set.items() if key in part},
            delete=tuple(key for key in diff.delete if key in part),
        )
        if ids & {approval_key(write), approval_key(reboot_writes.reboot_for(want, guest, part))}:
            found.update(part)
    return found | {*map(reboot_writes.partner_of, found)}.intersection(keys)


def for_swap(
    want: DesiredGuest,
    old: ObservedGuest,
    present: DesiredGuest,
    restored: ObservedGuest,
    history: History,
) -> DesiredGuest:
    """Return ``present`` for a restored guest, with the old guest's value where a change waits.

    A wanted value that the backup has stays: the other one may be the reason for the swap.
    """
    before, have = config_of(old), config_of(restored)
    with_policy = replace(present, change_policy=want.change_policy)
    earlier = removed_keys.with_earlier(with_policy, restored, have, history, want)
    want = removed_keys.with_earlier(want, old, before, history)
    keys = {one.field for one, mode in modes(want, old).items() if mode is not ChangeMode.DO}
    devices = {*before.nics, *before.disks} & {*have.nics, *have.disks}
    values = {
        name: value
        if fields.has_value(restored, have, name, value)
        else fields.value_of(old, as_running(before), name)
        for name, value in fields.declared(want).items()
        if (key := fields.key_of(name)) in keys and key != variables.OPTION
        if key in want.options or key in devices
    }
    rest = replace(reboot_writes.without(earlier, have, keys), change_policy=present.change_policy)
    return fields.with_values(rest, have, values)
