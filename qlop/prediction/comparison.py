"""Find what proposed manifests remove, and which changes are planned without them too."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.cycle.planner import planner
from qlop.cycle.safety.audit import checked
from qlop.model.desired import pruning
from qlop.model.desired.site_policy import Prune
from qlop.model.desired.state import Desired
from qlop.model.guest.impact import Impact
from qlop.model.history.past import Past
from qlop.model.ids import ActionId, ReplicaId, ServiceName
from qlop.model.messages.finding import Finding
from qlop.model.messages.text import names_text
from qlop.model.plan.plan import Plan, PlanInput, Planned
from qlop.model.plan.preview import Comparison, Preview, Removal, refuses
from qlop.model.reading import Absent, Known, Reading, Unknown
from qlop.model.verdict import Held, Hold, SubjectVerdict, held_in, parts_of
from qlop.prediction.lookahead import has_future, look_ahead
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.reverts import kept_values

_BY_HARM = (Prune.NEVER, Prune.STOP, Prune.DESTROY)


def compared(
    preview: Preview,
    inputs: PlanInput | None,
    base: Reading[Desired],
    past: Past,
) -> Preview:
    """Return a preview with its differences from ``base``, the manifests in force.

    Without a base, each managed guest that has no manifest counts as removed.
    """
    plan = preview.plan
    if plan is None or inputs is None or preview.problem:
        return preview
    owned = {*PlanBuilder(inputs).ownership.owned}
    if isinstance(base, Known):
        found = _earlier(preview, plan, inputs, base.value, past)
        before = _at_risk(inputs, base.value, owned)
    else:
        doubt = base.reason if isinstance(base, Unknown) else ""
        if isinstance(base, Absent) and plan.unknown:
            doubt = f"the owner of guest {plan.unknown[0].vmid} can't be read"
        found, before = Comparison(doubt=doubt, warnings=(*_kept_values(inputs),)), owned
    removed = tuple(_removals(inputs.desired, before))
    return replace(preview, comparison=replace(found, removed=removed))


def _replicas(desired: Desired) -> set[ReplicaId]:
    return {one.replica for one in desired.guests.values()}


def _at_risk(inputs: PlanInput, base: Desired, owned: set[ReplicaId]) -> set[ReplicaId]:
    """Return the guests of the base, and those removed earlier that get a harder policy now."""

    def harm(desired: Desired, replica: ReplicaId) -> int:
        return _BY_HARM.index(pruning.mode_of(desired, replica))

    return _replicas(base) | {one for one in owned if harm(inputs.desired, one) > harm(base, one)}


def _removals(desired: Desired, before: set[ReplicaId]) -> Iterator[Removal]:
    counts = Counter(service for service, _ in before - _replicas(desired))
    for name in sorted(counts, key=lambda name: (name in desired.services, name)):
        left = len(desired.services[name].guests) if name in desired.services else 0
        yield Removal(
            service=name,
            guests=counts[name],
            left=left,
            prune=pruning.mode_of(desired, (name, left + 1)),
        )


def _earlier(
    preview: Preview,
    plan: Plan,
    inputs: PlanInput,
    base: Desired,
    past: Past,
) -> Comparison:
    """Plan the base too, and return what both plans have. In doubt, a change counts as new."""
    old_inputs = replace(inputs, desired=base)
    old = checked(old_inputs, planner.plan(old_inputs))
    later = look_ahead(old_inputs, old, past.copy_of_fold()).actions if has_future(old) else ()
    before, now = _steps(old, later), _steps(plan, preview.later)
    same = {key for key in now if key in before and _effect(now[key]) == _effect(before[key])}
    # A new change may need the same reboot as an earlier one.
    interrupted = {
        one.action.subject
        for key, one in now.items()
        if key not in same and any(change.impact >= Impact.REBOOT for change in one.changes)
    }
    holds = {one.subject: held_in(one.verdict) for one in old.all_verdicts}
    edited = {*edited_names(base, inputs.desired)}
    return Comparison(
        has_base=True,
        warnings=(
            *_ended_protections(base, inputs.desired),
            *_ended_approvals(base, inputs.desired),
            *_unchecked(plan, edited),
            *(one for one in preview.findings if one.service in edited),
        ),
        earlier_actions=frozenset(
            key[0] for key in same if now[key].action.subject not in interrupted
        ),
        earlier_holds=frozenset(
            one.subject
            for one in plan.all_verdicts
            if _is_earlier(one, holds.get(one.subject), edited)
        ),
    )


def _is_earlier(verdict: SubjectVerdict, old: Held | None, edited: set[str]) -> bool:
    """Return whether a subject is held without the commit too. ``old`` is that hold."""
    held = held_in(verdict.verdict)
    if held is None or old is None:
        return False
    is_edited = not edited.isdisjoint(verdict.subject.split("/"))
    if not refuses(held):
        return held == old and not is_edited

    def refusals(hold: Held) -> set[tuple[Hold, str]]:
        # Without an edit, only other guests change a message, such as its free memory.
        parts = filter(refuses, parts_of(hold))
        return {(part.reason, part.message if is_edited else "") for part in parts}

    return refusals(held) <= refusals(old)


def _unchecked(plan: Plan, edited: set[str]) -> Iterator[Finding]:
    """Yield a warning for the edited guests whose plan compares nothing now."""
    hiding = {Hold.NODE_OFFLINE, Hold.IN_FLIGHT, Hold.TASK_RUNNING, Hold.LOCKED}
    names = []
    for name, entry in plan.verdicts.items():
        held = held_in(entry.verdict)
        if name in edited and held is not None and held.reason in hiding:
            names.append(name)
    if names:
        text = (
            f"The edits of {names_text(names)} are not checked, because they are busy or offline."
        )
        yield Finding.warning("edit-not-checked", text, hint="Plan them again later.")


def _kept_values(inputs: PlanInput) -> Iterator[Finding]:
    """Yield the values that stay although the manifests no longer have their keys."""
    owned, guests = PlanBuilder(inputs).ownership.owned, dict[str, list[str]]()
    for name, want in sorted(inputs.desired.guests.items()):
        if (guest := owned.get(want.replica)) is not None:
            for text in kept_values.texts(want, guest, inputs.history):
                guests.setdefault(text, []).append(name)
    for text, names in guests.items():
        yield Finding.warning("value-stays", f"{names_text(names)}: {text}.")


def _ended_approvals(base: Desired, desired: Desired) -> Iterator[Finding]:
    """Yield the interruptions for which qlop will no longer ask."""
    services: dict[tuple[str, ...], dict[ServiceName, None]] = {}
    for name in sorted(base.guests.keys() & desired.guests.keys()):
        old, new = base.guests[name].change_policy, desired.guests[name].change_policy
        if old == new:
            continue
        before = old.unasked_interruptions()
        ended = tuple(words for words in new.unasked_interruptions() if words not in before)
        if ended:
            services.setdefault(ended, {})[desired.guests[name].service] = None
    for ended, names in services.items():
        text = f"These will need no approval in {names_text([*names])}: {', '.join(ended)}."
        yield Finding.warning("protection-ends", text)


def _ended_protections(base: Desired, desired: Desired) -> Iterator[Finding]:
    """Yield what no longer protects the services that stay. No action needs to show its end."""
    before, now = _protections(base), _protections(desired)
    for what in before:
        if names := sorted((before[what] - now[what]) & desired.services.keys()):
            yield Finding.warning("protection-ends", f"The {what} of {names_text(names)} end.")
    reporting = (one for one in desired.services.values() if one.all_checks and not one.checks)
    deciding = {one.name for one in base.services.values() if one.checks}
    if names := sorted(deciding & {one.name for one in reporting}):
        text = f"The health checks of {names_text(names)} will only report. They stop no rollout."
        yield Finding.warning("protection-ends", text)


def _protections(desired: Desired) -> dict[str, set[ServiceName]]:
    services = desired.services.values()
    return {
        "backups": {one.name for one in services if one.backup},
        "database dumps": {desired.guests[one.guest].service for one in desired.dumps},
        "health checks": {one.name for one in services if one.all_checks},
    }


def _steps(plan: Plan, later: Sequence[Planned]) -> dict[tuple[ActionId, bool], Planned]:
    """Return each action by its id, and by whether it waits for an approval."""
    waiting = {one.id for one in plan.awaiting_approval}
    steps = (*later, *plan.actions, *plan.awaiting_approval)
    return {(one.id, one.id in waiting): one for one in steps}


def _effect(step: Planned) -> object:
    return step.impact, step.changes


def edited_names(base: Desired, desired: Desired) -> Iterator[str]:
    """Yield the services and guests whose manifests differ. Their place in the files may."""
    yield from desired.services.keys() - base.services.keys()
    for name, old in base.services.items():
        new = desired.services.get(name)
        pairs = ((base.guests[guest], desired.guests[guest]) for guest in old.guests)
        if (
            new is None
            or replace(new, origin=old.origin) != old
            or any(replace(now, origin=was.origin) != was for was, now in pairs)
        ):
            yield from (name, *old.guests)
