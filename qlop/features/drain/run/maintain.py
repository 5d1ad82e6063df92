"""Drain, patch, reboot and refill one node after the other. Any deviation stops the run.

The daemon moves the guests. This module only gives orders and checks the results. So a run that is
interrupted leaves at most one drained node.
"""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import timedelta
from typing import Protocol

from qlop.features.drain.plan.maintenance_step import step_of
from qlop.features.drain.show.drain import summary_text
from qlop.model.ids import ActionId, NodeName, OrderId, VmId
from qlop.model.observed.state import Observed
from qlop.model.orders import NO_END, Approve, Drain, Order, Revoke, approval_id
from qlop.model.plan.drain import DrainState, MaintenanceStep, NodeDrain
from qlop.model.plan.plan import Plan, PlanInput
from qlop.ports import Clock, ErrorKind, Ids, PortError
from qlop.text.duration import duration_text

POLL = timedelta(seconds=1)
READ_POLL = timedelta(seconds=5)
REPEAT = timedelta(minutes=1)
"""How often the run says what it still waits for."""
BLOCKED_MAX = timedelta(minutes=3)
"""Guests that are blocked for so long need a person."""
TIMEOUT = timedelta(minutes=20)
"""How long a node may take to reboot, or a guest to become healthy."""
SLOWER_MAX = 5
"""Migrations may take so many times their expected time, in addition to ``TIMEOUT``."""


class DeviationError(Exception):
    """The cluster does not behave as the run was planned."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DaemonView:
    """What the daemon reports. ``working`` are the running guests whose checks pass."""

    orders: frozenset[str]
    drains: Sequence[NodeDrain]
    asks: Sequence[ActionId]
    working: frozenset[str]


class MaintainedSite(Protocol):
    """The daemon, the cluster and its nodes. Each method may raise ``PortError``."""

    async def read(self, assumed: Sequence[Order]) -> tuple[PlanInput, Plan]:
        """Read the whole cluster now, and plan with more orders."""
        ...

    def view(self) -> DaemonView:
        """Return the last status of the daemon."""
        ...

    def give(self, orders: Sequence[Order]) -> None:
        """Give orders to the daemon."""
        ...

    async def run_on(self, node: NodeName, command: str) -> None:
        """Run ``upgrade`` or ``reboot`` on a node."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class Maintenance:
    """A run over several nodes."""

    site: MaintainedSite
    clock: Clock
    ids: Ids
    say: Callable[[str], None]
    show_progress: Callable[[str], None]
    """Says what the run does during a step that takes time."""
    by: str
    reason: str = "qlop maintain"
    needs_spare: bool = True
    unmanaged: Mapping[VmId, str] = field(default_factory=dict)
    hand_over: Callable[[NodeName], None] | None = None
    """Returns when a person has patched a drained node. None: qlop patches and reboots it."""
    _known_drains: set[OrderId] = field(default_factory=set, init=False)
    """The orders of this run, and those from before it. The run ends only these."""

    async def steps(self, nodes: Iterable[NodeName]) -> list[MaintenanceStep]:
        """Return the steps in their order, and change nothing.

        All guests return after each step, so every order works if one does. The node with the
        fewest guests tries the update first. The node on which qlop runs is the last.
        """
        source, _ = await self.site.read([])
        self._known_drains.update(order.id for order in source.orders.drains)
        found = [await self._step(node) for node in nodes]
        return sorted(found, key=lambda step: (step.runs_qlop, len(step.guests), step.node))

    def obstacles(self, step: MaintenanceStep) -> tuple[str, ...]:
        """Return why a step must not be taken."""
        return step.obstacles or (step.without_spare if self.needs_spare else ())

    async def carry_out(self, step: MaintenanceStep) -> None:
        """Take one step.

        Raises:
            DeviationError: nothing more is done then. A drained node stays drained.
            PortError: as the site does.
        """
        node, working = step.node, self.site.view().working
        again = await self._step(node)
        self._check(again)
        if {(one.vmid, one.mode) for one in again.guests} - {
            (one.vmid, one.mode) for one in step.guests
        }:
            raise DeviationError(f"Node {node} has other guests than when the run was planned.")
        order = replace(self._drain(node, "drain"), targets=again.targets)
        self.site.give([order])
        await self._follow(step, order.id, DrainState.DRAINED)
        await self._await_working(working)
        before = await self._check_empty(node)
        if self.hand_over is not None:
            self.hand_over(node)
        else:
            await self._upgrade_and_reboot(node)
        await self._await_node(node, lambda now: _missing(node, before.observed, now))
        source, _ = await self.site.read([])
        self._check_drains(source, node)
        self.site.give([self._revoke(one.id) for one in source.orders.drains if one.node == node])
        await self._follow(step, order.id, None)
        await self._await_working(working)
        self.say(f"Node {node} is done.")

    async def _step(self, node: NodeName) -> MaintenanceStep:
        self.show_progress(f"Checking where the guests of node {node} can go.")
        return step_of(*await self.site.read([self._drain(node, "drain")]), node)

    def _check(self, step: MaintenanceStep) -> None:
        if obstacles := self.obstacles(step):
            raise DeviationError(obstacles[0])

    def _check_drains(self, source: PlanInput, node: NodeName) -> None:
        """Check that nobody else has begun to work on the node."""
        for order in source.orders.drains:
            if order.node == node and order.id not in self._known_drains:
                raise DeviationError(f"{order.by} has also drained {node}. Ask this person why.")

    async def _check_empty(self, node: NodeName) -> PlanInput:
        """Read the cluster again, and check that the node may be rebooted now."""
        source, plan = await self.site.read([])
        if not any((one.node, one.state) == (node, DrainState.DRAINED) for one in plan.drains):
            raise DeviationError(f"Node {node} is no longer drained.")
        self._check_drains(source, node)
        self._check(step_of(source, plan, node))
        return source

    async def _upgrade_and_reboot(self, node: NodeName) -> None:
        """Patch a node. The drain is ordered again before each command, so the history has it."""
        self.say(f"Upgrading node {node}.")
        self.site.give([self._drain(node, "upgrade")])
        await self.site.run_on(node, "upgrade")
        await self._await_node(node, lambda _: "")  # An upgrade restarts the services of PVE.
        before = (await self._check_empty(node)).observed
        self.say(f"Rebooting node {node}.")
        self.site.give([self._drain(node, "reboot")])
        try:
            await self.site.run_on(node, "reboot")
        except PortError as error:
            if error.kind is not ErrorKind.AMBIGUOUS:  # A reboot may end the connection.
                raise

        def not_rebooted(now: Observed) -> str:
            limit = max(
                before.nodes[node].uptime_s, (now.taken_at - before.taken_at).total_seconds()
            )
            return "" if now.nodes[node].uptime_s < limit else f"Node {node} has not rebooted."

        await self._await_node(node, not_rebooted)

    async def _follow(self, step: MaintenanceStep, order: OrderId, end: DrainState | None) -> None:
        """Wait for the end of the drain or of the return, and approve the planned restarts."""
        approved: set[ActionId] = set()
        shown, blocked_for = None, timedelta()
        limit = TIMEOUT * (1 + len(step.restarted)) + SLOWER_MAX * timedelta(
            seconds=step.expected_s
        )
        for _ in range(limit // POLL):
            await self.clock.sleep(POLL)
            view = self.site.view()
            if (order in view.orders) != (end is not None):
                if shown is not None:
                    raise DeviationError(f"Somebody has ended the drain of {step.node}.")
                continue
            drain = next((one for one in view.drains if one.node == step.node), None)
            if drain is None:
                return
            if shown != (shown := (drain.state is end, drain.moved)) and not drain.is_blocked:
                self.say(summary_text(drain))
            if drain.state is end:
                return
            blocked_for = blocked_for + POLL if drain.is_blocked else timedelta()
            if drain.is_blocked and self._approve_next(step, drain, view, approved):
                blocked_for = timedelta()
            if blocked_for > BLOCKED_MAX:
                guest = min(drain.guests, key=lambda one: not one.remedy)
                raise DeviationError(f"{guest.name} does not move. {guest.message} {guest.remedy}")
        raise DeviationError(f"The guests of {step.node} take much longer than expected.")

    def _approve_next(
        self, step: MaintenanceStep, drain: NodeDrain, view: DaemonView, approved: set[ActionId]
    ) -> bool:
        """Approve one move that the person has confirmed. A move that has failed is not approved again."""
        planned = {(guest.vmid, guest.mode) for guest in step.guests}
        if approved.intersection(view.asks):
            return False
        for action in view.asks:
            guests = {
                (one.vmid, one.mode) for one in drain.guests if one.approval == approval_id(action)
            }
            if guests and guests <= planned:
                now, name = self.clock.now(), OrderId(self.ids.cycle_id())
                self.site.give(
                    [
                        Approve(
                            id=name,
                            at=now,
                            by=self.by,
                            reason=self.reason,
                            until=now + TIMEOUT,
                            action=action,
                        )
                    ]
                )
                approved.add(action)
                return True
        return False

    async def _await_working(self, names: frozenset[str]) -> None:
        async def problem() -> str:
            failed = sorted(names - self.site.view().working)
            return f"These guests no longer work: {', '.join(failed)}." if failed else ""

        await self._await(problem)

    async def _await_node(self, node: NodeName, missing: Callable[[Observed], str]) -> None:
        async def problem() -> str:
            try:
                observed = (await self.site.read([]))[0].observed
            except PortError as error:
                return f"The cluster can't be read: {error}."
            is_up = observed.is_online(node) and observed.nodes[node].uptime_s > 0
            return missing(observed) if is_up else f"Node {node} has not come back."

        await self._await(problem)

    async def _await(self, problem: Callable[[], Awaitable[str]]) -> None:
        deadline, shown, repeat_at = self.clock.now() + TIMEOUT, "", self.clock.now()
        while text := await problem():
            now = self.clock.now()
            if now > deadline:
                raise DeviationError(text)
            if text != shown or now >= repeat_at:
                self.show_progress(f"{text} Waiting, at most {duration_text(deadline - now)}.")
                shown, repeat_at = text, now + REPEAT
            await self.clock.sleep(READ_POLL)

    def _drain(self, node: NodeName, purpose: str) -> Drain:
        name, reason = OrderId(self.ids.cycle_id()), f"{self.reason}: {purpose}"
        self._known_drains.add(name)
        return Drain(
            id=name,
            at=self.clock.now(),
            by=self.by,
            reason=reason,
            until=NO_END,
            node=node,
            unmanaged=self.unmanaged,
        )

    def _revoke(self, order: OrderId) -> Revoke:
        now, name = self.clock.now(), OrderId(self.ids.cycle_id())
        return Revoke(
            id=name, at=now, by=self.by, reason=self.reason, until=now + TIMEOUT, order=order
        )


def _missing(node: NodeName, before: Observed, now: Observed) -> str:
    """Return a storage that the node has lost, empty if there is none."""
    for key, storage in sorted(before.storages.items()):
        if (
            storage.node == node
            and storage.active
            and not (key in now.storages and now.storages[key].active)
        ):
            return f"Storage {storage.storage} is no longer active on {node}."
    return ""
