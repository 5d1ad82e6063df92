"""Check whether the last plan, which was empty, is still valid.

Most cycles of a healthy cluster find the same state as before. This check is much quicker than a
new plan. Every field counts unless it is named here, so a new field is compared.
"""

from collections.abc import Callable
from dataclasses import fields
from operator import attrgetter

from qlop.model.cluster.cluster_object import ObservedObjects
from qlop.model.observed.node import ObservedNode, ObservedStorage
from qlop.model.observed.replication import without_times
from qlop.model.observed.state import Observed
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.verdict import Converged


def _all_but(kind: type, *left_out: str) -> Callable[[object], tuple[object, ...]]:
    """Return a function that gives the other fields of a dataclass."""
    names = [one.name for one in fields(kind)]
    assert {*left_out} <= {*names}, f"{kind.__name__} has no such field"
    return attrgetter(*(name for name in names if name not in left_out))


_work = _all_but(
    Plan,
    *("reconsider_at", "load_tests"),  # See `is_unchanged`.
    "seen",  # Recording it changes the history.
    *("questions", "reread", "awaits_manifests"),  # What they read is part of the next input.
    # These only describe the input:
    *("revision", "verdicts", "object_verdicts", "unmanaged", "unknown"),
    *("awaiting_approval", "fuses", "access", "built_at", "stray_changes", "by_hand"),
    *("left_behind", "old_disks", "left_off", "keeping", "timed_snapshots", "patching"),
)
_input = _all_but(
    PlanInput,
    *("desired", "history", "observed"),  # See `is_unchanged`.
    *("now", "reads"),  # A plan that waits for a time or a later read has `reconsider_at`.
)
_observed = _all_but(
    Observed,
    *("guests", "nodes", "storages", "objects"),  # See `_parts`.
    "tasks",  # The running ones count. An ended one only delays actions.
    "logged_at",  # Only relocations use it, and they are always planned.
    "edits",  # They only name the user of a change that the guests show.
    "taken_at",  # As `now`.
    "silent_s",  # A plan that depends on it is made again after 10 s.
    "replication",  # See `_has_same_jobs`.
    "usage",  # A request to lower a limit stays while only the use varies.
    *("read_at", "configs_at", "listed_backups"),  # The planner does not use them.
    *("hidden_backups", "own_rights", "reused_vmids", "opened_backups"),  # The same.
)
# Free memory and space matter for new guests and moves, and such a plan has `needs_room`. So the
# note that a storage has no space for snapshots may appear some minutes late.
_node = _all_but(ObservedNode, "memory_used_bytes", "uptime_s")  # The time of the boot stays.
_storage = _all_but(ObservedStorage, "used_bytes", "total_bytes")  # On ZFS, both vary.
_objects = _all_but(ObservedObjects, "read_at")  # Only for lost answers, which no plan settles.


def is_unchanged(before: PlanInput, plan: Plan, now: PlanInput) -> bool:
    """Return whether ``plan``, made for ``before``, is also valid for ``now``."""
    return (
        not any(_work(plan))
        and not before.orders.relocations  # They depend on the boot of a node, and on ended tasks.
        and plan.load_tests.measurement is None
        and (plan.reconsider_at is None or now.now < plan.reconsider_at)
        and now.desired is before.desired
        and now.history is before.history
        and now.observed.guests is before.observed.guests
        and now.reads.busy == before.reads.busy
        and _input(now) == _input(before)
        and _parts(now.observed) == _parts(before.observed)
        and _has_same_jobs(before, plan, now)
    )


def _has_same_jobs(before: PlanInput, plan: Plan, now: PlanInput) -> bool:
    """Compare the replication jobs. Only a hold or the snapshot of a trial waits for a newer copy."""
    old, new = before.observed.replication, now.observed.replication
    if old is new or old == new:
        return True
    verdicts = (*plan.verdicts.values(), *plan.object_verdicts.values())
    return (
        not now.history.leftovers
        and all(isinstance(one.verdict, Converged) for one in verdicts)
        and without_times(old) == without_times(new)
    )


def _parts(observed: Observed) -> tuple[object, ...]:
    """Return what counts of an observation, besides its guests."""
    return (
        _observed(observed),
        {task.upid for task in observed.tasks if not task.exit_status},
        {*map(_node, observed.nodes.values())},
        {*map(_storage, observed.storages.values())},
        {kind: _objects(found) for kind, found in observed.objects.items()},
    )
