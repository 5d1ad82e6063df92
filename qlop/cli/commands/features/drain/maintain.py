"""``qlop maintain``: drain, patch, reboot and refill nodes, one after the other."""

import asyncio
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Annotated

import typer

from qlop.adapters.remote.node_shell import NodeShell
from qlop.cli import options, order_options
from qlop.cli.client.daemon_poll import DaemonPoll, WaitEndedError
from qlop.cli.commands.features.drain import drain
from qlop.cli.commands.features.drain.progress import DaemonStatus, daemon_status
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.daemon.wiring import cluster_access
from qlop.features.drain.plan.progress import has_ceph_storage
from qlop.features.drain.run.maintain import DaemonView, DeviationError, Maintenance
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.features.drain.run.read_ceph import CephState
from qlop.features.drain.show.drain import step_lines
from qlop.model.guest.health import Condition
from qlop.model.guest.works import BACK, Works
from qlop.model.ids import NodeName, VmId
from qlop.model.orders.orders import Order
from qlop.model.plan.plan import Plan, PlanInput
from qlop.ports import ErrorKind, PortError
from qlop.reporting import tty
from qlop.reporting.render.shown_parts import not_checked_text
from qlop.reporting.telemetry.clock import SystemClock, SystemIds

COMMAND_TIMEOUT_S = {"upgrade": 2 * 3600.0, "upgraded": 2 * 3600.0, "reboot": 60.0}

Nodes = Annotated[
    list[str] | None, typer.Argument(help="Nodes of the cluster.", show_default=False)
]
All = Annotated[bool, typer.Option("--all", help="All nodes.")]
Patch = Annotated[
    bool,
    typer.Option(
        "--patch",
        help="Upgrade and reboot each node over SSH. Without this option, you upgrade"
        " and reboot each node yourself.",
    ),
]
NoSpare = Annotated[
    bool,
    typer.Option(
        "--no-spare",
        help="Continue even if the guests would have no room when a second node fails"
        " during the maintenance.",
    ),
]
Cancel = Annotated[
    bool, typer.Option("--cancel", help="Cancel a maintenance that was interrupted.")
]

_BY_CONDITION = {
    Condition.HEALTHY: Works.YES,
    Condition.UNHEALTHY: Works.NO,
    Condition.UNKNOWN: Works.NOT_YET,
}


def maintain(
    context: typer.Context,
    nodes: Nodes = None,
    *,
    everything: All = False,
    patch: Patch = False,
    no_spare: NoSpare = False,
    cancel: Cancel = False,
    dry_run: drain.DryRun = False,
    include_unmanaged: drain.Unmanaged = False,
    yes: options.Yes = False,
    given: OrderOptions,
) -> int:
    """Drain, patch, reboot and refill nodes, one after the other.

    qlop checks all steps before it moves a guest. After an interruption, run the same command
    again.

    Exit codes: 0 done, 3 the maintenance is not possible, or there is neither a terminal nor
    `--patch`, 1 the maintenance has stopped before its end.
    """
    if [everything, bool(nodes), cancel].count(True) != 1 or (cancel and dry_run):
        raise typer.BadParameter("give either nodes or --all, or only --cancel")
    file = MaintenanceFile(options.settings_of(given.config, given.overrides).maintenance_file)
    if not (dry_run or context.with_resource(file.locked())):
        raise CommandError("Another `qlop maintain` is running.", "Wait for it, or end it.")
    if cancel:
        file.path.unlink(missing_ok=True)
        terminal.say(
            "No maintenance is left to continue. A drained node stays so until `qlop revoke NODE`."
        )
        return 0
    terminal.show_note("Reading the cluster.")
    inputs, plan = asyncio.run(drain.read_with([], given))
    names = sorted(
        {drain.checked_node(node, given) for node in nodes or ()} or inputs.observed.nodes
    )
    poll = DaemonPoll.of(given.config, given.overrides)
    unmanaged: dict[VmId, str] = {}
    if include_unmanaged:
        for node in names:
            unmanaged.update(drain.unmanaged_on(node, inputs, plan))
    site = _Site(given, poll, _shells(names, inputs, given) if patch else {}, frozenset(unmanaged))
    run = Maintenance(
        site=site,
        file=file,
        clock=SystemClock(),
        ids=SystemIds(),
        say=terminal.say,
        show_progress=terminal.show_note,
        by=order_options.claimed_author(),
        reason=given.reason or "qlop maintain",
        needs_spare=not no_spare,
        unmanaged=unmanaged,
        hand_over=None if patch else _hand_over,
    )
    flags = {"--all": everything, "--patch": patch, "--no-spare": no_spare}
    flags["--include-unmanaged"] = include_unmanaged
    command = " ".join(["qlop maintain", *(nodes or ()), *filter(flags.get, flags)])
    progress = asyncio.run(run.planned(names, inputs, command))
    steps = progress.steps
    if progress.done or progress.stage:
        terminal.say(
            f"Continuing at node {steps[0].node}. Done: {', '.join(progress.done) or 'none'}."
        )
    terminal.show(step_lines(steps))
    if any(map(run.obstacles, steps)):
        hint = "" if any(step.obstacles for step in steps) else " To accept this risk: --no-spare"
        terminal.say(f"The maintenance is not possible, and nothing was changed.{hint}")
        return options.HELD
    if 2 * (len(inputs.observed.nodes) - 2) <= len(inputs.observed.nodes):
        terminal.say(
            "Note: if another node fails during a reboot, the cluster has no quorum until one is back."
        )
    if dry_run:
        return 0
    if not (patch or tty.can_ask()):
        terminal.show_error(
            "No terminal to hand the nodes over to you. Nothing was changed.",
            "In a script, add --patch, or use `qlop drain NODE --allow-restarts`.",
        )
        return options.HELD
    if not (
        yes
        or terminal.is_confirmed("yes", "Type yes to approve these moves and begin", flag="--yes")
    ):
        return options.ERROR
    try:
        asyncio.run(run.carry_out(progress))
    except (DeviationError, PortError, CommandError, KeyboardInterrupt, typer.Abort) as error:
        last = file.read() or progress
        problem = f"The maintenance has stopped at {last.steps[0].node}. {error}"
        remedy = last.remedy()
        if isinstance(error, WaitEndedError):
            remedy = f"{error.remedy}\n{remedy}"
        raise CommandError(problem, remedy) from None
    terminal.say("All nodes are done.")
    return 0


def _hand_over(node: NodeName) -> None:
    question = f"Node {node} is drained, over to you. Patch and reboot it. When it is up again, type its name"
    while typer.prompt(question, err=True) != node:
        pass


def _shells(
    nodes: Sequence[NodeName], inputs: PlanInput, given: OrderOptions
) -> dict[str, NodeShell]:
    """Return the shell of each node.

    Raises:
        CommandError: if qlop must not patch these nodes, or can't reach one.
    """
    shell = cluster_access.node_shell(options.settings_of(given.config, given.overrides))
    by_hand = "Leave out --patch, and patch each node yourself."
    if shell is None:
        raise CommandError("--patch needs the setting node_ssh", by_hand)
    asked = sorted(inputs.observed.nodes)
    if has_ceph_storage(inputs) and not asyncio.run(drain.ceph_of(nodes[0], asked, given)):
        raise CommandError(
            "a storage is on a Ceph that PVE does not manage, so qlop can't check its health",
            by_hand,
        )
    if (own := socket.gethostname().partition(".")[0]) in nodes:
        raise CommandError(f"qlop runs on node {own} itself", "Name only the other nodes.")
    shells = asyncio.run(shell.by_node())
    if missing := [node for node in nodes if node not in shells]:
        raise CommandError(
            f"no SSH host is known for {', '.join(missing)}", "List all nodes in node_ssh.hosts."
        )
    return shells


def _results(status: DaemonStatus, unmanaged: frozenset[VmId]) -> dict[str, Works]:
    """Return whether the running managed guests work, and the checked ones in ``unmanaged``."""
    found = {guest.name: guest.works for guest in status.guests if guest.works is not None}
    for record in status.all_guests:
        if record.vmid in unmanaged and record.health:
            found[record.name] = _BY_CONDITION[Condition(record.health["condition"])]
    return found


@dataclass(frozen=True, slots=True)
class _Site:
    """The running daemon and the real nodes."""

    given: OrderOptions
    poll: DaemonPoll
    shells: dict[str, NodeShell]
    unmanaged: frozenset[VmId] = frozenset()
    """The unmanaged guests whose checks the run waits for."""

    async def read(self, assumed: Sequence[Order]) -> tuple[PlanInput, Plan]:
        try:
            return await drain.read_with(assumed, self.given)
        except CommandError as error:
            raise PortError(ErrorKind.TRANSIENT, str(error)) from None

    async def ceph(self, node: NodeName, asked: Sequence[NodeName]) -> CephState | None:
        return await drain.ceph_of(node, asked, self.given)

    def _checked_status(self) -> DaemonStatus:
        """Return the status. No node may be rebooted while a bug can hide an obstacle."""
        status = daemon_status(self.poll)
        if status.not_checked:
            raise CommandError(f"{not_checked_text(status.not_checked)} Run `qlop doctor`.")
        return status

    def view(self) -> DaemonView:
        status = self._checked_status()
        # The run must not overlook a working guest only because a new daemon has not checked it.
        results = _results(status, self.unmanaged)
        while self.poll.is_settling and Works.NOT_YET in results.values():
            self.poll.pause()
            status = self._checked_status()
            results = _results(status, self.unmanaged)
        return DaemonView(
            orders=frozenset(order.id for order in status.orders),
            drains=status.drains,
            asks=[ask.action for ask in status.asks],
            working=frozenset(name for name, works in results.items() if works in BACK),
        )

    def give(self, orders: Sequence[Order]) -> None:
        if not orders:
            return
        if self.poll.has_daemon():
            self._checked_status()  # The daemon may restart just now.
        order_options.deliver(orders, self.given)

    async def run_on(self, node: NodeName, command: str) -> str:
        return await self.shells[node].run(
            f"{command} {node}", timeout_s=COMMAND_TIMEOUT_S[command]
        )
