"""Drain, patch, reboot and refill one node after the other. Any deviation stops the run.

The daemon moves the guests. This module only gives orders and checks the results. It saves its
progress before each change, so an interrupted run can continue.
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import field, replace
from datetime import timedelta
from functools import partial
from typing import Any, Protocol

from qlop.features.drain.plan.maintenance_step import step_of
from qlop.features.drain.plan.progress import has_ceph_storage
from qlop.features.drain.run.maintenance_file import MaintenanceFile, Progress, Stage
from qlop.features.drain.run.read_ceph import CephState
from qlop.features.drain.run.step_consent import StepConsent
from qlop.features.drain.show.drain import move_news, summary_text
from qlop.model.action.action_id import approval_key
from qlop.model.features.drain import DrainState, GuestMove, MaintenanceStep, NodeDrain
from qlop.model.ids import ActionId, NodeName, OrderId, VmId
from qlop.model.messages.text import short
from qlop.model.observed.state import Observed
from qlop.model.orders import limits
from qlop.model.orders.orders import Drain, Head, Order, Revoke
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.text.duration import duration_text
from qlop.model.value_class import value_class
from qlop.ports import Clock, ErrorKind, Ids, PortError

POLL = timedelta(seconds=1)
READ_POLL = timedelta(seconds=5)
REPEAT = timedelta(minutes=1)
"""How often the run says what it still waits for."""
BLOCKED_MAX = timedelta(minutes=3)
"""Guests that are blocked for so long need a person."""
UNSEEN_MAX = timedelta(minutes=5)
"""A drain that the daemon has not shown for so long was revoked before the first look."""
TIMEOUT = timedelta(minutes=20)
"""How long a node may take to reboot, or a guest to become healthy."""
SHUTDOWN = timedelta(minutes=5)
"""A node that still runs so long after a reboot was due has not got the command."""
UNUSED_CEPH = "No storage of PVE is on Ceph. If nothing else uses Ceph, remove it: `pveceph purge` on its nodes."
CEPH_TIMEOUT = timedelta(hours=2)
CEPH_STEADY = timedelta(minutes=1)
"""Ceph reports a dead OSD or manager as healthy for half a minute."""
SLOWER_MAX = 5
"""Migrations may take so many times their expected time, in addition to ``TIMEOUT``."""


class DeviationError(Exception):
    """The cluster does not behave as the run was planned."""


@value_class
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

    async def ceph(self, node: NodeName, asked: Sequence[NodeName]) -> CephState | None:
        """Return what ``read_ceph`` finds now."""

    def view(self) -> DaemonView:
        """Return the last status of the daemon."""

    def give(self, orders: Sequence[Order]) -> None:
        """Give orders to the daemon."""

    async def run_on(self, node: NodeName, command: str) -> str:
        """Run ``upgrade``, ``upgraded`` or ``reboot`` on a node, and return its output."""


@value_class
class Maintenance:
    """A run over several nodes."""

    site: MaintainedSite
    file: MaintenanceFile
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

    async def _steps(self, nodes: Iterable[NodeName]) -> list[MaintenanceStep]:
        """Return the steps in their order, and change nothing.

        All guests return after each step, so every order works if one does. The node with the
        fewest guests tries the update first. The node on which qlop runs is the last.
        """
        found = [await self._step(node) for node in nodes]
        return sorted(found, key=lambda step: (step.runs_qlop, len(step.guests), step.node))

    async def planned(
        self, nodes: Sequence[NodeName], inputs: PlanInput, command: str
    ) -> Progress:
        """Return the interrupted run for these nodes, or a new one. This changes nothing."""
        limits.check_reason(self.reason)
        found = self.file.resumed(nodes, inputs)
        if found is not None and found.stage is not Stage.CHECK:
            return replace(found, command=command)  # Other nodes can't be checked beside this one.
        found = found or Progress(
            command=command,
            at=inputs.now,
            cluster=frozenset(inputs.observed.nodes),
            steps=(),
            earlier_drains=frozenset(order.id for order in inputs.orders.drains),
        )
        steps = await self._steps(node for node in nodes if node not in found.done)
        waits: dict[str, None] = {}
        for index, step in enumerate(steps):
            ceph = None if step.obstacles else await self.site.ceph(step.node, _online(inputs))
            if ceph and ceph.is_lasting and not has_ceph_storage(inputs):
                ceph = replace(ceph, problem=f"{ceph.problem} {UNUSED_CEPH}")
            if ceph and ceph.is_lasting:
                steps[index] = replace(step, obstacles=(ceph.problem,))
            elif ceph and ceph.problem:
                waits[ceph.problem] = None
        for problem in waits:
            self.say(f"{problem} The maintenance waits for Ceph.")
        return replace(found, command=command, steps=tuple(steps))

    def obstacles(self, step: MaintenanceStep) -> tuple[str, ...]:
        """Return why a step must not be taken."""
        return step.obstacles or (step.without_spare if self.needs_spare else ())

    async def carry_out(self, run: Progress) -> None:
        """Take the steps of a run, from its stage on.

        Raises:
            DeviationError: nothing more is done then. A drained node stays drained.
            PortError: as the site does.
        """
        while run.steps:
            step, node = run.steps[0], run.steps[0].node
            away = self._consent(step, run.order)
            if run.stage is Stage.CHECK:
                run, away = await self._begin(self._saved(run))
            if run.stage is Stage.DRAIN:
                await self._follow(away, run.order, DrainState.DRAINED)
            if run.stage < Stage.RETURN:
                run = self._saved(await self._patch(run), stage=Stage.RETURN)
            await self._await_node(node, partial(_missing, node, run.storages))
            inputs, _ = await self.site.read([])
            _check_drains(inputs, run)
            drains = (one.id for one in inputs.orders.drains if one.node == node)
            back = self._consent(step, None)
            ends = [Revoke(**self._head(), order=drain) for drain in drains]
            self.site.give(await self._with_approvals(ends, back))
            await self._follow(back, run.order, None)
            await self._await_ceph(node, _online(inputs))
            await self._await_working(run.working)
            run = self._saved(run, done=(*run.done, node), steps=run.steps[1:], stage=Stage.CHECK)
            self.say(f"Node {node} is done.")

    def _saved(self, run: Progress, **changes: Any) -> Progress:
        self.file.save(run := replace(run, at=self.clock.now(), **changes))
        return run

    async def _begin(self, run: Progress) -> tuple[Progress, StepConsent]:
        step = run.steps[0]
        self._check(again := await self._step(step.node))
        if await self._await_ceph(step.node, sorted(run.cluster)):
            self._check(again := await self._step(step.node))
        working = self.site.view().working
        if _moves(again) - _moves(step):
            raise DeviationError(
                f"Node {step.node} has other guests than when the run was planned."
            )
        order = replace(self._drain(step.node, "drain"), targets=again.targets)
        consent = self._consent(step, order.id)
        orders = await self._with_approvals([order], consent)
        run = self._saved(run, stage=Stage.DRAIN, order=order.id, working=working)
        self.site.give(orders)
        return run, consent

    async def _step(self, node: NodeName) -> MaintenanceStep:
        self.show_progress(f"Checking where the guests of node {node} can go.")
        return step_of(*await self.site.read([self._drain(node, "drain")]), node)

    def _check(self, step: MaintenanceStep) -> None:
        if obstacles := self.obstacles(step):
            raise DeviationError(obstacles[0])

    async def _await_unneeded(self, run: Progress) -> Observed:
        """Return the cluster when the node may go down. Call this before each step that can do so."""
        observed = await self._check_empty(run)
        if not await self._await_ceph(run.steps[0].node, sorted(run.cluster), CEPH_STEADY):
            return observed
        if self._not_working(run.working):
            await self._await_working(run.working)
            return await self._await_unneeded(run)
        return await self._check_empty(run)

    async def _await_ceph(
        self, node: NodeName, asked: Sequence[NodeName], steady: timedelta = timedelta()
    ) -> bool:
        """Wait until Ceph can spare a node for all of ``steady``. Return whether qlop has waited."""
        failed_at = self.clock.now()

        async def problem() -> str:
            nonlocal failed_at
            if (ceph := await self.site.ceph(node, asked)) and ceph.problem:
                failed_at = self.clock.now()
                return f"{ceph.problem} See `ceph health detail` on a node."
            is_new = ceph is not None and self.clock.now() - failed_at < steady
            return f"Ceph must stay healthy for {duration_text(steady)}." if is_new else ""

        return await self._await(problem, CEPH_TIMEOUT)

    async def _check_empty(self, run: Progress) -> Observed:
        """Read the cluster again, and check that no guest needs the node."""
        node, (inputs, plan) = run.steps[0].node, await self.site.read([])
        if not any((one.node, one.state) == (node, DrainState.DRAINED) for one in plan.drains):
            raise DeviationError(f"Node {node} is no longer drained.")
        _check_drains(inputs, run)
        self._check(step_of(inputs, plan, node))
        return inputs.observed

    async def _patch(self, run: Progress) -> Progress:
        """Patch and reboot a node. Look up what an interrupted run may have sent.

        The drain is ordered again before each command, so the history has it.
        """
        node, stage, due = run.steps[0].node, run.stage, run.at + SHUTDOWN

        def not_rebooted(now: Observed) -> str:
            return "" if run.has_rebooted(now) else f"Node {node} has not rebooted."

        def may_still_reboot(now: Observed) -> str:
            return not_rebooted(now) if now.taken_at < due else ""

        if stage is Stage.REBOOT:
            await self._await_node(node, may_still_reboot)
            if run.has_rebooted((await self.site.read([]))[0].observed):
                return run
        elif stage is Stage.PATCH:
            await self._await_node(node, lambda _: "")
        needs_upgrade = stage is Stage.DRAIN or (  # The answer can take hours, so it comes first.
            stage is Stage.PATCH and not self.hand_over and not await self._is_upgraded(node)
        )
        await self._await_working(run.working)
        before = await self._await_unneeded(run)
        if stage is Stage.DRAIN:
            run = self._saved(run, stage=Stage.PATCH, storages=_storages(node, before))
        if self.hand_over is not None:
            self.hand_over(node)
            return run
        if needs_upgrade:
            self.say(f"Upgrading node {node}.")
            self.site.give([self._drain(node, "upgrade")])
            await self.site.run_on(node, "upgrade")
        await self._await_node(node, lambda _: "")  # An upgrade restarts the services of PVE.
        before = await self._await_unneeded(run)
        self.say(f"Rebooting node {node}.")
        self.site.give([self._drain(node, "reboot")])
        uptime = before.taken_at, before.nodes[node].uptime_s
        run = self._saved(run, stage=Stage.REBOOT, uptime=uptime)
        try:
            await self.site.run_on(node, "reboot")
        except PortError as error:
            if error.kind is not ErrorKind.AMBIGUOUS:  # A reboot may end the connection.
                raise
        await self._await_node(node, not_rebooted)
        return run

    async def _is_upgraded(self, node: NodeName) -> bool:
        self.show_progress(f"Asking node {node} for the result of its upgrade.")
        try:
            return bool((await self.site.run_on(node, "upgraded")).strip())
        except PortError as error:
            remedy = "Install the script of docs/nodes.md#drain-a-node again, or continue without --patch."
            raise DeviationError(f"The upgrade may still run ({error}). {remedy}") from None

    def _consent(self, step: MaintenanceStep, drain: OrderId | None) -> StepConsent:
        return StepConsent(step, partial(self._head, _time_limit(step)), drain)

    async def _with_approvals(self, orders: Sequence[Order], consent: StepConsent) -> list[Order]:
        """Return orders with the approvals of their moves, so that the daemon asks nobody."""
        _, plan = await self.site.read(orders)
        asks = [approval_key(request.action) for request in plan.awaiting_approval]
        return [*orders, *consent.new_approvals(plan.drains, asks, ())]

    async def _follow(self, consent: StepConsent, order: OrderId, end: DrainState | None) -> None:
        """Wait for the end of the drain or of the return, and print each move."""
        step = consent.step
        shown, blocked_for = None, timedelta()
        left: Sequence[GuestMove] = ()
        for polls in range(_time_limit(step) // POLL):
            await self.clock.sleep(POLL)
            view = self.site.view()
            if (order in view.orders) != (end is not None):
                if shown is not None or (end is not None and polls * POLL > UNSEEN_MAX):
                    raise DeviationError(f"Somebody has ended the drain of {step.node}.")
                continue
            drain = next((one for one in view.drains if one.node == step.node), None)
            if drain is None:
                self._say_moves(left, ())
                return
            if drain.state is not DrainState.UNKNOWN:
                self._say_moves(left, drain.guests)
                left = drain.guests
            if shown != (shown := (drain.state is end, drain.moved)) and not drain.is_blocked:
                self.say(summary_text(drain))
            if drain.state is end:
                return
            blocked_for = blocked_for + POLL if drain.is_blocked else timedelta()
            # Some requests come later, as for another target or after the guests of PVE HA.
            if approvals := consent.new_approvals(view.drains, view.asks, view.orders):
                self.site.give(approvals)
                blocked_for = timedelta()
            if blocked_for > BLOCKED_MAX:
                guest = min(drain.guests, key=lambda one: not one.remedy)
                raise DeviationError(f"{guest.name} does not move. {guest.message} {guest.remedy}")
        raise DeviationError(f"The guests of {step.node} take much longer than expected.")

    def _say_moves(self, before: Sequence[GuestMove], now: Sequence[GuestMove]) -> None:
        for text in move_news(before, now):
            self.say(text)

    def _not_working(self, names: frozenset[str]) -> str:
        failed = sorted(names - self.site.view().working)
        return f"These guests no longer work: {', '.join(failed)}." if failed else ""

    async def _await_working(self, names: frozenset[str]) -> None:
        async def problem() -> str:
            return self._not_working(names)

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

    async def _await(
        self, problem: Callable[[], Awaitable[str]], limit: timedelta = TIMEOUT
    ) -> bool:
        deadline, shown, repeat_at = self.clock.now() + limit, "", self.clock.now()
        while text := await problem():
            now = self.clock.now()
            if now > deadline:
                raise DeviationError(text)
            words = re.sub(r"\b[0-9]+", "", text)  # The figures of Ceph change all the time.
            if words != shown or now >= repeat_at:
                self.show_progress(f"{text} Waiting, at most {duration_text(deadline - now)}.")
                shown, repeat_at = words, now + REPEAT
            await self.clock.sleep(READ_POLL)
        return bool(shown)

    def _head(self, lasts: timedelta = TIMEOUT) -> Head:
        now, name = self.clock.now(), OrderId(self.ids.cycle_id())
        return Head(id=name, at=now, by=self.by, reason=self.reason, until=now + lasts)

    def _drain(self, node: NodeName, purpose: str) -> Drain:
        order = Drain(**self._head(), node=node, unmanaged=self.unmanaged, is_for_maintenance=True)
        room = limits.REASON_LENGTH_MAX - len(f"…: {purpose}")
        return replace(order, reason=f"{short(self.reason, room)}: {purpose}", until=None)


def _time_limit(step: MaintenanceStep) -> timedelta:
    """Return how long one way of the guests may take."""
    return TIMEOUT * (1 + len(step.restarted)) + SLOWER_MAX * timedelta(seconds=step.expected_s)


def _online(inputs: PlanInput) -> list[NodeName]:
    return sorted(filter(inputs.observed.is_online, inputs.observed.nodes))


def _moves(step: MaintenanceStep) -> set[tuple[object, ...]]:
    return {(one.vmid, one.mode) for one in step.guests}


def _check_drains(inputs: PlanInput, run: Progress) -> None:
    """Check that nobody else has begun to work on the node."""
    for one in inputs.orders.drains:
        is_known = one.is_for_maintenance or one.id in run.earlier_drains
        if one.node == run.steps[0].node and not is_known:
            raise DeviationError(f"{one.by} has also drained {one.node}. Ask this person why.")


def _storages(node: NodeName, now: Observed) -> frozenset[str]:
    return frozenset(
        one.storage for one in now.storages.values() if one.node == node and one.active
    )


def _missing(node: NodeName, before: frozenset[str], now: Observed) -> str:
    """Return a storage that the node has lost, empty if there is none."""
    lost = before - _storages(node, now)
    return f"Storage {min(lost)} is no longer active on {node}." if lost else ""
