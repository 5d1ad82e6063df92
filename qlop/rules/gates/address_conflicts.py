"""Hold every action that could use an address or MAC twice.

Two guests with one address are both unreachable. All guests of the cluster count, managed or
not. For guests that can't be read now, the last known addresses count. Guests with unknown
addresses block only first starts and new addresses: after a power failure, the whole site would
stay down otherwise.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from qlop.model.action.action import (
    ConfigureGuest,
    Creation,
    ResumeGuest,
    RollbackSnapshot,
    StartGuest,
)
from qlop.model.action.traits import TRAITS
from qlop.model.addresses import guest_addresses, planned_cards
from qlop.model.desired.change_policy import POWER, ChangeMode
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import CREATION_LOCKS, Power
from qlop.model.guest.purpose import Purpose, purpose_of
from qlop.model.ids import ActionId, ReplicaId, VmId
from qlop.model.messages.text import first_names
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlannedAction, ProposedAction
from qlop.model.plan.questions import Questions
from qlop.model.plan.relocation import is_retired
from qlop.model.reading import Known
from qlop.model.value_class import value_class
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.builder.plan_facts import PlanFacts, once_per_plan
from qlop.rules.builder.proposal import removed_guest_name
from qlop.rules.existence import last_seen
from qlop.rules.gates import guest_copies
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import config_of

_DOWN = frozenset({Power.STOPPED, Power.SUSPENDED})
_IN_USE = "The address is in use"


@value_class
class _User:
    """A guest that uses an address.

    ``owner`` is its replica, or the VMID of an unmanaged guest. ``text`` describes it for people.
    """

    owner: ReplicaId | VmId
    text: str
    remedy: str = "Shut that guest down, or give one of the two another address."


@value_class
class _Use:
    """An action that makes a guest use addresses.

    ``is_new`` is true for a first start and for a new address. ``refusal`` is the start of the
    message if the action is held.
    """

    action: ActionId
    claims: frozenset[AddressClaim]
    is_new: bool
    refusal: str
    replaced: frozenset[AddressClaim] = frozenset()
    """The claims that the writes before a start take from the guest."""


def hold_conflicts(builder: PlanBuilder) -> None:
    """Hold starts and address changes whose address another guest uses, or may use.

    If two guests of one plan have the same address, the first by name is started.
    """
    uses = {
        subject: use
        for subject, chain in builder.actions.items()
        if (use := _first_use(builder, chain)) is not None
    }
    if not uses:
        return
    users, never_read = _users(builder)
    users = _reserved(builder) | users
    kept = _of_unplanned(builder)
    for subject, use in sorted(uses.items()):
        planned = builder.actions[subject][0]
        replica = (planned.service, planned.index)
        taken = kept | users if kept and use.is_new else users
        conflicts = (
            claim
            for claim in sorted(use.claims)
            if claim in taken and taken[claim].owner != replica
        )
        conflict = min(conflicts, key=lambda claim: claim in use.replaced, default=None)
        if conflict is not None:
            held = _conflict_hold(use, conflict, taken[conflict])
            builder.hold_from(subject, use.action, held)
        elif never_read and use.is_new:
            builder.hold_from(subject, use.action, _unread_hold(use, never_read))
        else:
            user = _User(owner=replica, text=f"{subject}, which is being started")
            users |= dict.fromkeys(use.claims, user)


def start_hold(
    builder: PlanBuilder,
    want: DesiredGuest,
    guest: ObservedGuest,
    before: Sequence[ProposedAction],
) -> Held | None:
    """Return the hold of a guest that would start with an address of another guest.

    ``before`` are the steps before the start. While a running guest is off, another guest that
    waits for its address would take it.
    """
    if any(changes_network(step) and step.action.vmid == guest.vmid for step in before):
        claims = {*guest_addresses.desired_addresses(want)}
    else:  # The start applies the pending values.
        started = replace(guest, config=Known(replace(config_of(guest), pending=frozenset())))
        claims = {*guest_addresses.known_addresses(want, started)}
    for claim in sorted(claims):
        for other in _holders(builder).get(claim, ()):
            replica = builder.replicas.get(other.vmid)
            if replica == want.replica:
                continue
            state = _state_text(builder, other, replica)
            if not state and guest.power is Power.RUNNING and _awaits_start(builder, other):
                state = "waits for its start"
            if state:
                user = _User(owner=other.vmid, text=f"{guest_text(builder, other)}, which {state}")
                return _taken_hold(_IN_USE, claim, user)
    return _reserved_hold(builder, want, claims) or twin_hold(builder, want.replica, guest)


def twin_hold(builder: PlanBuilder, replica: ReplicaId, guest: ObservedGuest) -> Held | None:
    """Return the hold of a guest whose twin runs. Of two stopped twins, the first by name starts."""
    for other in builder.twins.holding_start(guest):
        theirs = builder.replicas.get(other.vmid)
        if theirs == replica or not builder.inputs.observed.is_online(other.node):
            continue
        state = _state_text(builder, other, theirs)
        if not state and _starts_first(builder, other, replica):
            state = "is being started"
        if state:
            builder.ask(Questions(addresses=frozenset({other.vmid})))
            own = {vmid for vmid, owner in builder.replicas.items() if owner == replica}
            return Held(
                reason=Hold.ADDRESS_IN_USE,
                message=f"Its address is also that of {guest_text(builder, other)}, which {state}.",
                remedy=builder.start_remedy(guest, "qlop starts it.", own),
            )
    for clone in builder.twins.awaited_clones(guest):
        builder.replan_at(builder.inputs.now)
        return Held(
            reason=Hold.CONFIG_UNREAD,
            message=f"Its clone {guest_text(builder, clone)} boots, and may have its address.",
            remedy="No action needed. qlop waits up to three minutes for the address of the clone.",
        )
    return None


def _starts_first(builder: PlanBuilder, other: ObservedGuest, replica: ReplicaId) -> bool:
    """Return whether the start of ``other`` has passed the gate before that of a replica."""
    for subject, chain in builder.actions.items():
        if any(lets_run(step) and step.action.vmid == other.vmid for step in chain):
            return subject in builder.passed or (chain[0].service, chain[0].index) < replica
    return False


def lets_run(planned: ProposedAction) -> bool:
    """Return whether an action starts or resumes a guest."""
    action = planned.action
    if isinstance(action, RollbackSnapshot):
        return action.start
    return isinstance(action, StartGuest | ResumeGuest)


def _reserved_hold(
    builder: PlanBuilder, want: DesiredGuest, claims: set[AddressClaim]
) -> Held | None:
    reserved = _reserved(builder)
    for claim in sorted(claims & reserved.keys()):
        if reserved[claim].owner != want.replica:
            return _taken_hold(_IN_USE, claim, reserved[claim])
    return None


@once_per_plan
def _holders(facts: PlanFacts) -> dict[AddressClaim, list[ObservedGuest]]:
    """Return all guests that have each address, whether they run or not."""
    found: dict[AddressClaim, list[ObservedGuest]] = {}
    for vmid, guest in sorted(facts.inputs.observed.guests.items()):
        replica = facts.replicas.get(vmid)
        if not guest.template:
            want = facts.wanted.get(replica) if replica else None
            for claim in {*(_claims(facts, guest, want) or ())}:
                found.setdefault(claim, []).append(guest)
    return found


def _awaits_start(builder: PlanBuilder, guest: ObservedGuest) -> bool:
    replica = builder.replicas.get(guest.vmid)
    want = builder.wanted.get(replica) if replica else None
    if want is None or builder.ownership.owned.get(want.replica) is not guest:
        return False
    is_left = want.change_policy.of_field(POWER) in {ChangeMode.IGNORE, ChangeMode.WARN}
    return want.power is Power.RUNNING and not is_left


def is_taken(builder: PlanBuilder, want: DesiredGuest, guest: ObservedGuest) -> bool:
    """Return whether another guest uses an address of this stopped guest."""
    if twin_hold(builder, want.replica, guest):
        return True
    users = _reserved(builder) | _users(builder)[0]
    claims = users.keys() & guest_addresses.known_addresses(want, guest)
    return any(users[claim].owner != want.replica for claim in claims)


def _first_use(builder: PlanBuilder, chain: tuple[PlannedAction, ...]) -> _Use | None:
    """Return the first action that makes a guest use addresses, None if there is none."""
    replica = (chain[0].service, chain[0].index)
    is_template = purpose_of(replica[0]) is Purpose.TEMPLATE
    guest = (builder.ownership.copies if is_template else builder.ownership.owned).get(replica)
    want = builder.wanted.get(replica)
    wanted = frozenset(guest_addresses.desired_addresses(want))
    present = frozenset(guest_addresses.known_addresses(want, guest))
    vmid = guest.vmid if guest is not None else None
    if want is not None and guest_copies.is_first_start(builder, want, chain):
        if any(isinstance(planned.action, StartGuest) for planned in chain):
            wanted |= planned_cards.claims(guest_copies.cards_at_start(builder, want, chain))
    is_written = any(isinstance(one.action, Creation) or changes_network(one) for one in chain)
    for planned in chain:
        if isinstance(planned.action, StartGuest | ResumeGuest) and (wanted or present):
            is_unchanged = present and not is_written and planned.action.vmid == vmid
            return _Use(
                action=planned.id,
                claims=present if is_unchanged else wanted | present,
                is_new=_never_ran(builder, chain, guest),
                refusal="Not started",
                replaced=_replaced(want, guest, (*chain, *_requests(builder, replica))) - wanted,
            )
    if guest is None or guest.power in _DOWN or not wanted - present:
        return None
    for planned in chain:
        if changes_network(planned):
            return _Use(
                action=planned.id,
                claims=wanted - present,
                is_new=True,
                refusal="Network settings not changed",
            )
    return None


def _requests(builder: PlanBuilder, replica: ReplicaId) -> list[PlannedAction]:
    """Return the actions on a guest that wait for an approval."""
    on_guests = (
        one for one in builder.awaiting_approval.values() if isinstance(one, PlannedAction)
    )
    return [one for one in on_guests if (one.service, one.index) == replica]


def _replaced(
    want: DesiredGuest | None, guest: ObservedGuest | None, chain: tuple[PlannedAction, ...]
) -> frozenset[AddressClaim]:
    """Return the claims that a guest loses with these actions."""
    if want is None or guest is None or not isinstance(guest.config, Known):
        return frozenset()
    written = guest_copies.writes_in(chain, guest.vmid)
    if not written:
        return frozenset()
    after = planned_cards.after_writes(want, guest.config.value, written)
    return frozenset(guest_addresses.known_addresses(want, guest)) - planned_cards.claims(after)


def changes_network(planned: ProposedAction) -> bool:
    """Return whether an action writes a card or its addresses."""
    action = planned.action
    return isinstance(action, ConfigureGuest) and any(
        key.startswith(("net", "ipconfig")) for key in action.set
    )


def _never_ran(
    builder: PlanBuilder, chain: tuple[PlannedAction, ...], guest: ObservedGuest | None
) -> bool:
    if guest is None or any(isinstance(planned.action, Creation) for planned in chain):
        return True
    known = builder.inputs.history.last_known.get(guest.vmid)
    return known is not None and not known.has_run


def _users(builder: PlanBuilder) -> tuple[dict[AddressClaim, _User], list[ObservedGuest]]:
    """Return the guest that uses or may use each address, and the guests that were never read."""
    users: dict[AddressClaim, _User] = {}
    never_read: list[ObservedGuest] = []
    names = {verdict.vmid: subject for subject, verdict in builder.verdicts.items()}
    replicas = ownership.replicas(builder.ownership)
    for vmid, guest in sorted(builder.inputs.observed.guests.items()):
        replica = replicas.get(vmid)
        state = _state_text(builder, guest, replica)
        if guest.template or not state:
            continue
        claims = _claims(builder, guest, builder.wanted.get(replica) if replica else None)
        if claims is None:
            never_read.append(guest)
            continue
        name = guest_text(builder, guest, names)
        user = _User(owner=vmid if replica is None else replica, text=f"{name}, which {state}")
        for claim in claims:
            users.setdefault(claim, user)
    return users, never_read


def guest_text(
    builder: PlanBuilder, guest: ObservedGuest, names: Mapping[VmId | None, str] | None = None
) -> str:
    """Return a guest with its place for people. ``names`` has the subjects of the plan."""
    place, replica = f"{guest.vmid} on {guest.node}", builder.replicas.get(guest.vmid)
    if replica is None:
        return f"{guest.name or 'a guest'} ({place}, not managed by qlop)"
    names = names or {verdict.vmid: subject for subject, verdict in builder.verdicts.items()}
    return f"{names.get(guest.vmid, removed_guest_name(*replica))} ({place})"


def _of_unplanned(builder: PlanBuilder) -> dict[AddressClaim, _User]:
    """Return the addresses of the guests that a bug holds, also of stopped and missing ones."""
    found: dict[AddressClaim, _User] = {}
    for name in sorted(builder.unplanned & builder.inputs.desired.guests.keys()):
        want = builder.inputs.desired.guests[name]
        claims: tuple[AddressClaim, ...] = ()
        if guest := builder.ownership.owned.get(want.replica):
            claims = tuple(guest_addresses.known_addresses(want, guest))
        elif gone := last_seen.vanished(builder).get(want.replica):
            claims = gone.guest.claims
        user = _User(
            owner=want.replica,
            text=f"{name}, which a bug in qlop keeps from being planned",
            remedy=f"Choose another address, or see `qlop explain {name}`.",
        )
        found |= dict.fromkeys(claims, user)
    return found


def _reserved(builder: PlanBuilder) -> dict[AddressClaim, _User]:
    """Return the old addresses of the guests whose change may still be undone."""
    found: dict[AddressClaim, _User] = {}
    for replica in sorted(builder.inputs.history.trials):
        want, guest = builder.wanted.get(replica), builder.ownership.owned.get(replica)
        if want is not None and guest is not None:
            old = {*guest_addresses.rollback_addresses(guest, builder.trial(want, guest))}
            user = _User(
                owner=replica,
                text=f"{want.name}, if its last change is undone",
                remedy=f"Wait until qlop has stopped watching {want.name}.",
            )
            found |= dict.fromkeys(old - {*guest_addresses.observed_addresses(guest)}, user)
    return found


def _claims(
    facts: PlanFacts, guest: ObservedGuest, want: DesiredGuest | None
) -> tuple[AddressClaim, ...] | None:
    """Return the last known addresses of a guest, None if they were never read."""
    claims = tuple(guest_addresses.known_addresses(want, guest))
    if isinstance(guest.config, Known):
        return claims
    known = facts.inputs.history.last_known.get(guest.vmid)
    return (*known.claims, *claims) if known is not None else None


def _state_text(builder: PlanBuilder, guest: ObservedGuest, replica: ReplicaId | None) -> str:
    """Return the state of a guest that uses its addresses; empty text if it is stopped."""
    in_flight = builder.in_flight.get(replica) if replica is not None else None
    if in_flight is not None and TRAITS[in_flight.intended.verb].brings_up:
        return "is being started"
    if guest.power in _DOWN or guest.lock in CREATION_LOCKS or is_retired(builder.inputs, guest):
        return ""
    texts = {Power.UNKNOWN: "may be running", Power.PAUSED: "is paused"}
    return texts.get(guest.power, "is running")


def _conflict_hold(use: _Use, claim: AddressClaim, user: _User) -> Held:
    held = _taken_hold(use.refusal, claim, user)
    if claim in use.replaced:
        remedy = "The guest starts after its new network settings are written."
        return replace(held, reason=Hold.DEPENDENCY, remedy=remedy)
    return held


def _taken_hold(refusal: str, claim: AddressClaim, user: _User) -> Held:
    message = f"{refusal}: {claim[0]} is also the address of {user.text}."
    return Held(reason=Hold.ADDRESS_IN_USE, message=message, remedy=user.remedy)


def _unread_hold(use: _Use, never_read: list[ObservedGuest]) -> Held:
    guests = first_names([f"{guest.vmid} on {guest.node}" for guest in never_read], 5)
    return Held(
        reason=Hold.CONFIG_UNREAD,
        message=f"{use.refusal}: {min(use.claims)[0]} may be in use. The addresses of {guests}"
        " were never read.",
        remedy="Bring the node back, or check that the API token has VM.Audit on these guests.",
    )
