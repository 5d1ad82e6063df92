"""Decide when a new version of a template replaces a guest that follows the template.

The owner marks have the versions, so none of this needs the journal. Versions are only compared
for equality, because their numbers begin again if all templates are deleted.
"""

from dataclasses import replace

from qlop.model.desired.change_policy import REPLACE, ChangeMode
from qlop.model.desired.source_name import is_restored, source_name, source_text
from qlop.model.desired.state import CloneSource, DesiredGuest
from qlop.model.guest.build_mark import Stage
from qlop.model.guest.guest import Power
from qlop.model.guest.health import Condition
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.endless import written_end
from qlop.model.orders.orders import Restore
from qlop.model.times.local_time import utc_text
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.proposal import Proposal
from qlop.rules.ownership import built_templates
from qlop.rules.ownership.lineage import was_used
from qlop.rules.ownership.marks import config_of, mark_of
from qlop.rules.placement import choose_node, find_template
from qlop.rules.preconditions.readiness import condition_of, is_down, readiness_of
from qlop.rules.removal import waiting_for_deletion

KEPT_MAX = 3
"""With so many replaced guests that no policy destroys, a replica gets no new version."""


def follows(want: DesiredGuest) -> bool:
    """Return whether a guest follows its template."""
    return isinstance(want.source, CloneSource) and want.source.follows


def current_version(builder: PlanBuilder, want: DesiredGuest) -> str:
    """Return the version that a new guest would get; empty if qlop has built no such template."""
    source = want.source
    if not isinstance(source, CloneSource) or not source.is_built:
        return ""
    current = built_templates.current(builder.built.get(str(source.template), ()))
    return f"{current[0].build.version}-{current[0].build.digest}" if current else ""


def with_version(builder: PlanBuilder, want: DesiredGuest) -> DesiredGuest:
    """Return a guest to create, with the version for its owner mark."""
    if isinstance(want.source, CloneSource) and (version := current_version(builder, want)):
        return replace(want, source=replace(want.source, version=version))
    return want


def postponed(builder: PlanBuilder, want: DesiredGuest) -> Proposal | None:
    """Return why no guest of the service gets the version of ``want`` now, None if one may.

    This can last for days. So it is a warning: a held guest is not healed, and gets no files.
    """
    build, desired = source_name(want.source), builder.inputs.desired
    order = builder.orders.restores.get(want.replica)
    if isinstance(order, Restore) and order.missing_since is not None:
        return _warning(
            want,
            f"waits until {utc_text(written_end(order.until))}, because the guest was restored",
        )
    is_early = is_down(builder, want)  # The rollout changes such a guest before its turn.
    for name in desired.services[want.service].guests:
        other = desired.guests[name]
        guest = builder.ownership.owned.get(other.replica)
        if guest is None:
            continue
        if mark_of(guest).build != build:
            if _has_returned(builder, other, build):
                return _warning(want, f"is skipped, because {name} was restored to an older one")
        elif _is_failing(builder, other, guest):
            return _warning(want, f"waits, because {name} is not healthy with it")
        elif is_early and other.power is Power.RUNNING and not _is_ready(builder, other):
            return _warning(want, f"waits until {name} is healthy with it")
    return None


def reason_to_wait(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, marking: Proposal
) -> Proposal | None:
    """Return what a guest waits for instead of ``marking``, the result of its policy; or None."""
    mode = want.change_policy.for_new_version().fields[REPLACE]
    opens_at = builder.window(want.windows)[1] if mode is ChangeMode.WINDOW else None
    if not marking.steps and opens_at is not None:
        return _warning(want, f"replaces the guest in the window at {utc_text(opens_at)}")
    held = _why_not_renewed(builder, want, guest) if marking.steps else None
    return Proposal(held=held) if held is not None else None


def _why_not_renewed(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest
) -> Held | None:
    """Return why this guest can't get the new version, None if it can."""
    source, observed = want.source, builder.inputs.observed
    assert isinstance(source, CloneSource), "only clones follow a template"
    title, name = _title(want), str(source.template)
    details = f"For details: `qlop explain template/{name}`."
    vms = builder.built[name]
    version = built_templates.current(vms)[0].build.version
    failed = {vm.build.version for vm in vms if vm.build.stage is Stage.FAILED}
    if newer := {vm.build.version for vm in vms if vm.build.version > version} - failed:
        message = f"{title} is not used, because version {max(newer)} is being built."
        return Held(
            reason=Hold.DEPENDENCY,
            message=message,
            remedy=f"No action needed. {details}",
            waits_for=(f"template/{name}",),
        )
    if held := builder.awaited_sources.get(name):
        return held
    found = find_template.find(want, source, guest.node, observed, builder.templates)
    if isinstance(found, str) and choose_node.is_allowed(want, guest.node):
        message = f"{title} is not on {guest.node} yet: the node {found}."
        return Held(reason=Hold.NO_TEMPLATE, message=message, remedy=details)
    return None if is_down(builder, want) else _kept_hold(builder, want)


def _kept_hold(builder: PlanBuilder, want: DesiredGuest) -> Held | None:
    """Return the hold while replaced guests pile up. Those in their grace period do not count."""
    inputs, kept = builder.inputs, []
    for old in builder.ownership.predecessors.get(want.replica, ()):
        found = waiting_for_deletion.valid_tombstone(builder, want.replica, old, config_of(old))
        if found is None or waiting_for_deletion.kept_until(inputs, found) <= inputs.now:
            kept.append(str(old.vmid))
    if len(kept) < KEPT_MAX:
        return None
    return Held(
        reason=Hold.REPLACEMENT,
        message=f"{_title(want)} waits, because the replaced guests {', '.join(kept)} still exist.",
        remedy=f"Destroy them by hand, or write policy.prune.services: {{{want.service}: destroy}}"
        f" in the Cluster. For details: `qlop explain {kept[0]}`.",
    )


def _has_returned(builder: PlanBuilder, want: DesiredGuest, build: str) -> bool:
    """Return whether a person replaced a guest with this version by a backup or an older guest."""
    found = builder.ownership.generations.get(want.replica)
    return found is not None and any(
        mark_of(old).build == build
        and is_restored(mark_of(old).next_build)
        and was_used(old, found.lineage)
        for old in found.predecessors
    )


def _is_failing(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    return guest.power is Power.RUNNING and condition_of(builder, want)[0] is Condition.UNHEALTHY


def _is_ready(builder: PlanBuilder, want: DesiredGuest) -> bool:
    return readiness_of(builder, want)[0] is Condition.HEALTHY


def _warning(want: DesiredGuest, text: str) -> Proposal:
    return Proposal(warnings=(f"{source_text(source_name(want.source))} {text}",))


def _title(want: DesiredGuest) -> str:
    text = source_text(source_name(want.source))
    return text[0].upper() + text[1:]
