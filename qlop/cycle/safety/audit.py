"""Check a finished plan against the safety rules.

The checks use only the plan and its input, not the rules of the planner. If an action
violates a rule, its guest is not changed. If the plan as a whole is unsafe (wrong guests, no
quorum, too many changes), the whole plan is dropped.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from qlop.cycle.safety.changes.guest_running_qlop import check_own_guest
from qlop.cycle.safety.changes.ha_guests import check_ha_guests
from qlop.cycle.safety.changes.node_resources import check_node_limits
from qlop.cycle.safety.changes.user_data import check_user_data
from qlop.cycle.safety.changes.writes import check_notes, check_upgrades
from qlop.cycle.safety.consent.budgets import check_budgets
from qlop.cycle.safety.consent.fuse import check_fuse
from qlop.cycle.safety.consent.permissions import check_orders
from qlop.cycle.safety.consent.rollbacks import check_rollbacks
from qlop.cycle.safety.consent.timed_snapshots import check_timed_snapshots
from qlop.cycle.safety.consent.turns import check_turns
from qlop.cycle.safety.data.best_proof import check_tested_backups
from qlop.cycle.safety.data.dead_nodes import check_relocations
from qlop.cycle.safety.data.deletions import check_deleted_copies
from qlop.cycle.safety.data.disk_data import check_disk_data
from qlop.cycle.safety.data.disk_moves import check_disk_moves
from qlop.cycle.safety.data.followers import check_followers, with_followers_consent
from qlop.cycle.safety.data.old_state import check_old_state
from qlop.cycle.safety.data.replacements import check_replacements
from qlop.cycle.safety.data.retentions import check_retentions
from qlop.cycle.safety.data.storage_retention import check_storage_retention
from qlop.cycle.safety.data.ways_back import check_ways_back
from qlop.cycle.safety.features.balancer import check_balancers
from qlop.cycle.safety.features.drain import check_drains
from qlop.cycle.safety.features.files import check_files
from qlop.cycle.safety.features.firewall import check_first_starts
from qlop.cycle.safety.features.healing import check_healing
from qlop.cycle.safety.features.objects import check_objects
from qlop.cycle.safety.features.restore_tests import check_copies, check_load_test
from qlop.cycle.safety.features.software import check_runs
from qlop.cycle.safety.features.templates import check_templates
from qlop.cycle.safety.finding import broken, refused
from qlop.cycle.safety.identity import renames
from qlop.cycle.safety.identity.addresses import check_addresses
from qlop.cycle.safety.identity.creations import check_creations
from qlop.cycle.safety.identity.identity import check_duplicates
from qlop.cycle.safety.identity.lineage import check_lines
from qlop.cycle.safety.identity.restores import overwrites_nothing
from qlop.cycle.safety.ownership import check_ownership
from qlop.cycle.safety.removals import check_destruction, check_removals
from qlop.model.action.action import Creation
from qlop.model.ids import ActionId, GuestName, ObjectId, SubjectId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.verdict import Act, Held, Hold, SubjectVerdict


def checked(inputs: PlanInput, plan: Plan) -> Plan:
    """Return ``plan`` without unsafe actions, and with a finding for each refusal."""
    refusals = list(check_load_test(inputs, plan))
    if refusals:
        held = _refused_by_audit(f"A safety rule is violated: {refusals[0].message}.")
        plan = _without_load(plan, held)

    # The rest is checked again: a start may have been safe only after a shutdown that is refused.
    while findings := audit(inputs, plan):
        refusals.extend(findings)
        is_whole_plan_unsafe = any(finding.action is None for finding in findings)
        if is_whole_plan_unsafe:
            plan = dropped(plan, findings)
        else:
            plan = _without_refused(plan, findings)
    if not refusals:
        return plan
    return replace(plan, findings=tuple(refusals))


def audit(inputs: PlanInput, plan: Plan) -> tuple[Finding, ...]:
    """Return the violations of safety rules in ``plan``."""
    if not plan.actions and plan.load_tests.measurement is None:
        if not plan.journal_notes:
            return ()
        # A note alone can shorten a retention, after which backups are deleted.
        return (*check_retentions(inputs, plan), *check_fuse(inputs, plan))
    return (
        *_check_evidence(inputs, plan),
        *_check_new_vmids(inputs, plan),
        *check_duplicates(inputs, plan),
        *renames.check_creations(inputs, plan),
        *check_ownership(inputs, plan),
        *check_destruction(inputs, plan),
        *check_removals(inputs, plan),
        *check_objects(inputs, plan),
        *check_first_starts(inputs, plan),
        *check_files(inputs, plan),
        *check_runs(inputs, plan),
        *check_deleted_copies(inputs, plan),
        *check_tested_backups(inputs, plan),
        *check_storage_retention(inputs, plan),
        *check_ways_back(inputs, plan),
        *check_timed_snapshots(inputs, plan),
        *check_budgets(inputs, plan),
        *check_turns(inputs, plan),
        *check_old_state(inputs, plan),
        *check_rollbacks(inputs, plan),
        *check_replacements(inputs, plan),
        *check_followers(inputs, plan),
        *check_lines(inputs, plan),
        *check_relocations(inputs, plan),
        *check_addresses(inputs, plan),
        *check_own_guest(inputs, plan),
        *check_node_limits(inputs, plan),
        *check_creations(inputs, plan),
        *check_disk_data(inputs, plan),
        *check_disk_moves(inputs, plan),
        *check_notes(inputs, plan),
        *check_upgrades(inputs, plan),
        *check_copies(inputs, plan),
        *check_templates(inputs, plan),
        *check_user_data(inputs, plan),
        *check_load_test(inputs, plan),
        *check_healing(inputs, plan),
        *check_ha_guests(inputs, plan),
        *check_balancers(inputs, plan),
        *check_drains(inputs, plan),
        *_check_order(plan),
        # A manifest that follows a template has agreed to the replacement for a new version.
        *check_orders(with_followers_consent(inputs, plan), plan),
        *check_retentions(inputs, plan),
        *check_fuse(inputs, plan),
    )


def dropped(plan: Plan, findings: tuple[Finding, ...]) -> Plan:
    """Return ``plan`` without any action. Its subjects are held with the reason."""
    about_whole_plan = [finding for finding in findings if finding.action is None]
    cause = about_whole_plan[0] if about_whole_plan else findings[0]
    held = _refused_by_audit(
        f"The plan violates a safety rule, so nothing is changed: {cause.message}."
    )
    acting = [verdict.subject for verdict in plan.all_verdicts if isinstance(verdict.verdict, Act)]
    plan = _with_holds(plan, dict.fromkeys(acting, held))
    plan = _without_load(plan, held)
    return replace(plan, actions=(), journal_notes=(), trial_results=(), seen=None)


def _without_refused(plan: Plan, findings: tuple[Finding, ...]) -> Plan:
    """Return ``plan`` without any action on the subjects that have a refused one. They are held."""
    holds = _holds_of_refused(plan, findings)
    kept = []
    hold_of_removed: dict[ActionId, Held] = {}
    for planned in plan.actions:
        if planned.action.subject in holds:
            hold_of_removed[planned.id] = holds[planned.action.subject]
        else:
            kept.append(planned)

    # Files and routes name the actions of their guest, and must not promise a removed one.
    for name, part in plan.object_verdicts.items():
        if not isinstance(part.verdict, Act):
            continue
        removed = [action for action in part.verdict.actions if action in hold_of_removed]
        if removed:
            holds[name] = hold_of_removed[min(removed)]
    return replace(_with_holds(plan, holds), actions=tuple(kept))


def _holds_of_refused(plan: Plan, findings: tuple[Finding, ...]) -> dict[SubjectId, Held]:
    """Return a hold for each refused subject, with the first finding of its first refused action."""
    first_findings: dict[ActionId | None, Finding] = {}
    for finding in findings:
        first_findings.setdefault(finding.action, finding)

    holds: dict[SubjectId, Held] = {}
    for planned in plan.actions:
        subject = planned.action.subject
        if planned.id in first_findings and subject not in holds:
            why = first_findings[planned.id].message
            holds[subject] = _refused_by_audit(
                f"An action violates a safety rule, so {subject} is not changed: {why}."
            )
    return holds


def _without_load(plan: Plan, held: Held) -> Plan:
    """Return ``plan`` with its load test held, so that no load is generated."""
    tests = plan.load_tests
    if tests.measurement is None:
        return plan
    due = {**tests.due, tests.measurement.record.service: held}
    return replace(plan, load_tests=replace(tests, due=due, measurement=None))


def _with_holds(plan: Plan, holds: Mapping[SubjectId, Held]) -> Plan:
    return replace(
        plan,
        verdicts=_held_verdicts(plan.verdicts, holds),
        object_verdicts=_held_verdicts(plan.object_verdicts, holds),
    )


def _held_verdicts[Name: (GuestName, ObjectId)](
    verdicts: Mapping[Name, SubjectVerdict], holds: Mapping[SubjectId, Held]
) -> dict[Name, SubjectVerdict]:
    """Return all verdicts, with a hold in place of the verdict where a subject has one."""
    updated = dict(verdicts)
    for name, verdict in verdicts.items():
        if name in holds:
            updated[name] = replace(verdict, verdict=holds[name])
    return updated


def _refused_by_audit(message: str) -> Held:
    return Held(
        reason=Hold.AUDIT,
        message=message,
        remedy="This is a bug in qlop. Please report it with the output of `qlop plan --json`.",
    )


def _check_evidence(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield why the observation may be incomplete or out of date."""
    if inputs.observed.quorate != Known(True):
        yield broken("no-quorum", "actions are planned without a confirmed quorum")
    if not inputs.observed.complete:
        yield broken(
            "no-evidence", "actions are planned although the list of guests is incomplete"
        )
    in_flight = inputs.history.inflight
    vmids = {action.intended.vmid for action in in_flight.values()}
    for planned in plan.on_guests:
        if planned.action.subject in in_flight or planned.action.vmid in vmids:
            yield refused(
                planned, "in-flight", "is planned while another action on the guest is running"
            )


def _check_new_vmids(inputs: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield a finding for each new guest whose VMID is not free, or that has no hardware id."""
    used: set[VmId] = set()
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, Creation):
            continue
        # A restore may overwrite the empty VM that its failed attempt has left behind.
        if action.vmid in inputs.observed.guests and not overwrites_nothing(inputs, planned):
            yield refused(planned, "vmid-taken", f"would use VMID {action.vmid}, which exists")
        if action.vmid in used:
            yield broken("vmid-twice", f"VMID {action.vmid} is used for two new guests")
        used.add(action.vmid)
        if not planned.hardware_id:
            yield refused(planned, "unsigned", "creates a guest without a hardware id")


def _check_order(plan: Plan) -> Iterator[Finding]:
    earlier: set[str] = set()
    for planned in plan.actions:
        if planned.id in earlier:
            yield refused(planned, "twice", "is planned twice")
        if not earlier.issuperset(planned.after):
            yield refused(planned, "order", "comes before an action that it depends on")
        earlier.add(planned.id)
