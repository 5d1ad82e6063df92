"""Warn of manifests that are valid, but may not mean what their author expects.

Only a plan shows these warnings. They change no exit code, and send no message.
"""

from collections.abc import Iterator, Mapping, Sequence

from qlop.model.action.action import Creation
from qlop.model.addresses import guest_addresses, planned_cards
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import Desired, DesiredGuest
from qlop.model.ids import GuestName, ServiceName
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import names_text
from qlop.model.observed.last_known import AddressClaim
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.plan.warning_codes import INHERITED_ADDRESS, NOT_INHERITED, PRUNES_SERVICE
from qlop.model.reading import Known
from qlop.model.status.needs import Need, need_of
from qlop.model.verdict import held_in
from qlop.rules.config import allowed_changes, config_diff
from qlop.rules.gates.guest_copies import writes_in
from qlop.rules.placement import find_template

_FATES = {Prune.STOP: "shuts down", Prune.DESTROY: "shuts down and later destroys"}


def findings(inputs: PlanInput, plan: Plan, later: Sequence[Planned]) -> Iterator[Finding]:
    """Yield the warnings for a plan and the actions that follow it."""
    yield from of_pruning(inputs.desired)
    steps: dict[str, list[Planned]] = {}
    for step in (*plan.actions, *later, *plan.awaiting_approval):
        steps.setdefault(step.action.subject, []).append(step)
    yield from _of_inherited_addresses(inputs, plan, steps)
    for name, service in sorted(inputs.desired.services.items()):
        if not service.not_inherited:
            continue
        changed: set[str] = set()
        for guest in service.guests:
            want = inputs.desired.guests[guest]
            changed |= _changed_slots(inputs, plan, want, steps.get(guest, ()))
        for slot in sorted(changed & service.not_inherited.keys()):
            yield _of_card(name, slot, service.not_inherited[slot])


def of_pruning(desired: Desired) -> Iterator[Finding]:
    """Yield each line that makes the loss of a service's manifest more harmful."""
    policy = desired.cluster.policy.prune
    for name, mode in sorted(policy.services.items()):
        is_harder = mode in _FATES and policy.mode not in {mode, Prune.DESTROY}
        if is_harder and name in desired.services:
            yield Finding.warning(
                PRUNES_SERVICE,
                f"If the manifest of {name} is deleted, qlop {_FATES[mode]} all its guests,"
                f" because policy.prune.services has {name}: {mode.value}",
                hint="Remove this line when the guests that it was written for are gone. If it is"
                " for a lower number of replicas, move it from services to surplusReplicas.",
            )


def _of_inherited_addresses(
    inputs: PlanInput, plan: Plan, steps: Mapping[str, Sequence[Planned]]
) -> Iterator[Finding]:
    """Yield each fixed address that a clone gets from its template, and would not have alone."""
    clones: dict[AddressClaim, list[GuestName]] = {}
    for name, want in sorted(inputs.desired.guests.items()):
        for claim in _inherited_addresses(inputs, want, steps.get(name, ())):
            clones.setdefault(claim, []).append(name)
    for claim, names in sorted(clones.items()):
        replaced = {plan.verdicts[name].vmid for name in names}
        users: list[str] = []
        for vmid, guest in sorted(inputs.observed.guests.items()):
            is_other = not guest.template and vmid not in replaced
            if is_other and claim in guest_addresses.observed_addresses(guest):
                users.append(f"{guest.name} ({vmid})")
        users += names
        if len(users) > 1:
            yield Finding.warning(
                INHERITED_ADDRESS,
                f"{names_text(users[:-1])} and {users[-1]} would have the same address {claim[0]}, because"
                " a clone inherits it from its template",
                hint="qlop starts only one of them. Write an address for each guest in networks,"
                " or address: dhcp.",
            )


def _inherited_addresses(
    inputs: PlanInput, want: DesiredGuest, steps: Sequence[Planned]
) -> frozenset[AddressClaim]:
    chain = tuple(step for step in steps if isinstance(step, PlannedAction))
    planned = find_template.in_steps(chain, inputs.observed)
    if planned is None:
        return frozenset()
    clone, have = planned
    written = writes_in(chain, clone.vmid)
    if want.networks_declared:
        written |= dict.fromkeys(have.nics.keys() - {nic.slot for nic in want.nics}, "")
    cards = planned_cards.after_writes(want, have, written, has_new_macs=True)
    return planned_cards.claims(cards).difference(guest_addresses.desired_addresses(want))


def _of_card(service: ServiceName, slot: str, dropped: str) -> Finding:
    return Finding.warning(
        NOT_INHERITED,
        f"{slot} of {service} does not inherit {dropped}, because an entry with a bridge replaces"
        " the inherited entry",
        hint=f"To inherit, write slot: {slot} without bridge. If you want no such value, write"
        " none, as in vlan: none.",
    )


def _changed_slots(
    inputs: PlanInput, plan: Plan, want: DesiredGuest, steps: Sequence[Planned]
) -> set[str]:
    """Return the slots that qlop creates or changes, now or after a wait."""
    if any(isinstance(step.action, Creation) for step in steps):
        return {nic.slot for nic in want.nics}
    changes = [change for step in steps for change in step.changes]
    verdict = plan.verdicts.get(want.name)
    held = held_in(verdict.verdict) if verdict is not None else None
    guest = inputs.observed.guests.get(verdict.vmid) if verdict and verdict.vmid else None
    if held and need_of(held) is Need.WAITS and guest and isinstance(guest.config, Known):
        have = guest.config.value
        if have.mark is not None:
            meant = allowed_changes.without_ignored(want, have)
            changes += config_diff.config_diff(meant, guest, have).changes
    return {change.field.partition(".")[0].replace("ipconfig", "net") for change in changes}
