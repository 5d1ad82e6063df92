"""Ask before a copy enters the network of its original.

It has the passwords and the jobs of that guest, and perhaps its address. A stopped original asks too,
because nothing holds its next start.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from qlop.model.action.action import ConfigureGuest, RestoreGuest, StartGuest
from qlop.model.action.action_id import approval_key
from qlop.model.addresses import copies, guest_addresses, planned_cards, reports
from qlop.model.addresses.cards import network_text
from qlop.model.addresses.planned_cards import PlannedCard
from qlop.model.desired.source_name import restored_volume
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import GuestKind, Power
from qlop.model.guest.impact import Impact
from qlop.model.guest.option import render
from qlop.model.observed.last_known import AddressClaim
from qlop.model.observed.lasting import is_lasting
from qlop.model.observed.state import BackupContent, GuestConfig, ObservedGuest, name_in
from qlop.model.orders.orders import approval_id
from qlop.model.plan.plan import PlannedAction
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder import approvals
from qlop.rules.builder.backup_content import content_of
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.ownership.marks import config_of

Chain = tuple[PlannedAction, ...]
_JOBS_HINT = "Approve only if the copy may reach the servers there."


def ask_before_starts(builder: PlanBuilder) -> None:
    """Hold the first start of each such copy until a person approves it."""
    for subject, chain in sorted(builder.actions.items()):
        want = builder.wanted.get((chain[0].service, chain[0].index))
        first = next(filter(_lets_start, chain), None)
        if want is None or first is None or not is_first_start(builder, want, chain):
            continue
        cards = cards_at_start(builder, want, chain)
        clash = _clash(builder, want, _saved(builder, want), cards)
        found = clash or _beside_original(builder, want, cards)
        if found is None:
            continue
        start = next((one for one in chain if isinstance(one.action, StartGuest)), None)
        if start is None:
            builder.hold_from(subject, first.id, _start_at_boot_hold(*found))
            continue
        request = _request(builder, want, start, *clash) if clash else _jobs_request(start, *found)
        if held := _require(builder, request, "to start the copy"):
            builder.hold_from(subject, first.id, held)


def ask_before_new_networks(builder: PlanBuilder) -> None:
    """Hold each new network in which a copy that has run would meet a relative."""
    for request in [*builder.awaiting_approval.values()]:
        if isinstance(request, PlannedAction) and (warning := _with_danger(builder, request)):
            builder.request(warning)
    for subject, chain in sorted(builder.actions.items()):
        warning = next(filter(None, (_with_danger(builder, step) for step in chain)), None)
        if warning and (held := _require(builder, warning, "to connect the copy")):
            builder.hold_from(subject, warning.id, held)


def _with_danger(builder: PlanBuilder, write: PlannedAction) -> PlannedAction | None:
    """Return a write with its danger, None if it connects no copy to a relative."""
    replica = (write.service, write.index)
    want = builder.wanted.get(replica)
    if not isinstance(write.action, ConfigureGuest) or want is None or not copies.backup_of(want):
        return None
    observed = builder.inputs.observed
    guest = observed.guests.get(write.action.vmid)
    if guest is None or not isinstance(guest.config, Known):
        return None
    if copies.is_unstarted(want, builder.inputs.history.last_known.get(guest.vmid)):
        return None  # Its first start asks.
    have = guest.config.value
    before = planned_cards.after_writes(want, have, {})
    joined = {(card.slot, card.network) for card in before if card.is_connected}
    after = planned_cards.after_writes(want, have, writes_in((write,), guest.vmid))
    new = [card for card in after if (card.slot, card.network) not in joined]
    if not new:
        return None
    # The backup may be deleted by now, so the copy's own configuration stands in for it.
    unproven = [card for card in new if copies.keeps_address(want.kind, have, card)]
    has_report = any(reports.claims(guest, observed))  # `reported_addresses` compares that.
    if not has_report and (found := _clash(builder, want, None, unproven)):
        danger = _danger(builder, *found)
        hint = "Approve only if the copy has another address by now."
    elif found := _beside_original(builder, want, new):
        danger = _jobs_danger(*found)
        hint = _JOBS_HINT
    else:
        return None
    return replace(
        write,
        reason=f"{write.reason}. Then {danger}",
        impact=max(write.impact, Impact.DISCONNECT),
        hints=(*write.hints, hint),
        endangers_others=True,
    )


def is_first_start(builder: PlanBuilder, want: DesiredGuest, chain: Chain) -> bool:
    """Return whether these actions start a copy that has never run, or let its node start it."""
    backup = copies.backup_of(want)
    if not backup:
        return False
    if restore := _restore_in(chain):
        return restore.volume == backup
    started = (one.action.vmid for one in filter(_lets_start, chain))
    known = builder.inputs.history.last_known
    return any(copies.is_unstarted(want, known.get(vmid)) for vmid in started)


def cards_at_start(
    builder: PlanBuilder, want: DesiredGuest, chain: Chain
) -> tuple[PlannedCard, ...]:
    """Return the cards that a copy has at its first start."""
    restore = _restore_in(chain)
    if restore is None:
        vmid = next(filter(_lets_start, chain)).action.vmid
        have = config_of(builder.inputs.observed.guests[vmid])
        return planned_cards.after_writes(want, have, writes_in(chain, vmid))
    saved = _saved(builder, want)
    assert saved is not None, "a restore is planned only if its backup was read"
    options = (key for key in want.options if key.startswith("ipconfig"))
    written = {key: render(want.kind, key, want.options[key]) for key in options}
    written |= restore.params
    if want.networks_declared:
        written |= dict.fromkeys(saved.nics.keys() - {nic.slot for nic in want.nics}, "")
    return planned_cards.after_writes(want, saved, written, has_new_macs=True)


def writes_in(chain: Chain, vmid: int) -> dict[str, str]:
    """Return the options that some actions write to a guest. A deleted one is empty."""
    written: dict[str, str] = {}
    for action in (one.action for one in chain):
        if isinstance(action, ConfigureGuest) and action.vmid == vmid:
            written |= {**dict.fromkeys(action.delete, ""), **action.set}
    return written


def _restore_in(chain: Chain) -> RestoreGuest | None:
    return next((one.action for one in chain if isinstance(one.action, RestoreGuest)), None)


def _lets_start(planned: PlannedAction) -> bool:
    """Return whether an action starts a guest, now or with the next boot of its node."""
    action = planned.action
    sets_onboot = isinstance(action, ConfigureGuest) and action.set.get("onboot") == "1"
    return sets_onboot or isinstance(action, StartGuest)


def _saved(builder: PlanBuilder, want: DesiredGuest) -> GuestConfig | None:
    content = content_of(builder, copies.backup_of(want))
    return content.config if isinstance(content, BackupContent) else None


def _clash(
    builder: PlanBuilder,
    want: DesiredGuest,
    saved: GuestConfig | None,
    cards: Iterable[PlannedCard],
) -> tuple[PlannedCard, ObservedGuest] | None:
    """Return a card of a copy, and a guest in its network that may have the same address."""
    connected = [card for card in cards if card.is_connected]
    for other in _relatives(builder, want, saved):
        theirs = _claims(builder, other)
        for card in connected:
            if theirs is None or card.claims & theirs:
                return card, other
            is_beside = any(claim[1:] == card.network for claim in theirs)
            if is_beside and copies.keeps_address(want.kind, saved, card):
                return card, other
    return None


def _beside_original(
    builder: PlanBuilder, want: DesiredGuest, cards: Sequence[PlannedCard]
) -> tuple[PlannedCard, ObservedGuest] | None:
    """Return a card of a copy, and its original in that network. Copies may share a network."""
    original = copies.vmid_in(copies.backup_of(want))
    for other in _relatives(builder, want, _saved(builder, want)):
        replica = builder.replicas.get(other.vmid)
        copied = copies.backup_of(builder.wanted.get(replica) if replica else None)
        if other.vmid != original and copies.vmid_in(copied) == original:
            continue
        networks = {claim[1:] for claim in _claims(builder, other) or ()}
        for card in cards:
            if card.is_connected and card.network in networks:
                return card, other
    return None


def _relatives(
    builder: PlanBuilder, want: DesiredGuest, saved: GuestConfig | None
) -> Iterator[ObservedGuest]:
    """Yield the original and its other copies, except those that are out of use."""
    for vmid, other in sorted(builder.inputs.observed.guests.items()):
        replica = builder.replicas.get(vmid)
        if other.kind is not want.kind or replica == want.replica or not is_lasting(other):
            continue
        if replica is not None and other.power is Power.STOPPED:
            if replica not in builder.wanted or builder.ownership.owned.get(replica) is not other:
                continue
        if _is_relative(other, copies.backup_of(want), saved):
            yield other


def _is_relative(other: ObservedGuest, backup: str, saved: GuestConfig | None) -> bool:
    original = copies.vmid_in(backup)
    if not isinstance(other.config, Known):
        return other.vmid == original
    have = other.config.value
    if original and have.mark and copies.vmid_in(restored_volume(have.mark.build)) == original:
        return True
    if saved is None:
        return other.vmid == original
    # A restored original has another VMID, and its VMID may belong to another guest by now.
    if {nic.mac for nic in have.nics.values()} & {nic.mac for nic in saved.nics.values()}:
        return True
    has_same_id = bool(saved.hardware_id) and saved.hardware_id == have.hardware_id
    return other.vmid == original and (has_same_id or other.name == name_in(saved.options))


def _claims(builder: PlanBuilder, guest: ObservedGuest) -> frozenset[AddressClaim] | None:
    """Return the addresses and MACs on the connected cards of a guest, None if never read."""
    if isinstance(guest.config, Known):
        disconnected = guest_addresses.disconnected_addresses(guest)
        return frozenset(guest_addresses.observed_addresses(guest)).difference(disconnected)
    known = builder.inputs.history.last_known.get(guest.vmid)
    return frozenset(known.claims) if known is not None else None


def _request(
    builder: PlanBuilder,
    want: DesiredGuest,
    start: PlannedAction,
    card: PlannedCard,
    other: ObservedGuest,
) -> PlannedAction:
    """Return the start with its danger, and with the ways around it."""
    shared = _shared_address(builder, card, other)
    cure = f"Or remove or change {shared} in the manifest." if shared else _other_address(want)
    when = f"when {other.name or 'that guest'} starts" if other.power is Power.STOPPED else "then"
    condition = "Approve only if DHCP or cloud-init gives the copy another address."
    return replace(
        start,
        reason=f"{_danger(builder, card, other)}. Users may reach the wrong guest {when}",
        impact=Impact.DISCONNECT,
        hints=(f"{condition} {_elsewhere(card)} {cure}",),
        endangers_others=True,
    )


def _jobs_request(start: PlannedAction, card: PlannedCard, other: ObservedGuest) -> PlannedAction:
    """Return the start of a copy that has an address of its own, with its danger."""
    return replace(
        start,
        reason=_jobs_danger(card, other),
        impact=Impact.DISCONNECT,
        hints=(f"{_JOBS_HINT} {_elsewhere(card)}",),
        endangers_others=True,
    )


def _jobs_danger(card: PlannedCard, other: ObservedGuest) -> str:
    return (
        f"the copy has the passwords and the scheduled jobs of {other.name or other.vmid},"
        f" and both are on {network_text(card.network)}"
    )


def _elsewhere(card: PlannedCard) -> str:
    return f"Give {card.slot} another vlan or bridge in the manifest, or write power: stopped."


def _shared_address(builder: PlanBuilder, card: PlannedCard, other: ObservedGuest) -> str:
    """Return an address or MAC that PVE gives both guests, empty if there is none."""
    shared = card.claims & (_claims(builder, other) or frozenset())
    return min(shared)[0] if shared else ""


def _danger(builder: PlanBuilder, card: PlannedCard, other: ObservedGuest) -> str:
    name = f"{other.name or 'a guest'} ({other.vmid} on {other.node})"
    where = f"both are on {network_text(card.network)}"
    if shared := _shared_address(builder, card, other):
        return f"the copy has {shared} of {name}, and {where}"
    return f"the copy may keep the address that is set inside {name}, and {where}"


def _require(builder: PlanBuilder, request: PlannedAction, what: str) -> Held | None:
    """Ask for an approval. Return the hold until it is given."""
    key = approval_id(approval_key(request.action))
    waiting = Held(
        reason=Hold.APPROVAL,
        message=f"Waiting for an approval {what}, because {request.reason}.",
        remedy=f"{' '.join(request.hints)} To go on all the same: `qlop approve {key}`.",
        approval=key,
        repeats_request=True,
    )
    return approvals.require(builder, request, what, waiting)


def _start_at_boot_hold(card: PlannedCard, other: ObservedGuest) -> Held:
    return Held(
        reason=Hold.ADDRESS_IN_USE,
        message=f"With onBoot, the next boot of its node would start the copy beside"
        f" {other.name or other.vmid}. Both are on {network_text(card.network)}.",
        remedy=f"Write onBoot: false in the manifest, or give {card.slot} another vlan or bridge.",
    )


def _other_address(want: DesiredGuest) -> str:
    inside = "Or start it with linkDown: true, and change its address in the console."
    if want.kind is GuestKind.CONTAINER:
        return inside
    return f"{inside} If its system has cloud-init, you can add cloudInit and an address."
