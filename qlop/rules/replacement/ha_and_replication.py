"""Report a guest in use that lacks the HA resource or the replication of the guest before it.

PVE ties both to a VMID. Those that a manifest declares follow the guest (``features.survive``).
For the others, the hold has the commands.
"""

import shlex
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes.power import ha_id
from qlop.rules.ownership import ha


class _Gap(NamedTuple):
    """What a guest lacks, and the steps that a person must take. Empty steps are left out."""

    message: str
    steps: tuple[str, ...]


def hold_unprotected(builder: PlanBuilder) -> None:
    """Hold these guests. This comes after all other rules, so it stops no change."""
    if any(guest.ha_state for guest in builder.ownership.owned.values()):
        builder.ask(Questions(node_limits=True))  # The journal remembers rules and jobs.
    for replica in sorted({*builder.ownership.predecessors, *builder.orders.restores}):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if want is None or guest is None:
            continue
        olds = builder.ownership.predecessors.get(replica, ())
        order = builder.orders.restores.get(replica)
        known = builder.source.history.last_known.get(guest.vmid) if order else None
        declared = builder.source.desired.services[want.service].survive
        in_other_ha = [one for one in olds if not ha.is_own(builder, one)]
        gaps = [
            *_ha(builder, want, guest, in_other_ha, None if declared and declared.ha else known),
            *_replication(
                builder, guest, olds, None if declared and declared.replication else known
            ),
        ]
        if gaps and isinstance(builder.verdicts[want.name].verdict, Converged):
            steps = [step for gap in gaps for step in gap.steps if step]
            if len(steps) > 1:
                steps = [f"({number}) {step}" for number, step in enumerate(steps, 1)]
            if order is not None and not olds:
                steps.append(
                    "If the restored guest needs neither PVE HA nor replication any more, end"
                    f" this hold instead: `qlop revoke {order.id}`."
                )
            message = " ".join(gap.message for gap in gaps)
            held = Held(reason=Hold.REPLACEMENT, message=message, remedy=" ".join(steps))
            builder.hold(want.name, held)


def _ha(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    olds: Sequence[ObservedGuest],
    known: KnownGuest | None,
) -> Iterator[_Gap]:
    """Yield what the guest lacks in PVE HA. ``known`` is from before its restore."""
    old = next((ha_id(one) for one in reversed(olds) if one.ha_state), None)
    if old is None and (known is None or not known.is_in_ha):
        return
    builder.ask(Questions(ha_rules=True))
    new, error = ha_id(guest), builder.source.observed.node_limits_error
    rules = None if error else builder.source.observed.node_limits.rules
    had = known.ha_rules if known is not None else ()
    # Without --state, HA would start a guest that should be stopped.
    state = "stopped" if want.power is Power.STOPPED else "started"
    commands = []
    if not guest.ha_state or (old is not None and guest.ha_state == "ignored"):
        commands.append(f"ha-manager {'set' if guest.ha_state else 'add'} {new} --state {state}")
    commands += [
        f"ha-manager rules set {rule.kind} {shlex.quote(rule.name)} --resources"
        f" {','.join(sorted(rule.resources - {old or ''} | {new}))}"
        for rule in rules or ()
        if old in rule.resources or (rule.name in had and new not in rule.resources)
    ]
    run = f"Put {new} into PVE HA, on a node: `{' && '.join(commands)}`." if commands else ""
    if old is not None:
        yield _Gap(
            f"The guest has the new VMID {guest.vmid}, but PVE HA still manages the old {old}.",
            (
                run,
                f"Give {new} the options of {old} (`ha-manager config`) with `ha-manager set`.",
                "" if rules is not None else f"On PVE 9, add {new} to the rules of {old}.",
                f"Remove the old guest from PVE HA: `ha-manager remove {old}`.",
            ),
        )
    elif commands:
        lacks = "is not in all its rules" if guest.ha_state else "is not"
        yield _Gap(
            f"The guest was in PVE HA before the restore, but guest {guest.vmid} {lacks}.",
            (run, "" if had else f"If the guest had an HA group or rules, add {new} to them."),
        )
    if error and had:
        yield _Gap(
            f"The HA rules could not be read ({error}), so qlop can't check that the restored"
            f" guest is in {', '.join(had)} again.",
            ("qlop tries again. If this lasts, run `qlop doctor`.",),
        )
    for name in sorted({*had} - {rule.name for rule in rules}) if rules is not None else ():
        yield _Gap(
            f"PVE has deleted the HA rule {name}, which had only this guest.",
            (f"Create rule {name} again for {new}: Datacenter > HA > Affinity Rules.",),
        )


def _replication(
    builder: PlanBuilder,
    guest: ObservedGuest,
    olds: Sequence[ObservedGuest],
    known: KnownGuest | None,
) -> Iterator[_Gap]:
    had = known.replications if known is not None else ()
    builder.ask(Questions(replication=bool(olds or had)))
    found = builder.source.observed.replication
    if not isinstance(found, Known):
        return
    managed = ha.own_jobs(builder)
    own = found.value.get(guest.vmid, ())
    wanted = [
        (
            old.node if job.target == guest.node else job.target,
            job.schedule,
            f"PVE replicates the old guest {old.vmid} to {job.target}, but not the new {guest.vmid}.",
            f"Delete the job of the old guest: `pvesr delete {job.id}`.",
        )
        for old in olds
        for job in found.value.get(old.vmid, ())
        if job.is_enabled and job.id not in managed
    ]
    wanted += [
        (target, schedule, f"The guest was replicated to {target} before the restore.", "")
        for target, schedule in had
    ]
    ids = (f"{guest.vmid}-{number}" for number in range(1000))
    free = (one for one in ids if all(job.id != one for job in own))
    covered = {guest.node, *(job.target for job in own if not job.is_being_removed)}
    for target, schedule, message, rest in wanted:
        if target not in covered:
            covered.add(target)
            add = (
                f"Replicate guest {guest.vmid}, on {guest.node}: `pvesr create-local-job"
                f" {next(free)} {target} --schedule {shlex.quote(schedule)}`."
            )
            yield _Gap(message, (add, rest))
