"""Report a guest in use that lacks the HA resource or the replication of the guest before it.

PVE ties both to a VMID, and qlop's token may not change them. The hold has the commands.
"""

import shlex
from collections.abc import Iterator

from qlop.model.ids import ReplicaId
from qlop.model.observed.reading import Known
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.plan.verdict import Converged, Held, Hold
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.facets.power import ha_id


def hold_unprotected(builder: PlanBuilder) -> None:
    """Hold these guests. This comes after all other rules, so it stops no change."""
    for replica in sorted({*builder.ownership.predecessors, *builder.orders.restores}):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if want is None or guest is None:
            continue
        holds = [*_ha(builder, replica, guest), *_replication(builder, replica, guest)]
        if holds and isinstance(builder.verdicts[want.name].verdict, Converged):
            held = Held(
                reason=Hold.REPLACEMENT,
                message=" ".join(held.message for held in holds),
                remedy=" ".join(held.remedy for held in holds),
            )
            builder.hold(want.name, held)


def _ha(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> Iterator[Held]:
    new = ha_id(guest)
    add = [] if guest.ha_state else [f"ha-manager add {new}"]
    olds = [old for old in builder.ownership.predecessors.get(replica, ()) if old.ha_state]
    known, order = (
        builder.source.history.last_known.get(guest.vmid),
        builder.orders.restores.get(replica),
    )
    if olds:
        builder.ask(Questions(node_limits=True))
        old = ha_id(olds[-1])
        moved = (
            f"ha-manager rules set {rule.kind} {shlex.quote(rule.name)} --resources"
            f" {','.join(sorted(rule.resources - {old} | {new}))}"
            for rule in builder.source.observed.node_limits.rules
            if old in rule.resources
        )
        commands = " && ".join([*add, *moved, f"ha-manager remove {old}"])
        yield _held(
            f"PVE HA still has {old}, but guest {guest.vmid} is in use.",
            f"Run on a node: `{commands}`. If {old} has a group or other options, add them too.",
        )
    elif add and order is not None and known is not None and known.is_in_ha:
        yield _held(
            f"The guest was in PVE HA before the restore, but guest {guest.vmid} is not.",
            f"Run on a node: `{add[0]}`, and add {new} to the HA rules that the guest had. To"
            f" leave it out of HA: `qlop revoke {order.id}`.",
        )


def _replication(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> Iterator[Held]:
    olds = builder.ownership.predecessors.get(replica, ())
    builder.ask(Questions(replication=bool(olds)))
    found = builder.source.observed.replication
    jobs = found.value if isinstance(found, Known) else {}
    own = jobs.get(guest.vmid, ())
    ids = (f"{guest.vmid}-{number}" for number in range(1000))
    free = (one for one in ids if all(job.id != one for job in own))
    covered = {guest.node, *(job.target for job in own)}
    for old in olds:
        for job in jobs.get(old.vmid, ()):
            target = old.node if job.target == guest.node else job.target
            if job.is_enabled and target not in covered:
                covered.add(target)
                yield _held(
                    f"Guest {old.vmid} is replicated to {job.target}, but guest {guest.vmid} is"
                    " in use.",
                    f"Run on {guest.node}: `pvesr create-local-job {next(free)} {target} --schedule"
                    f" {shlex.quote(job.schedule)}`. To end the old job: `pvesr delete {job.id}`.",
                )


def _held(message: str, remedy: str) -> Held:
    return Held(reason=Hold.REPLACEMENT, message=message, remedy=remedy)
