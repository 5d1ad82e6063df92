"""Hold the whole plan if it affects too many guests, until a person acknowledges it."""

import hashlib
from collections.abc import Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet

from qlop.model.action.action_id import action_name
from qlop.model.action.traits import TRAITS, Aim, nodes_of
from qlop.model.action.verb import Verb
from qlop.model.archives.retention import RetentionApproved
from qlop.model.desired.change_policy import POWER, ChangeMode
from qlop.model.desired.site_policy import Disruption, Fuse, Prune
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.impact import Impact
from qlop.model.history.records import Tombstone
from qlop.model.ids import ActionId, GuestName, ServiceName, VmId
from qlop.model.messages.text import first_names
from qlop.model.orders.orders import Approve, ScopeKind
from qlop.model.plan.plan import PlannedAction, PlannedObject, TrippedFuse
from qlop.model.plan.relocation import is_agreed_replacement
from qlop.model.verdict import Held, Hold, held_in
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.config import waiting_changes
from qlop.rules.dead_node import moved_guest
from qlop.rules.existence import offline_guests
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions.readiness import is_uncertain
from qlop.rules.removal import waiting_for_deletion

_WORDS: Mapping[Disruption, str] = {
    Disruption.DESTROY: "destroy",
    Disruption.STOP: "shut down",
    Disruption.REBOOT: "reboot",
    Disruption.MOVE: "move with an interruption",
    Disruption.DISCONNECT: "disconnect",
    Disruption.SHORTEN: "delete older backups of",
}
_NOT_COUNTED = frozenset(
    {
        Hold.ORPHANED,
        Hold.PROTECTED,
        Hold.IS_TEMPLATE,
        Hold.HA_MANAGED,
        Hold.IDENTITY_MISMATCH,
        Hold.TOMBSTONED,
        Hold.BACKUP_NEEDED,
        Hold.BUDGET,
        Hold.TURN,
    }
)
"""Holds of removed guests that do not count for the fuse. Only a person ends these holds, or the
guest is already stopped and will be destroyed alone."""

_BUSY = frozenset({Hold.IN_FLIGHT, Hold.AMBIGUOUS, Hold.LOCKED, Hold.TASK_RUNNING})

Losses = Sequence[PlannedObject]
"""Approved changes that lose data without an action: shorter retentions in ``journal_notes``."""


def note_disruptions(builder: PlanBuilder, losses: Losses) -> None:
    """Remember all disruptions in the plan, before other gates hold some of them.

    A person acknowledges them together, and is not asked again for each guest.
    """
    chains = builder.actions.values()
    builder.disruptions |= {one.id for chain in chains for one in chain if one.disruption}
    builder.disruptions |= {planned.id for planned in _on_objects(builder, losses)}


def trip(builder: PlanBuilder, losses: Losses) -> None:
    """Hold all changes if they affect too many guests, or if too many services were removed.

    Guests that are locked, offline or unreadable count too. Otherwise a plan that is too large
    could be carried out in parts. Starts, backups and healing go on, unless they trip a fuse
    themselves. They are no part of a larger plan, so the guests of a dead node do not count against them.
    """
    tombstones = [note for note in builder.journal_notes if isinstance(note, Tombstone)]
    cuts = _on_objects(builder, losses)
    if not (builder.actions or tombstones or cuts):
        return
    known = builder.fuses
    too_many = _disruption_fuse(builder, () if known else losses, frozenset(builder.disruptions))
    if too_many is not None:
        known = [too_many, *(one for one in known if not one.actions)]
    if not builder.fuses:
        known = [*known, *filter(None, [_lost_services_fuse(builder)])]
    if not known:
        return
    tripped = builder.fuses = known
    held = Held(
        reason=Hold.FUSE,
        message=" ".join(fuse.message for fuse in tripped) + " The whole plan waits for your"
        " decision.",
        remedy="Check the plan with `qlop plan`. If it is intended: "
        + " and ".join(f"`qlop approve {fuse.fingerprint}`" for fuse in tripped)
        + ".",
    )
    builder.journal_notes = [
        note
        for note in builder.journal_notes
        if not (
            isinstance(note, Tombstone) or (isinstance(note, RetentionApproved) and note.approval)
        )
    ]
    changing = [
        subject
        for subject, chain in builder.actions.items()
        if not (_is_for_later(builder, chain) or _brings_back(builder, chain))
        if subject not in builder.cared_for
        or (too_many is not None and any(one.disruption for one in chain))
    ]
    for subject in (*changing, *(tombstone.name for tombstone in tombstones)):
        builder.hold(subject, held)
    for planned in cuts:
        builder.set_object_verdict(planned.action.subject, held)


def _is_for_later(builder: PlanBuilder, chain: Sequence[PlannedAction]) -> bool:
    """Return whether a person has approved the interruptions of a guest for this time.

    Nobody is there now, so ``later_approvals`` has checked their number. A loss of data
    passes only if a person has confirmed that number.
    """
    inputs = builder.inputs
    answers = [
        approvals.approval_of(builder.orders, inputs.history, planned.action, inputs.now)
        for planned in chain
        if planned.disruption is not None and not planned.prepares
    ]
    return (
        bool(answers)
        and all(
            one is not None and one.scheduled_at is not None and one.has_begun(inputs.now)
            for one in answers
        )
        and (
            all(planned.impact is not Impact.DATA_LOSS for planned in chain)
            or all(one is not None and one.passes_fuse for one in answers)
        )
    )


def _brings_back(builder: PlanBuilder, chain: Sequence[PlannedAction]) -> bool:
    """Return whether the actions only end an outage: a start, or the rest of a restore or a swap."""
    name, replica = chain[0].action.subject, (chain[0].service, chain[0].index)
    guest, steps = builder.ownership.owned.get(replica), builder.plain_starts.get(name)
    if is_agreed_replacement(builder.inputs, chain[0]):
        return True
    if name not in builder.inputs.desired.guests or any(planned.disruption for planned in chain):
        return False
    if steps and chain[0].action == steps[-1].action:
        return True
    if guest is None:
        return replica in builder.orders.restores
    return guest.power is Power.STOPPED and (
        any(builder.since_last_start(name, verb) for verb in (Verb.RESTORE, Verb.REPLACE))
        or (replica in builder.orders.restores and builder.was_stopped(name))
        or moved_guest.start_hold(builder, guest) is not None  # Only orders replace such a guest.
    )


def _on_objects(builder: PlanBuilder, losses: Losses) -> list[PlannedObject]:
    """Return the firewall rules that disconnect guests, and the shorter retentions."""
    observed, planned = builder.inputs.observed, builder.object_actions.values()
    found = [one for one in planned if one.shortens or one.disconnected(observed)]
    return [*found, *losses]


def _disruption_fuse(
    builder: PlanBuilder, losses: Losses, disruptions: frozenset[ActionId]
) -> TrippedFuse | None:
    """Return the fuse that trips because the plan disrupts too many guests.

    If a person revokes the answer to a fuse, the remaining guests stop only if they still exceed
    the limit.
    """
    chains = (chain for chain in builder.actions.values() if not _is_for_later(builder, chain))
    actions = [
        one for chain in chains for one in chain if not is_agreed_replacement(builder.inputs, one)
    ]
    disrupted = _disrupted_guests(builder, losses, actions)
    in_plan = {planned.action.subject for planned in actions if planned.disruption is not None}
    later = (_removed_later(builder) | builder.possibly_disrupted) - in_plan
    if disrupted:
        later |= _changed_later(builder, in_plan | later)
    is_only_care = in_plan <= builder.cared_for.keys() and not _on_objects(builder, losses)
    unseen = 0 if is_only_care else len(later) + len(offline_guests.exposed(builder, in_plan))
    queued = (
        _in_turn(builder, actions) - in_plan - later if disrupted and not is_only_care else set()
    )
    owned = len(builder.ownership.owned)
    fuse = builder.inputs.desired.cluster.policy.fuse
    exceeded = _exceeded_limit(fuse, disrupted, owned=owned, unseen=unseen + len(queued))
    if exceeded is None:
        return None
    kinds, allowed = exceeded
    parts = [f"{_WORDS[kind]} {len(disrupted[kind])}" for kind in Disruption if kind in kinds]
    more = ""
    if unseen:
        more = f" Up to {unseen} more are locked, offline or unreadable, and may follow."
    if queued:
        more += f" With {first_names(sorted(queued), 5)}, {len(in_plan | queued)} take turns."
    return TrippedFuse(
        fingerprint=fingerprint_of(disruptions),
        message=f"This plan would {' and '.join(parts)} of {owned} guests.{more} The safety limit"
        f" (policy.fuse) allows {allowed}.",
        actions=disruptions,
        later=frozenset(later),
    )


def _in_turn(builder: PlanBuilder, actions: Iterable[PlannedAction]) -> set[GuestName]:
    """Return the guests that take turns with these actions, although they are not in the plan.

    Otherwise single approvals would pass the fuse one by one, or it would trip between two turns.
    """
    inputs = builder.inputs
    turns = inputs.history.turns.values()
    names = set()
    for planned in actions:
        approval = approvals.approval_of(
            builder.orders, inputs.history, planned.action, inputs.now
        )
        if approval is not None and planned.disruption is not None:
            names |= {turn.guest for turn in turns if turn.was_open_at(approval.at)}

    # A guest that depends on one of these is next. Its replicas follow in a rollout.
    before = builder.interrupted | {turn.guest for turn in turns if turn.ended_at is None}
    orders = builder.orders.acknowledged
    acknowledged = {action_name(action).subject for order in orders for action in order.actions}
    dependents: dict[ServiceName, GuestName] = {}
    for name in sorted(builder.interrupted - acknowledged):
        held = held_in(builder.verdicts[name].verdict)
        if held and held.reason is Hold.DEPENDENCY and not before.isdisjoint(held.waits_for):
            dependents.setdefault(inputs.desired.guests[name].service, name)
    return names | {*dependents.values()}


def _disrupted_guests(
    builder: PlanBuilder, losses: Losses, actions: Iterable[PlannedAction]
) -> Mapping[Disruption, set[VmId]]:
    """Return the guests that the actions disrupt, by kind of disruption.

    Acknowledged actions and emergencies do not count.
    """
    orders = builder.orders
    acknowledged = {action for order in orders.acknowledged for action in order.actions}
    acknowledged |= {key for key, one in orders.approvals.items() if one.passes_fuse}
    disrupted: dict[Disruption, set[VmId]] = {}
    for planned in actions:
        if planned.disruption is None or planned.id in acknowledged:
            continue
        subject, nodes = planned.action.subject, nodes_of(planned.action)
        if not any(
            order.scope.covers(subject, planned.service, nodes) for order in orders.emergencies
        ):
            disrupted.setdefault(planned.disruption, set()).add(planned.action.vmid)
    for cut in (one for one in _on_objects(builder, losses) if one.id not in acknowledged):
        for vmid in cut.shortens:  # An emergency never allows data loss.
            disrupted.setdefault(Disruption.SHORTEN, set()).add(vmid)
        for guest in cut.disconnected(builder.inputs.observed):
            place = GuestName(guest.name), ServiceName(cut.action.about.name), (guest.node,)
            if not any(order.scope.covers(*place) for order in orders.emergencies):
                disrupted.setdefault(Disruption.DISCONNECT, set()).add(guest.vmid)
    return disrupted


def _exceeded_limit(
    fuse: Fuse, disrupted: Mapping[Disruption, set[VmId]], *, owned: int, unseen: int
) -> tuple[frozenset[Disruption], int] | None:
    """Return the first limit that is exceeded and its kinds of disruption, None if none is."""
    for kind, limit in sorted(fuse.kinds.items(), key=lambda item: item[0].value):
        count = len(disrupted.get(kind, ()))
        if count and count + unseen > limit.of(owned):
            return frozenset({kind}), limit.of(owned)
    others = frozenset(disrupted.keys() - fuse.kinds.keys())
    allowed = fuse.limit(None, owned)
    count = len({guest for kind in others for guest in disrupted[kind]})
    return (others, allowed) if count and count + unseen > allowed else None


def _lost_services_fuse(builder: PlanBuilder) -> TrippedFuse | None:
    """Return the fuse that trips because too many services were removed from the manifests."""
    fuse, orders = builder.inputs.desired.cluster.policy.fuse, builder.orders
    if any(order.scope.kind is ScopeKind.ALL for order in orders.emergencies):
        return None
    acknowledged = {service for order in orders.acknowledged for service in order.services}
    lost = _lost_services(builder) - acknowledged
    managed = len({service for service, _ in builder.ownership.owned})
    allowed = max(fuse.lost_services, int(fuse.lost_share * managed))
    if len(lost) <= allowed:
        return None
    names = ", ".join(sorted(lost)[:5]) + (" …" if len(lost) > 5 else "")
    return TrippedFuse(
        fingerprint=fingerprint_of(lost),
        message=f"{len(lost)} of {managed} services were removed from the manifests ({names})."
        f" The safety limit (policy.fuse) allows {allowed}.",
        services=lost,
    )


def _lost_services(builder: PlanBuilder) -> frozenset[ServiceName]:
    """Return services without a manifest whose guests qlop still manages.

    Services whose guests all wait for deletion, or were undeleted, do not count again.
    """
    return frozenset(
        replica[0]
        for replica, guest in builder.ownership.owned.items()
        if replica[0] not in builder.inputs.desired.services
        and replica not in builder.orders.undeleted
        and not waiting_for_deletion.valid_tombstone(builder, replica, guest, config_of(guest))
    )


def fingerprint_of(names: Iterable[str]) -> str:
    """Return the id of a fuse that holds these actions or services."""
    return hashlib.sha256("\n".join(sorted(names)).encode()).hexdigest()[:8]


def _changed_later(builder: PlanBuilder, counted: AbstractSet[GuestName]) -> set[GuestName]:
    """Return the guests that would be interrupted with the others, if they were not busy now.

    Otherwise a backup of one guest would open the fuse for the rest.
    """
    found: set[GuestName] = set()
    for service in builder.inputs.desired.services.values():
        wants = (builder.inputs.desired.guests[name] for name in service.guests)
        busy = [one for one in wants if one.name not in counted and _is_next(builder, one)]
        room = service.update.max_unavailable - len(counted & {*service.guests})
        found.update(one.name for one in busy[: max(room, 0)])
        found.update(one.name for one in busy if one.power is Power.STOPPED)
    return found


def _is_next(builder: PlanBuilder, want: DesiredGuest) -> bool:
    verdict = builder.verdicts.get(want.name)
    held = held_in(verdict.verdict) if verdict is not None else None
    if held is None:
        return False
    flying = builder.in_flight.get(want.replica)
    if flying is not None and TRAITS[flying.intended.verb].aim is Aim.MANIFEST:
        return False  # The fuse has let its change begin.
    if held.reason not in _BUSY and not (
        held.reason is Hold.BUDGET and is_uncertain(builder, want)
    ):
        return False
    modes = allowed_modes(builder, want)
    if all(approval.scheduled_at is not None for approval in _approvals(builder, want.name)):
        modes.discard(ChangeMode.ASK)  # They do not count when the guest is free either.
    return bool(modes - {ChangeMode.WINDOW}) or (bool(modes) and builder.window(want.windows)[0])


def allowed_modes(builder: PlanBuilder, want: DesiredGuest) -> set[ChangeMode]:
    """Return the modes of the waiting interruptions of a guest that need no more consent."""
    guest = builder.ownership.owned.get(want.replica)
    if guest is None or guest.power is not Power.RUNNING:
        return set()
    changes = waiting_changes.modes(want, guest).items()
    modes = {mode for change, mode in changes if change.impact >= Impact.REBOOT}
    if want.power is Power.STOPPED:
        modes.add(want.change_policy.of(POWER, Impact.DOWNTIME))
    allowed = {ChangeMode.DO, ChangeMode.WINDOW}
    if _approvals(builder, want.name):
        allowed.add(ChangeMode.ASK)
    return modes & allowed


def _approvals(builder: PlanBuilder, name: GuestName) -> list[Approve]:
    return [
        approval
        for approval in builder.orders.approvals.values()
        if action_name(approval.action).subject == name and not approval.is_refusal
    ]


def _removed_later(builder: PlanBuilder) -> set[GuestName]:
    """Return removed guests that are held now, and will be shut down in a later plan."""
    pruning = builder.inputs.desired.cluster.policy.prune
    modes = {pruning.mode, *pruning.services.values(), *pruning.surplus_replicas.values()}
    if modes == {Prune.NEVER}:
        return set()
    # They wait until their successor is healthy. A replica can have one from each version.
    stopped = {
        guest.vmid
        for guests in builder.ownership.predecessors.values()
        for guest in guests
        if guest.power is Power.STOPPED
    }
    return {
        name
        for name in builder.orphans
        if isinstance(held := builder.verdicts[name].verdict, Held)
        and held.reason not in _NOT_COUNTED
        and not (held.reason is Hold.REPLACEMENT and builder.verdicts[name].vmid in stopped)
    }
