"""Generate whole inputs of the planner."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from typing import Any

from hypothesis import strategies as st

from qlop.model.desired.state import (
    Desired,
    DesiredGuest,
)
from qlop.model.history.folds.fold import fold
from qlop.model.history.records import JournalRecord
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.node import ObservedNode
from qlop.model.observed.state import (
    Observed,
    ObservedGuest,
)
from qlop.model.orders.active_orders import fold as fold_orders
from qlop.model.orders.orders import Order
from qlop.model.plan.plan import PlanInput
from qlop.model.units import GIB
from tests import builders as b
from tests.strategies.choices import choose, lists_of
from tests.strategies.converged import converged_guest, ct_template, stores
from tests.strategies.desired import desired_states
from tests.strategies.drifts import DRIFTS, OBSTACLES, Mutation, with_config
from tests.strategies.history import backups, guest_tasks, journals, tombstones, undelete_orders


@dataclass(frozen=True, slots=True, kw_only=True)
class World:
    """A desired state, an observation of the cluster, the journal, and the orders."""

    desired: Desired
    observed: Observed
    records: tuple[JournalRecord, ...] = ()
    orders: tuple[Order, ...] = ()

    @property
    def source(self) -> PlanInput:
        """Return the input of the planner."""
        return PlanInput(
            desired=self.desired,
            observed=self.observed,
            history=replace(fold(self.records), is_gap_confirmed=True),
            now=b.NOW,
            orders=fold_orders(self.orders),
        )


@st.composite
def _existing(
    draw: st.DrawFn, desired: Desired, mutations: Sequence[Mutation]
) -> list[ObservedGuest]:
    """Return some of the desired guests, with random differences and their own VMIDs."""
    found: list[ObservedGuest] = []
    for number, want in enumerate(sorted(desired.guests.values(), key=lambda one: one.name)):
        if draw(st.integers(0, 2)) == 0:
            continue
        vmid = want.vmid if want.vmid is not None else 10100 + number
        guest = converged_guest(want, vmid, choose(draw, b.NODES))
        for mutate in draw(lists_of(mutations, 2)):
            guest = mutate(guest)
        found.append(guest)
    return found


@st.composite
def _others(draw: st.DrawFn, guests: Sequence[ObservedGuest]) -> list[ObservedGuest]:
    """Return orphaned, unmanaged and copied guests."""
    found: list[ObservedGuest] = []
    for number in range(draw(st.integers(0, 5))):
        orphan = converged_guest(b.desired_guest("old", number + 1), 10200 + number)
        mutations = (*DRIFTS, *OBSTACLES)
        for mutate in draw(lists_of(mutations, 1)):
            orphan = mutate(orphan)
        found.append(orphan)
    if draw(st.booleans()):
        found.append(b.guest(10000, name="stranger", config=b.config(hardware_id="uuid:s")))
    copies = draw(st.booleans())
    if guests and copies:
        copied: ObservedGuest = choose(draw, guests)
        copy = with_config(lambda config: replace(config, hardware_id="uuid:copy"))(copied)
        found.append(replace(copy, vmid=VmId(10300)))
    return found


@cache
@st.composite
def nodes(draw: st.DrawFn) -> list[ObservedNode]:
    memory = st.sampled_from([8 * GIB, 32 * GIB, 256 * GIB])
    changes: st.SearchStrategy[dict[str, Any]] = st.sampled_from(
        [{}, {}, {}, {}, {"online": False}, {"maintenance": True}, {"memory_bytes": 0}]
    )
    return [
        replace(b.node(name, memory_bytes=draw(memory)), **draw(changes))
        for name in b.NODES
        if draw(st.integers(0, 9)) != 0
    ]


@cache
@st.composite
def worlds(draw: st.DrawFn) -> World:
    """Return any cluster that can be observed, with all kinds of problems."""
    desired = draw(desired_states())
    ours = draw(_existing(desired, (*DRIFTS, *OBSTACLES)))
    guests = [*ours, *draw(_others(ours)), b.template(), ct_template()]
    observed = b.observed(
        *{guest.vmid: guest for guest in guests}.values(),
        nodes=draw(nodes()),
        with_template=False,
        stores=[one for one in stores() if draw(st.integers(0, 12)) != 0],
        tasks=draw(guest_tasks(guests)),
        backups=draw(backups(guests)),
    )
    return World(
        desired=desired,
        observed=observed,
        records=(*draw(journals(desired, guests)), *draw(tombstones(guests))),
        orders=draw(undelete_orders(guests)),
    )


@cache
@st.composite
def healthy_worlds(draw: st.DrawFn) -> World:
    """Return a healthy cluster in which some guests are missing or differ."""
    desired = draw(desired_states())
    ours = draw(_existing(desired, DRIFTS))
    observed = b.observed(*ours, b.template(), ct_template(), with_template=False, stores=stores())
    return World(desired=desired, observed=observed)


@st.composite
def converged_worlds(draw: st.DrawFn) -> World:
    """Return a cluster in which every guest matches its manifest."""
    desired = draw(desired_states())
    apart = any(guest.placement.apart_from for guest in desired.guests.values())
    guests = []
    for number, name in enumerate(sorted(desired.guests)):
        want = desired.guests[name]
        allowed = sorted(want.placement.allowed or b.NODES)
        node = (
            b.NODES[sorted(desired.services).index(want.service)]
            if apart
            else choose(draw, allowed)
        )
        if apart:
            want = replace(want, placement=replace(want.placement, allowed=None))
            desired = _replaced(desired, want)
        vmid = want.vmid if want.vmid is not None else 10100 + number
        guests.append(converged_guest(want, vmid, NodeName(node)))
    observed = b.observed(
        *guests, b.template(), ct_template(), with_template=False, stores=stores()
    )
    return World(desired=desired, observed=observed)


def _replaced(desired: Desired, want: DesiredGuest) -> Desired:
    return replace(desired, guests={**desired.guests, want.name: want})
