"""Check a finished plan against the safety rules.

The checks use only the plan and its input, not the rules of the planner. If an action
violates a rule, its guest is not changed. If the plan as a whole is unsafe (wrong guests, no
quorum, too many changes), the whole plan is dropped.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import TypeVar

from qlop.model.action import expect
from qlop.model.action.action import ConfigureGuest, Creation, DestroyGuest, ShutdownGuest
from qlop.model.action.traits import traits_of
from qlop.model.archives.archives import Verification
from qlop.model.desired.site_policy import BackupNeed, Prune
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.owner_mark import OWN_TAG, OwnerMark, is_ours, parse_mark, strip_mark
from qlop.model.history.uptime import protection_end
from qlop.model.ids import GuestName, ObjectId, SubjectId, VmId
from qlop.model.messages.finding import Finding
from qlop.model.observed.state import GuestConfig
from qlop.model.plan.plan import Plan, PlanInput, PlannedAction, Precondition
from qlop.model.reading import Known
from qlop.model.verdict import Act, Held, Hold, SubjectVerdict
from qlop.safety.changes.guest_running_qlop import check_own_guest
from qlop.safety.changes.ha_guests import check_ha_guests
from qlop.safety.changes.node_resources import check_node_limits
from qlop.safety.changes.user_data import check_user_data
from qlop.safety.changes.writes import check_notes
from qlop.safety.consent.budgets import check_budgets, check_rollbacks
from qlop.safety.consent.orders import check_fuse, check_orders
from qlop.safety.consent.timed_snapshots import check_timed_snapshots
from qlop.safety.data.dead_nodes import check_relocations
from qlop.safety.data.deletions import check_deleted_copies
from qlop.safety.data.disk_data import check_disk_data, is_approved_loss
from qlop.safety.data.followers import check_followers, with_followers_consent
from qlop.safety.data.old_state import check_old_state
from qlop.safety.data.replacements import check_replacements, is_predecessor
from qlop.safety.data.retentions import check_retentions
from qlop.safety.features.balancer import check_balancers
from qlop.safety.features.drain import check_drains, moves_included_guest
from qlop.safety.features.files import check_files
from qlop.safety.features.firewall import check_first_starts
from qlop.safety.features.healing import check_healing
from qlop.safety.features.objects import check_objects
from qlop.safety.features.restore_tests import check_copies, check_load_test, removes_remains
from qlop.safety.features.software import check_runs
from qlop.safety.features.templates import check_templates
from qlop.safety.finding import broken, refused
from qlop.safety.identity import renames
from qlop.safety.identity.addresses import check_addresses
from qlop.safety.identity.creations import check_creations
from qlop.safety.identity.identity import check_duplicates, only_marks
from qlop.safety.identity.lineage import check_lines
from qlop.safety.identity.restores import overwrites_nothing
from qlop.safety.managed_guests import is_on_template, known_config

Name = TypeVar("Name", GuestName, ObjectId)


def checked(source: PlanInput, plan: Plan) -> Plan:
    """Return ``plan`` without unsafe actions, and with a finding for each refusal."""
    refusals = [*check_load_test(source, plan)]
    if refusals:
        plan = _without_load(
            plan, _refused_by_audit(f"A safety rule is violated: {refusals[0].message}.")
        )
    while found := audit(source, plan):
        refusals += found
        if any(finding.action is None for finding in found):
            plan = dropped(plan, found)
        else:  # Without these, other actions may violate a rule: they are checked again.
            plan = _without(plan, found)
    return replace(plan, findings=tuple(refusals)) if refusals else plan


def audit(source: PlanInput, plan: Plan) -> tuple[Finding, ...]:
    """Return the violations of safety rules in ``plan``."""
    if not plan.actions and plan.load_tests.measurement is None:
        return (
            (*check_retentions(source, plan), *check_fuse(source, plan))
            if plan.journal_notes
            else ()
        )
    return (
        *_check_evidence(source, plan),
        *_check_new_vmids(source, plan),
        *check_duplicates(source, plan),
        *renames.check_creations(source, plan),
        *_check_ownership(source, plan),
        *_check_destruction(source, plan),
        *_check_removals(source, plan),
        *check_objects(source, plan),
        *check_first_starts(source, plan),
        *check_files(source, plan),
        *check_runs(source, plan),
        *check_deleted_copies(source, plan),
        *check_timed_snapshots(source, plan),
        *check_budgets(source, plan),
        *check_old_state(source, plan),
        *check_rollbacks(source, plan),
        *check_replacements(source, plan),
        *check_followers(source, plan),
        *check_lines(source, plan),
        *check_relocations(source, plan),
        *check_addresses(source, plan),
        *check_own_guest(source, plan),
        *check_node_limits(source, plan),
        *check_creations(source, plan),
        *check_disk_data(source, plan),
        *check_notes(source, plan),
        *check_copies(source, plan),
        *check_templates(source, plan),
        *check_user_data(source, plan),
        *check_load_test(source, plan),
        *check_healing(source, plan),
        *check_ha_guests(source, plan),
        *check_balancers(source, plan),
        *check_drains(source, plan),
        *_check_order(plan),
        *check_orders(with_followers_consent(source, plan), plan),
        *check_retentions(source, plan),
        *check_fuse(source, plan),
    )


def dropped(plan: Plan, found: tuple[Finding, ...]) -> Plan:
    """Return ``plan`` without any action. Its subjects are held with the reason."""
    cause = next((finding for finding in found if finding.action is None), found[0])
    held = _refused_by_audit(
        f"The plan violates a safety rule, so nothing is changed: {cause.message}."
    )
    acting = [verdict.subject for verdict in plan.all_verdicts if isinstance(verdict.verdict, Act)]
    plan = _without_load(_with_holds(plan, dict.fromkeys(acting, held)), held)
    return replace(plan, actions=(), journal_notes=(), trial_results=(), seen=None)


def _without(plan: Plan, found: tuple[Finding, ...]) -> Plan:
    """Return ``plan`` without the actions on subjects that have a refused action."""
    reasons = {finding.action: finding.message for finding in reversed(found)}
    holds = {
        planned.action.subject: _refused_by_audit(
            "An action violates a safety rule, so"
            f" {planned.action.subject} is not changed: {reasons[planned.id]}."
        )
        for planned in reversed(plan.actions)
        if planned.id in reasons
    }
    actions = tuple(planned for planned in plan.actions if planned.action.subject not in holds)
    removed = {one.id: held for one in plan.actions if (held := holds.get(one.action.subject))}
    for name, part in plan.object_verdicts.items():  # Files and routes name their guest's actions.
        if isinstance(part.verdict, Act) and (ids := removed.keys() & part.verdict.actions):
            holds[name] = removed[min(ids)]
    return replace(_with_holds(plan, holds), actions=actions)


def _without_load(plan: Plan, held: Held) -> Plan:
    """Return ``plan`` without its measurement, and with the hold of that load test."""
    tests = plan.load_tests
    if tests.measurement is None:
        return plan
    due = {**tests.due, tests.measurement.record.service: held}
    return replace(plan, load_tests=replace(tests, due=due, measurement=None))


def _with_holds(plan: Plan, holds: Mapping[SubjectId, Held]) -> Plan:
    def with_hold(verdicts: Mapping[Name, SubjectVerdict]) -> dict[Name, SubjectVerdict]:
        return {
            name: replace(verdict, verdict=holds[name]) if name in holds else verdict
            for name, verdict in verdicts.items()
        }

    return replace(
        plan,
        verdicts=with_hold(plan.verdicts),
        object_verdicts=with_hold(plan.object_verdicts),
    )


def _refused_by_audit(message: str) -> Held:
    return Held(
        reason=Hold.AUDIT,
        message=message,
        remedy="This is a bug in qlop. Please report it with the output of `qlop plan --json`.",
    )


def _check_evidence(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    if source.observed.quorate != Known(True):
        yield broken("no-quorum", "actions are planned without a confirmed quorum")
    if not source.observed.complete:
        yield broken(
            "no-evidence", "actions are planned although the list of guests is incomplete"
        )
    in_flight = source.history.inflight
    vmids = {action.intended.vmid for action in in_flight.values()}
    for planned in plan.on_guests:
        if planned.action.subject in in_flight or planned.action.vmid in vmids:
            yield refused(
                planned, "in-flight", "is planned while another action on the guest is running"
            )


def _check_new_vmids(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    used: set[VmId] = set()
    for planned in plan.on_guests:
        action = planned.action
        if not isinstance(action, Creation):
            continue
        if action.vmid in source.observed.guests and not overwrites_nothing(source, planned):
            yield refused(planned, "vmid-taken", f"would use VMID {action.vmid}, which exists")
        if action.vmid in used:
            yield broken("vmid-twice", f"VMID {action.vmid} is used for two new guests")
        used.add(action.vmid)
        if not planned.hardware_id:
            yield refused(planned, "unsigned", "creates a guest without a hardware id")


def _check_ownership(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    created = {
        planned.action.vmid for planned in plan.on_guests if isinstance(planned.action, Creation)
    }
    for planned in plan.on_guests:
        vmid = planned.action.vmid
        if vmid in created or removes_remains(source, planned):
            continue
        config = known_config(source.observed.guests.get(vmid))
        if config is not None and (
            _adopts(source, planned, config)
            or only_marks(source, planned, config)
            or moves_included_guest(source, planned, config)
        ):
            continue
        if config is None or config.mark is None or planned.precondition is None:
            yield broken(
                "not-ours",
                f"{planned.id} changes guest {vmid}, which has no owner mark of this qlop",
            )
        elif not is_ours(config.mark, source.desired.cluster.name, vmid):
            yield broken(
                "not-ours", f"{planned.id} changes guest {vmid}, which belongs to somebody else"
            )
        elif (
            planned.precondition.mark != config.mark
            or planned.precondition.hardware_id != config.hardware_id
        ):
            yield broken("premise", f"{planned.id} expects another identity than guest {vmid} has")
        elif config.mark.hardware_id != config.hardware_id and not _sets_hardware_id_first(
            plan, vmid
        ):
            yield broken(
                "unsealed", f"{planned.id} changes guest {vmid} before its hardware id is set"
            )


def _adopts(source: PlanInput, planned: PlannedAction, config: GuestConfig) -> bool:
    """Return whether an action only adds the owner mark to a guest that a person adopts.

    The notes and the tags of the guest must stay, except for the tag of qlop. A guest with a
    valid owner mark can't be adopted.
    """
    action, mark = planned.action, config.mark
    order = source.orders.adoptions.get(action.vmid)
    if order is None or order.until <= source.now:
        return False
    if not isinstance(action, ConfigureGuest) or action.delete:
        return False
    text, tags = config.options.get("description", ""), config.options.get("tags", "")
    written = action.set.get("description", "")
    is_owned = mark is not None and (mark.vmid, mark.hardware_id) == (
        action.vmid,
        config.hardware_id,
    )
    if is_owned or not isinstance(text, str) or not isinstance(tags, str):
        return False
    new_tags = set(action.set.get("tags", tags).split(";"))
    return (
        parse_mark(written)
        == OwnerMark(
            cluster=source.desired.cluster.name,
            service=order.service,
            index=order.index,
            vmid=action.vmid,
            hardware_id=config.hardware_id,
        )
        and (planned.service, planned.index) == (order.service, order.index)
        and strip_mark(written) == strip_mark(text)
        and action.set.keys() <= {"description", "tags"}
        and new_tags - {OWN_TAG, ""} == set(tags.split(";")) - {OWN_TAG, ""}
        and planned.precondition == Precondition(mark=mark, hardware_id=config.hardware_id)
    )


def _sets_hardware_id_first(plan: Plan, vmid: VmId) -> bool:
    """Return whether the first action on a guest sets its hardware id."""
    first = next(planned for planned in plan.on_guests if planned.action.vmid == vmid)
    return expect.HARDWARE_ID.is_in(first)


def _check_destruction(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    policy = source.desired.cluster.policy
    wanted = {(guest.service, guest.index) for guest in source.desired.guests.values()}
    for planned in plan.on_guests:
        action = planned.action
        may_lose = traits_of(action).may_lose_data or is_approved_loss(source, planned)
        if planned.impact is Impact.DATA_LOSS and not may_lose:
            yield refused(planned, "data-loss", "would lose data")
        if planned.impact is Impact.DATA_LOSS and source.cluster_ahead:
            yield refused(planned, "clock", "would lose data while the clocks disagree")
        if not isinstance(action, DestroyGuest):
            continue
        if policy.prune.mode_of(planned.service) is not Prune.DESTROY:
            yield refused(
                planned, "prune", "destroys a guest although the policy does not allow it"
            )
        yield from _check_grace(source, planned)
        if (planned.service, planned.index) in wanted and not is_predecessor(source, action.vmid):
            yield refused(planned, "wanted", "destroys a guest that is in the manifests")
        config = known_config(source.observed.guests.get(action.vmid))
        if config is not None and config.options.get("protection") == "1":
            yield refused(planned, "protected", "destroys a protected guest")
        if planned.precondition is None or planned.precondition.power is not Power.STOPPED:
            yield refused(planned, "running", "does not require that the guest is stopped")


def _check_removals(source: PlanInput, plan: Plan) -> Iterator[Finding]:
    """Yield shutdowns and destructions of guests whose removal may be an accident."""
    wanted = {(guest.service, guest.index) for guest in source.desired.guests.values()}
    settle = source.desired.cluster.policy.prune.settle
    for planned in plan.on_guests:
        replica = (planned.service, planned.index)
        is_removal = replica not in wanted and isinstance(
            planned.action, ShutdownGuest | DestroyGuest
        )
        if (
            is_removal
            and not is_on_template(planned)
            and not source.reads.is_settled(replica, settle)
        ):
            yield refused(planned, "removal", "relies on a removal that is not confirmed yet")


def _check_grace(source: PlanInput, planned: PlannedAction) -> Iterator[Finding]:
    """Yield why a guest must still be kept: its grace period, or a missing backup."""
    pruning, vmid = source.desired.cluster.policy.prune, planned.action.vmid
    tombstone = source.history.tombstones.get(vmid)
    config = known_config(source.observed.guests.get(vmid))
    if tombstone is None or config is None:
        yield refused(planned, "no-tombstone", "destroys a guest that was not marked for deletion")
        return
    if (tombstone.service, tombstone.index) != (planned.service, planned.index) or (
        (tombstone.hardware_id, tombstone.digest) != (config.hardware_id, config.digest)
    ):
        yield refused(
            planned, "other-tombstone", "destroys another guest than the one marked for deletion"
        )
    if (
        protection_end(source.history.runs, tombstone.at, tombstone.at + pruning.grace)
        > source.now
    ):
        yield refused(planned, "grace", "destroys a guest before its grace period has ended")
    undelete = source.orders.undeleted.get((planned.service, planned.index))
    if undelete is not None and undelete.until > source.now:
        yield refused(planned, "undeleted", "destroys a guest whose deletion was cancelled")
    if pruning.backup is BackupNeed.NOT_NEEDED:
        return
    backup = planned.precondition.backup if planned.precondition is not None else None
    seen = source.observed.backups.get(vmid)
    listed = seen.value if isinstance(seen, Known) else ()
    if backup is None or backup not in listed or backup.taken_at <= tombstone.at:
        yield refused(planned, "no-backup", "destroys a guest without a backup of it")
        return
    content = source.observed.backup_contents.get(backup.volume)
    saved = content.value.config if isinstance(content, Known) else None
    if saved is None or (saved.mark, saved.hardware_id) != (config.mark, config.hardware_id):
        yield refused(planned, "no-backup", "destroys a guest with the backup of another one")
    elif backup.verification not in {Verification.GOOD, Verification.NOT_OFFERED}:
        yield refused(
            planned, "bad-backup", "destroys a guest whose backup is damaged or not verified"
        )


def _check_order(plan: Plan) -> Iterator[Finding]:
    earlier: set[str] = set()
    for planned in plan.actions:
        if planned.id in earlier:
            yield refused(planned, "twice", "is planned twice")
        if not earlier.issuperset(planned.after):
            yield refused(planned, "order", "comes before an action that it depends on")
        earlier.add(planned.id)
