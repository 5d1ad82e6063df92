"""Check whether the last plan, which was empty, is still valid.

Most cycles of a healthy cluster find the same state as before. This check is much quicker than a
new plan.
"""

from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.subject import SubjectKind


def is_unchanged(before: PlanInput, plan: Plan, now: PlanInput) -> bool:
    """Return whether ``plan``, made for ``before``, is also valid for ``now``.

    Used memory and space are ignored: they only matter for new guests, and then the plan is not
    empty. So the note that a storage has no space for snapshots may appear some minutes late.
    ``silent_s`` is ignored, too: a plan that depends on it is made again after 10 s.
    """
    if (
        plan.actions
        or plan.findings
        or plan.journal_notes
        or plan.trial_results
        or plan.needs_room
        or plan.load_tests.measurement is not None
        or plan.drains
        or plan.balance
        or now.desired is not before.desired
        or now.history is not before.history
        or now.unusable_secrets != before.unusable_secrets
        or now.orders != before.orders
        or now.dumps != before.dumps
        or now.cluster_ahead != before.cluster_ahead
        or now.reads.busy != before.reads.busy
    ):
        return False
    if plan.reconsider_at is not None and plan.reconsider_at <= now.now:
        return False
    return _is_same(before.observed, now.observed)


def _is_same(before: Observed, now: Observed) -> bool:
    return (
        now.guests is before.guests
        and now.complete == before.complete
        and now.quorate == before.quorate
        and now.gaps == before.gaps
        and now.health == before.health
        and now.backups == before.backups
        and now.guest_tasks == before.guest_tasks
        and now.vmid_uses == before.vmid_uses
        and now.firewalls == before.firewalls
        and now.site == before.site
        and now.archives == before.archives
        and now.guest_files == before.guest_files
        and now.guest_runs == before.guest_runs
        and now.pruned == before.pruned
        and now.replication == before.replication
        and now.token_rights == before.token_rights
        and now.node_limits.rules == before.node_limits.rules
        and now.load_balancers == before.load_balancers
        and now.backup_contents == before.backup_contents
        and _objects(now) == _objects(before)
        and _running(now) == _running(before)
        and _nodes(now) == _nodes(before)
        and _storages(now) == _storages(before)
    )


def _running(observed: Observed) -> frozenset[str]:
    return frozenset(task.upid for task in observed.tasks if not task.exit_status)


def _nodes(observed: Observed) -> frozenset[tuple[str, bool, bool, int]]:
    return frozenset(
        (node.name, node.online, node.maintenance, node.memory_bytes)
        for node in observed.nodes.values()
    )


def _storages(observed: Observed) -> frozenset[tuple[str, str, bool, bool, frozenset[str]]]:
    return frozenset(
        (store.storage, store.node, store.shared, store.active, store.content)
        for store in observed.storages.values()
    )


def _objects(observed: Observed) -> dict[SubjectKind, object]:
    return {kind: (item.found, item.lacking) for kind, item in observed.objects.items()}
