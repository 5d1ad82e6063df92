"""Find the changed keys of all guests. This needs no further plan, and reads nothing."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.model.action.action import Creation
from qlop.model.desired import pruning
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import Desired, DesiredGuest, DesiredService
from qlop.model.guest.guest import Power
from qlop.model.ids import GuestName
from qlop.model.observed import file_systems
from qlop.model.outcomes.changed_key import FILES, GUEST, VM_SSH_KEYS, ChangedKey
from qlop.model.outcomes.key_outcome import KeyOutcome, TakesEffect
from qlop.model.plan.plan import Plan, PlanInput, Planned, PlannedAction
from qlop.model.plan.probable_renames import probable
from qlop.model.reading import Known
from qlop.model.status.key_progress import Waiting, outcomes_of
from qlop.model.status.needs import Need, need_of
from qlop.model.verdict import Hold, held_in
from qlop.rules.builder.plan_facts import PlanFacts
from qlop.rules.outcomes import hidden_files, inside, keys, one_guest, without_base
from qlop.rules.outcomes.one_guest import GuestInPlan


def outcomes(
    inputs: PlanInput, plan: Plan, base: Desired | None, later: Sequence[Planned] = ()
) -> tuple[KeyOutcome, ...]:
    """Return the outcome of each key that differs from ``base``, before qlop carries out ``plan``."""
    return predicted(changed_keys(inputs, plan, base, later), plan)


def predicted(changes: Iterable[ChangedKey], plan: Plan) -> tuple[KeyOutcome, ...]:
    """Return the outcomes of changed keys, before qlop carries out ``plan``."""
    verdicts = {str(one.subject): one.verdict for one in plan.all_verdicts}
    waiting = replace(Waiting.of(verdicts, plan.awaiting_approval), is_prediction=True)
    return outcomes_of(changes, waiting)


def changed_keys(
    inputs: PlanInput,
    plan: Plan,
    base: Desired | None,
    later: Sequence[Planned] = (),
    *,
    with_lacking: bool = False,
) -> tuple[ChangedKey, ...]:
    """Return the keys that differ from ``base``. Without it, return those that the plan is about.

    ``with_lacking`` adds all other keys that the guests lack, because each of them may be new.
    """
    steps, requests = _by_guest((*plan.actions, *later)), _by_guest(plan.awaiting_approval)
    desired, found = inputs.desired, list[ChangedKey]()
    # A guest keeps its replica when `replicas` gives it another name.
    before = {old.replica: old for old in base.guests.values()} if base is not None else {}
    facts = PlanFacts(inputs)
    owned = facts.ownership.owned
    for name, want in desired.guests.items():
        verdict = plan.verdicts.get(name)
        vmid = verdict.vmid if verdict is not None else None
        waits = inputs.history.boot_waits.get(name, ())
        one = GuestInPlan(
            want=want,
            service=desired.services[want.service],
            guest=inputs.observed.guests.get(vmid) if vmid is not None else None,
            is_managed=want.replica in owned and owned[want.replica].vmid == vmid,
            steps=steps.get(name, ()),
            requests=requests.get(name, ()),
            held=held_in(verdict.verdict) if verdict is not None else None,
            file_systems=file_systems.reported(inputs.observed, vmid),
            inputs=inputs,
            templates=facts.templates,
            unread={wait.change.field for wait in waits if not wait.is_restarted},
        )
        if base is None:
            changes = _in_plan(one)
        else:
            changes = _against(one, before.pop(want.replica, None), base)
        if with_lacking:
            changes += without_base.lacking(one)
            changes += [*_unused(one, replace(one.service, unwritten={}), changes)]
        found += hidden_files.with_cautions(inputs, one, changes)

    if base is not None:
        added = [want for name, want in desired.guests.items() if name not in base.guests]
        removed = (old for old in before.values() if old.name not in desired.guests)
        found += (_removed(old, added, inputs, plan) for old in removed)
    return _shared(found)


def differ(base: Desired, desired: Desired) -> bool:
    """Return whether manifests differ. A revision does not include the values that nothing uses."""
    if base.revision != desired.revision or base.services.keys() != desired.services.keys():
        return True
    pairs = ((old, desired.services[name]) for name, old in base.services.items())
    return any(
        (old.overridden, old.unwritten) != (new.overridden, new.unwritten) for old, new in pairs
    )


def as_a_whole(want: DesiredGuest) -> ChangedKey:
    """Return a guest that waits for all of its holds."""
    return ChangedKey(guests=(want.name,), kind=want.kind, key=GUEST, field=GUEST, is_open=True)


def _removed(
    old: DesiredGuest, added: Sequence[DesiredGuest], inputs: PlanInput, plan: Plan
) -> ChangedKey:
    """Return a guest that the manifests no longer have. ``added`` are their new guests."""
    verdict = plan.verdicts.get(old.name)
    guest = inputs.observed.guests.get(verdict.vmid) if verdict and verdict.vmid else None
    is_kept = pruning.mode_of(inputs.desired, old.replica) is Prune.NEVER
    if guest is None or not is_kept:
        return as_a_whole(old)
    is_marked = isinstance(guest.config, Known) and guest.config.value.mark is not None
    if is_marked and probable({old.name: guest}, added):
        return as_a_whole(old)  # Its hold asks about the rename, and ends with the answer.
    fate = "keeps running" if guest.power is Power.RUNNING else "stays as it is"
    return replace(
        as_a_whole(old),
        reach=TakesEffect.NO_EFFECT,
        reason=f"The guest is no longer in the manifests, but it {fate}.",
        remedy=pruning.retire_remedy(inputs.desired, old.replica),
    )


def _by_guest(planned: Iterable[Planned]) -> dict[GuestName, list[PlannedAction]]:
    found: dict[GuestName, list[PlannedAction]] = {}
    for one in planned:
        if isinstance(one, PlannedAction):
            found.setdefault(one.action.subject, []).append(one)
    return found


def _in_plan(one: GuestInPlan) -> list[ChangedKey]:
    if not (one.steps or one.requests or one.held):
        return []
    is_created = any(isinstance(step.action, Creation) for step in one.steps)
    if one.guest is None and is_created:
        return [*one_guest.of_new_guest(one)]
    found = [*one_guest.in_plan(one)]
    needs_person = one.held is not None and need_of(one.held) is Need.PERSON
    if needs_person and not any(change.is_open for change in found):
        found.append(as_a_whole(one.want))
    return found


def _against(one: GuestInPlan, old: DesiredGuest | None, base: Desired) -> list[ChangedKey]:
    if old is None:
        return [*one_guest.of_new_guest(one)]
    service = base.services[old.service]
    if (old, service) == (one.want, one.service):
        found = []
    elif _is_out_of_reach(one):
        found = [*one_guest.waiting_with_guest(one, old, service)]
    else:
        found = [*one_guest.against(one, old, service)]
    return [*found, *_unused(one, service, found)]


def _is_out_of_reach(planned: GuestInPlan) -> bool:
    """Return whether no change reaches a guest until a person has adopted, claimed or restored it."""
    if planned.is_managed or planned.held is None:
        return False
    return planned.have is not None or planned.held.reason is Hold.MISSING


def _unused(
    one: GuestInPlan, before: DesiredService, changed: Sequence[ChangedKey]
) -> Iterator[ChangedKey]:
    """Yield the changed values of the manifests that qlop does not even try to give the guest."""
    service, want = one.service, one.want
    found: dict[str, inside.Reach] = {}
    for key, value in service.overridden.items():
        is_own_change = key in before.inherited or any(
            f"{change.key}.".startswith(f"{key}.") for change in changed
        )
        if value != before.overridden.get(key) and not is_own_change:
            found[key] = inside.overridden(key)
    for key, value in service.unwritten.items():
        if key != VM_SSH_KEYS and value != before.unwritten.get(key):
            found[key] = inside.NO_AGENT if key == FILES else inside.NO_CLOUD_INIT
    if VM_SSH_KEYS in service.unwritten and not any(told.key == keys.SSH_KEYS for told in changed):
        old, new = before.unwritten.get(VM_SSH_KEYS, ""), service.unwritten[VM_SSH_KEYS]
        if missed := inside.of_keys_for_vms(want, old, new):
            found[VM_SSH_KEYS] = missed

    for key in found.keys() - {change.key for change in changed}:
        reach = found[key]
        yield ChangedKey(
            guests=(want.name,),
            kind=want.kind,
            key=key,
            field=key,
            reach=reach.outcome,
            reason=reach.reason,
            remedy=reach.remedy,
        )


def _shared(changes: Iterable[ChangedKey]) -> tuple[ChangedKey, ...]:
    """Return one entry for all guests with the same change, and only the first one for a key."""
    guests: dict[ChangedKey, list[GuestName]] = {}
    seen: set[tuple[tuple[GuestName, ...], str]] = set()
    for change in changes:
        if (change.guests, change.key) not in seen:
            seen.add((change.guests, change.key))
            guests.setdefault(replace(change, guests=()), []).extend(change.guests)
    shared = (replace(change, guests=tuple(names)) for change, names in guests.items())
    return tuple(sorted(shared, key=lambda change: (change.key, change.guests)))
