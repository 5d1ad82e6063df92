"""Note what people want of a guest that does not work: by an order, a manifest or a start."""

from collections.abc import Collection, Mapping
from dataclasses import replace
from datetime import datetime, timedelta

from qlop.model.desired.change_policy import POWER
from qlop.model.features.oversight import SILENT_AGENT, STAYS_OFF
from qlop.model.guest.guest import Power
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import VmId
from qlop.model.observed.state import ObservedGuest
from qlop.model.orders.orders import Accept
from qlop.model.status.guest_record import GuestRecords, State
from qlop.model.status.status import Status
from qlop.watch.oversight.run.memory import Memory

_FOR_GOOD = timedelta(days=365)
"""An acceptance that lasts longer has no end that anybody waits for."""


def note_accepted(memory: Memory, orders: Collection[Accept], now: datetime) -> None:
    """Note the troubles that a person has accepted."""
    for vmid, guest in memory.troubled.items():
        risk = SILENT_AGENT if guest.trouble is Trouble.HUNG else STAYS_OFF
        own = [order for order in orders if order.risk == risk and str(vmid) in order.other_names]
        since = guest.since
        if memory.guests[vmid].node is None and not memory.guests[vmid].is_running:
            # qlop does not remember that it ran, so this is the stop that was accepted.
            since = min([since, *(order.at for order in own)])
        ends = [order.until for order in own if order.covers_outage(since)]
        is_for_good = any(end is None or end - now > _FOR_GOOD for end in ends)
        memory.guests[vmid].lacks_agent = risk == SILENT_AGENT and is_for_good
        memory.troubled[vmid] = replace(guest, since=since, is_accepted=bool(ends))


def give_up_unwanted(memory: Memory, records: GuestRecords) -> None:
    """End the troubles of guests that were replaced, or that their manifests now leave off."""
    for vmid in [*memory.troubled]:
        guest = records.with_vmid(vmid)
        if guest is not None and guest.state is State.OFF and guest.outage is None:
            memory.give_up(vmid)
            memory.guests[vmid].ran_at = None


def note_failed_checks(memory: Memory, status: Status) -> None:
    """Note the unmanaged guests that fail. A restored copy takes their checks, and ends that."""
    for vmid, known in memory.guests.items():
        if vmid in status.listed_checks:
            health = status.other_health.get(vmid)
            is_open = known.is_failing and not (health and health.is_good)
            known.is_failing = is_open or vmid in status.other_unhealthy
        elif known.is_failing:
            known.is_failing = False
            if memory.trouble_of(vmid) is Trouble.STOPPED_IN_OUTAGE:
                memory.give_up(vmid)  # Its remedy would start it beside the copy.
                known.ran_at = None


def note_starts_by_hand(
    memory: Memory, guests: Mapping[VmId, ObservedGuest], status: Status
) -> None:
    """Note which guests run against their manifests. After a crash, the plan has forgotten it."""
    by_hand = set()
    for changed in status.by_hand:
        powers = [change.after for change in changed.open if change.field == POWER]
        if Power.RUNNING.value in powers:
            by_hand.add(changed.vmid)
    for vmid, guest in guests.items():
        if guest.power is Power.RUNNING:
            memory.guests[vmid].runs_by_hand = vmid in by_hand
