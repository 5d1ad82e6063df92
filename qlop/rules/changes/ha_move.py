"""Tell where a guest may move if qlop manages its HA resource.

PVE HA accepts every target, also one without the disks of the guest. It moves the guest back if a
strict rule excludes the target (``next_state_started`` in PVE/HA/Manager.pm).
"""

from datetime import timedelta

from qlop.model.ids import NodeName
from qlop.model.messages.text import sentence
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known, Unknown
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import replication_targets, ways_to_move
from qlop.rules.ownership import ha

NO_FRESH_COPY = "has no fresh copy of the guest"
NOT_IN_RULE = "is not in the HA rule of the guest yet"
AWAITED = frozenset({NO_FRESH_COPY, NOT_IN_RULE})
"""The refusals that end when the replication has succeeded."""

RETRY = timedelta(minutes=35)
"""How long after the boot of a node its copies may be old. PVE repeats a failed job within 30
minutes (``PVE/ReplicationState.pm``)."""


def unread_hold(builder: PlanBuilder, guest: ObservedGuest) -> Held | None:
    """Ask which nodes the HA rules allow for a guest. Return a hold until that is known."""
    if not ha.is_own(builder, guest):
        return None
    builder.ask(Questions(migrations=frozenset({ways_to_move.question(builder, guest)})))
    check = builder.inputs.observed.migrations.get(guest.vmid)
    if isinstance(check, Known):
        return None
    why = f": {check.reason}" if isinstance(check, Unknown) else ""
    return Held(
        reason=Hold.CONFIG_UNREAD,
        message=sentence(f"The guest is not moved, because its HA rules are unknown{why}"),
        remedy="Check that the node answers, and that the API token has VM.Migrate.",
    )


def refusal(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> str:
    """Return why the copies or the rules of a guest exclude a node, as a text after its name."""
    check = builder.inputs.observed.migrations.get(guest.vmid)
    if not isinstance(check, Known) or not ha.is_own(builder, guest):
        return ""
    if why := copy_refusal(builder, guest, node):
        return why
    rule = check.value.rule
    return NOT_IN_RULE if rule and not rule.allows(node) else check.value.refused.get(node, "")


def copy_refusal(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> str:
    """Return a refusal unless the replication to a node has worked since its boot, and still works.

    After a failover, the old node has disks from before its failure.
    """
    observed = builder.inputs.observed
    jobs = replication_targets.jobs_of(guest, observed)
    if not jobs:
        return ""
    job, ranks = jobs.get(node), observed.node_limits.priorities.get(guest.vmid, {})
    if node in ranks and ranks[node] < ranks.get(guest.node, 0):
        return NO_FRESH_COPY  # PVE HA would move the guest back.
    if job is None or job.synced_at is None or not job.is_enabled or job.failures:
        return NO_FRESH_COPY
    age = observed.taken_at + builder.inputs.cluster_ahead - job.synced_at
    return "" if age.total_seconds() <= observed.nodes[node].uptime_s else NO_FRESH_COPY


def is_copy_due(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> bool:
    """Return whether a node will probably get a fresh copy without the help of a person."""
    observed = builder.inputs.observed
    job = replication_targets.jobs_of(guest, observed).get(node)
    left = RETRY - timedelta(seconds=observed.nodes[node].uptime_s)
    if left > timedelta():
        builder.replan_at(builder.inputs.now + left)
    return job is not None and job.is_enabled and (not job.failures or left > timedelta())


def remedy(guest: ObservedGuest) -> str:
    """Return the remedy of a move that waits for a copy."""
    return (
        f"The guest moves when the copy is complete. `pvesr status` on {guest.node} shows the"
        " progress and errors."
    )
