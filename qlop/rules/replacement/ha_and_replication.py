"""Report a deleted guest that was restored under its VMID, without its HA or its replication.

PVE has removed both with the guest, and only the journal knows them. Those that a manifest declares
come back by themselves (``features.survive``). ``new_vmid.chores`` has those of a replaced guest.
"""

import shlex
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.observed.last_known import KnownGuest
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Restore
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Converged, Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes.power import ha_id
from qlop.rules.new_vmid import replication_chores


class _Gap(NamedTuple):
    """What a guest lacks, and the steps that a person must take. Empty steps are left out."""

    message: str
    steps: tuple[str, ...]


def hold_unprotected(builder: PlanBuilder) -> None:
    """Hold these guests. This comes after all other rules, so it stops no change."""
    if any(guest.ha_state for guest in builder.ownership.owned.values()):
        builder.ask(Questions(node_limits=True))  # The journal remembers rules and jobs.
    for replica, order in sorted(builder.orders.restores.items()):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if want is None or guest is None:
            continue
        with builder.planning(want.name):
            known = builder.inputs.history.last_known.get(guest.vmid)
            if known is None or not isinstance(order, Restore) or order.replaces is not None:
                continue
            declared = builder.inputs.desired.services[want.service].survive
            gaps: list[_Gap] = []
            if known.is_in_ha and not (declared and declared.ha):
                gaps += _ha(builder, want, guest, known)
            if known.replications and not (declared and declared.replication):
                gaps += _replication(builder, guest, known)
            if gaps and isinstance(builder.verdicts[want.name].verdict, Converged):
                builder.hold(want.name, _hold(gaps, order))


def _hold(gaps: Sequence[_Gap], order: Restore) -> Held:
    steps = [step for gap in gaps for step in gap.steps if step]
    if len(steps) > 1:
        steps = [f"({number}) {step}" for number, step in enumerate(steps, 1)]
    steps.append(
        "If the restored guest needs neither PVE HA nor replication any more, end"
        f" this hold instead: `qlop revoke {order.id}`."
    )
    message = " ".join(gap.message for gap in gaps)
    return Held(reason=Hold.REPLACEMENT, message=message, remedy=" ".join(steps))


def _ha(
    builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest, known: KnownGuest
) -> Iterator[_Gap]:
    """Yield what the guest lacks in PVE HA. ``known`` is from before its restore."""
    builder.ask(Questions(ha_rules=True))
    new, error = ha_id(guest), builder.inputs.observed.node_limits_error
    rules = None if error else builder.inputs.observed.node_limits.rules
    had = known.ha_rules
    # Without --state, HA would start a guest that should be stopped.
    state = "stopped" if want.power is Power.STOPPED else "started"
    commands = []
    if not guest.ha_state:
        commands.append(f"ha-manager add {new} --state {state}")
    commands += [
        f"ha-manager rules set {rule.kind} {shlex.quote(rule.name)} --resources"
        f" {','.join(sorted(rule.resources | {new}))}"
        for rule in rules or ()
        if rule.name in had and new not in rule.resources
    ]
    if commands:
        run = f"Put {new} into PVE HA, on a node: `{' && '.join(commands)}`."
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
    if rules is None:
        return
    for name in sorted({*had} - {rule.name for rule in rules}):
        yield _Gap(
            f"PVE has deleted the HA rule {name}, which had only this guest.",
            (f"Create rule {name} again for {new}: Datacenter > HA > Affinity Rules.",),
        )


def _replication(builder: PlanBuilder, guest: ObservedGuest, known: KnownGuest) -> Iterator[_Gap]:
    builder.ask(Questions(replication=True))
    jobs = builder.inputs.observed.replication
    if not isinstance(jobs, Known):
        return
    own = jobs.value.get(guest.vmid, ())
    ids = replication_chores.free_ids(guest.vmid, own)
    covered = {guest.node, *(job.target for job in own if not job.is_being_removed)}
    for target, schedule in known.replications:
        if target not in covered:
            covered.add(target)
            add = (
                f"Replicate guest {guest.vmid}, on {guest.node}: `pvesr create-local-job"
                f" {next(ids)} {target} --schedule {shlex.quote(schedule)}`."
            )
            yield _Gap(f"The guest was replicated to {target} before the restore.", (add,))
