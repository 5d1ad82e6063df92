"""Make the plan: the list of steps, with the reasons for their order.

1. *Quorum*: without a quorum or a complete list of guests, nothing is certain, and PVE refuses
   changes. All subjects are held.
2. *Objects of the cluster*: pools come first, because guests are put into them. Then firewall
   rules, so that a new guest gets them before its first start. Then *templates*, for which new
   guests may have to wait.
3. *Actions in flight*: a guest with a running action is not changed. Its resources are reserved.
4. *Existing guests*: they come before new guests, so that their resources are reserved. For each
   guest: configuration, migration, power, snapshots, and the approvals that its manifest requires.
5. *Missing guests*: first guests that a person has identified, and guests to adopt. Then new
   guests, the largest first, because small ones fit where large ones do not.
6. *Removed guests*: they follow, so that nothing is removed before its successor has a node.
   If a guest looks renamed, a person is asked.
7. *Copies* on the test network: they only use resources that no other guest needs. Then
   *images*: the files that the steps before need.
8. *Files in guests*, then *unhealthy guests*: only if the guests match their manifests, because
   other changes may repair them. Changes that wait for a *load test* do not delay healing.
   *Playbooks* come before files, their checks and *updates of packages* after healing.
9. *Gates*: suspensions and freezes, then address conflicts, dependencies and the order of
   rollouts, then budgets. The fuse ends them, because it counts the remaining actions.
10. *Drains* are planned just before the budgets. So a guest whose changes have to wait can still
    leave its node. *Rebalancing* follows the fuse, if nothing else is being changed.
11. *Load balancers*: a guest leaves its balancer only for a change that has passed all gates.
12. *Replication and PVE HA* come last, because PVE HA gets a guest only between two changes.
"""

from dataclasses import replace

from qlop.features.backups.plan import last_backup, own_retention
from qlop.features.balancer.plan import balancers
from qlop.features.drain.plan import move_order, plan_moves, progress, rebalance
from qlop.features.files.plan import guest_files
from qlop.features.firewall.plan import first_start, pending_rename, plan_firewall
from qlop.features.healing.plan import heal_guests, ordered_restarts
from qlop.features.images.plan.plan_images import plan_images
from qlop.features.load_tests.plan import gate
from qlop.features.objects.plan import cluster_objects
from qlop.features.restore_tests.plan import plan_copies, restore_proof
from qlop.features.software.plan.plan_software import SoftwarePlan
from qlop.features.survive.plan import failover_memory
from qlop.features.survive.plan.plan_survive import plan_survive
from qlop.features.templates.plan.plan_templates import plan_templates
from qlop.guests import unmanaged_guests
from qlop.guests.adoption import claim, release, renaming
from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.creation import create_guest
from qlop.guests.existence import (
    journal_gap,
    last_seen,
    missing_under_old_name,
    own_backups,
    unreadable_guest,
)
from qlop.guests.gates import (
    address_conflicts,
    budgets,
    dependency,
    failing_start,
    fuse,
    ha_manager,
    restore_order,
    rollout,
)
from qlop.guests.placement import spread
from qlop.guests.preconditions import (
    guest_running_qlop,
    in_flight,
    node_tasks,
    suspend,
    wrong_clock,
)
from qlop.guests.removal import rename_check
from qlop.guests.replacement import following, ha_and_replication, predecessor
from qlop.guests.restore import missing as restore_missing
from qlop.guests.restore import undo
from qlop.guests.rollback import bad_revision
from qlop.model.features.load_tests import LoadTests
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.plan.questions import FIRST
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.planner import adopt_guest, existing_guest, removed_guest


def plan(source: PlanInput) -> Plan:
    """Return the plan that changes the observed cluster to the desired one.

    This never raises an error, and the same input always gives the same plan, in any order of
    the input.
    """
    builder = PlanBuilder(source)
    builder.capacity.emptied_nodes = node_tasks.nodes_being_emptied(source.observed, source.now)
    held = _cluster_hold(source) or renaming.other_cluster_name_hold(builder)
    if held is not None:
        return _all_held(builder, held)
    cluster_objects.plan_objects(builder)
    shorter_retentions = own_retention.plan_retentions(builder)
    access = plan_firewall.plan_access(builder)
    templates, builder.awaited_sources = plan_templates(builder)
    _plan_guests(builder)
    plan_images(builder, needed=builder.needed_files)
    ordered_restarts.plan_restarts(builder)
    software = SoftwarePlan(builder)
    software.plan_provision()
    differing_files = guest_files.plan_files(builder)
    pending_rename.hold_rules_and_routes(builder)
    tests = _test_and_heal(builder)
    predecessor.hold_unhealthy(builder)
    software.plan_routine()
    _hold_forbidden(builder)
    disruptions = fuse.planned_disruptions(builder, shorter_retentions)
    address_conflicts.hold_conflicts(builder)
    dependency.hold_dependents(builder)
    restore_order.hold_later(builder)
    first_start.hold_unfiltered(builder)
    rollout.hold_rollout(builder)
    moves = plan_moves.plan_moves(builder)
    disruptions |= fuse.planned_disruptions(builder, shorter_retentions)
    budgets.hold_over_budget(builder)
    software.hold_further_runs()
    fuse.trip(builder, shorter_retentions, disruptions)
    move_order.hold_later_moves(builder, moves)
    drains = progress.drains(builder, moves)
    with failover_memory.kept_free(builder):
        balance, rebalanced = rebalance.plan_move(builder)
    balancers.plan_servers(builder)
    restore_proof.warn_of_unrestorable(builder)
    spread.warn(builder)
    software.set_verdicts()
    built_at = {name: at for one in templates for name, at in one.set_verdict().items()}
    guest_files.conclude(builder, differing_files)
    plan_survive(builder)
    ha_manager.release_guests(builder)
    ha_and_replication.hold_unprotected(builder)
    undo.recommend_undo(builder)
    own_backups.ask_for_proofs(builder)
    builder.seen = journal_gap.noted(builder, last_seen.changes(builder))
    return replace(
        _built(builder),
        load_tests=tests,
        drains=drains,
        balance=balance,
        rebalanced=rebalanced,
        access=access,
        built_at=built_at,
    )


def _plan_guests(builder: PlanBuilder) -> None:
    """Plan existing, missing and removed guests, and copies."""
    source = builder.source
    missing = []
    wanted = [source.desired.guests[name] for name in sorted(source.desired.guests)]
    idle = [
        want for want in wanted if not in_flight.hold_if_busy(builder, want.name, want.replica)
    ]
    for want in idle:
        owned = builder.ownership.owned.get(want.replica)
        if owned is None:
            missing.append(want)
        elif not (
            release.plan_guest(builder, want.name, want.replica, owned)
            or renaming.plan_replica(builder, want.name, want.replica, owned)
        ):
            existing_guest.plan_guest(builder, want, owned)
    if missing:
        missing = restore_order.ordered_first(builder, claim.plan_guests(builder, missing))
        missing = restore_missing.plan_guests(builder, missing)
        missing = adopt_guest.plan_guests(builder, undo.plan_returns(builder, missing))
        builder.renamed = {
            **missing_under_old_name.creation_holds(builder, missing),
            **rename_check.creation_holds(builder, missing),
        }
        with failover_memory.kept_free(builder):
            for want in sorted(
                missing, key=lambda one: (-one.memory_bytes, one.service, one.index)
            ):
                create_guest.plan_guest(builder, following.with_version(builder, want))
    adopt_guest.suggest_adoption(builder, missing)
    bad_revision.hold_same_revision(builder)
    removed_guest.plan_removed_guests(builder)
    rename_check.hold_renamed(builder)
    last_backup.plan_last_backups(builder)
    plan_copies.plan_copies(builder)
    in_flight.hold_rest(builder)
    unreadable_guest.hold_orphans(builder)
    journal_gap.hold_final_actions(builder)


def _hold_forbidden(builder: PlanBuilder) -> None:
    """Hold what must not happen at all now. The fuse does not count it."""
    failing_start.hold_reboots(builder)
    ha_manager.hold_stuck(builder)
    suspend.hold_suspended(builder)
    wrong_clock.hold_destructive(builder)
    guest_running_qlop.hold_own_guest(builder)
    restore_proof.hold_unproven(builder)


def _test_and_heal(builder: PlanBuilder) -> LoadTests:
    untested = gate.plan_tests(builder)
    heal_guests.heal_guests(builder)
    return gate.set_holds(builder, untested)


def _all_held(builder: PlanBuilder, held: Held) -> Plan:
    for name, want in builder.source.desired.guests.items():
        owned = builder.ownership.owned.get(want.replica)
        builder.set_verdict(name, owned.vmid if owned is not None else None, held)
    for subject in cluster_objects.declared(builder.source.desired):
        builder.set_object_verdict(subject, held)
    builder.ask(FIRST)  # Otherwise objects that only the cluster still names would be forgotten.
    return replace(_built(builder), drains=progress.unknown(builder, held))


def _built(builder: PlanBuilder) -> Plan:
    return builder.build(unmanaged_guests.unmanaged(builder), unreadable_guest.unknown(builder))


def _cluster_hold(source: PlanInput) -> Held | None:
    """Return why nothing can be planned now, None if the cluster has a quorum and was read."""
    observed = source.observed
    if isinstance(observed.quorate, Known) and not observed.quorate.value:
        return Held(
            reason=Hold.NO_QUORUM,
            message="The cluster has no quorum, so PVE refuses every change.",
            remedy="Bring nodes back until more than half of the votes are present.",
        )
    if not isinstance(observed.quorate, Known) or not observed.complete:
        gaps = "; ".join(observed.gaps) or "PVE did not send the list of guests"
        return Held(
            reason=Hold.OBSERVATION_INCOMPLETE,
            message=f"The cluster could not be read completely: {gaps}.",
            remedy="Check that an API endpoint answers. qlop tries again in every cycle.",
        )
    return None
