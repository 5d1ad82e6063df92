"""``qlop drain``: move all guests away from a node, and back."""

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Annotated

import typer

from qlop.adapters.system import paths
from qlop.cli import options, order_options
from qlop.cli.client.daemon_poll import DaemonPoll, order_stays
from qlop.cli.commands.features.drain.progress import Consent, daemon_status, follow
from qlop.cli.order_options import OrderOptions
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.features.drain.run.maintenance_file import MaintenanceFile
from qlop.features.drain.run.read_ceph import CephState, read_ceph
from qlop.features.drain.show.drain import guest_lines, preview_lines, without_approval_ids
from qlop.model.features.drain import BY_MANIFEST, DrainState, MoveState, NodeDrain
from qlop.model.ids import NodeName, VmId
from qlop.model.orders.active_orders import not_revoked, orders_of
from qlop.model.orders.orders import (
    APPROVED_FOR,
    REVOKED_FOR,
    CancelReturn,
    Drain,
    Order,
    Revoke,
)
from qlop.model.plan.plan import Plan, PlanInput
from qlop.model.reading import Known
from qlop.model.text.json_value import json_value
from qlop.model.text.line import line
from qlop.model.verdict import Hold
from qlop.ports import PortError

STAY_FOR = timedelta(days=30)
"""The order is used when the guests of PVE HA are back. The node may be offline until then."""

Node = Annotated[str, typer.Argument(help="A node of the cluster.")]
DryRun = Annotated[
    bool, typer.Option("--dry-run", help="Show what would move, and change nothing.")
]
Unmanaged = Annotated[
    bool,
    typer.Option("--include-unmanaged", help="Also move unmanaged guests, after a confirmation."),
]
Yes = Annotated[
    bool,
    typer.Option(
        "--yes",
        "-y",
        help="Do not ask. Without --allow-restarts, each restart then waits for `qlop approve`.",
    ),
]
AllowRestarts = Annotated[
    bool, typer.Option("--allow-restarts", help="Approve the restarts, also for the way back.")
]
NoWait = Annotated[
    bool, typer.Option("--no-wait", help="Give the order, and do not show the progress.")
]
Stay = Annotated[
    bool,
    typer.Option(
        "--stay",
        help="For a node: leave the guests where they are. PVE HA still moves back the"
        " guests that it manages.",
    ),
]


def drain(
    node: Node,
    *,
    dry_run: DryRun = False,
    include_unmanaged: Unmanaged = False,
    yes: Yes = False,
    allow_restarts: AllowRestarts = False,
    no_wait: NoWait = False,
    given: OrderOptions,
    as_json: options.Json = False,
) -> int:
    """Move all guests away from a node, to patch, reboot or repair it.

    Some guests need a restart to move, for example containers. The command asks you once to allow
    these restarts, for the move and for the way back. In a script, `--allow-restarts` answers.
    Without an answer, each waits for `qlop approve`. The node stays empty until you run
    `qlop revoke NODE`. Ctrl-C ends only the command, and the drain continues.

    Exit codes: 0 the node is empty and can reboot, 3 guests are left, or the quorum or Ceph needs
    the node, 1 error.
    """
    if allow_restarts and no_wait:
        raise typer.BadParameter("--allow-restarts approves while it waits: leave out --no-wait")
    order = _new_drain(checked_node(node, given), given)
    if include_unmanaged:
        inputs, plan = asyncio.run(read_with([], given, [order.node]))
        order = replace(order, unmanaged=unmanaged_on(order.node, inputs, plan))
        if order.unmanaged and not dry_run and not is_confirmed(inputs, order.unmanaged, yes=yes):
            return options.ERROR
    if dry_run:
        inputs, plan = asyncio.run(read_with([order], given, [order.node]))
        (found,) = (planned for planned in plan.drains if planned.node == node)
        later = f"Start the drain first: `qlop drain {node}`. It shows how to approve this move."
        found = without_approval_ids(found, later)
        if as_json:
            terminal.show_json(json_value(found))
        else:
            terminal.show([line("Dry run: nothing is changed."), *preview_lines(found)])
        online = [*filter(inputs.observed.is_online, inputs.observed.nodes)]
        code = _check_reboot(found, online, given)
        is_blocked = any(guest.state is MoveState.BLOCKED for guest in found.guests)
        return options.HELD if is_blocked else code
    if no_wait:
        return order_options.give([order], given, as_json=as_json)
    poll = DaemonPoll.of(given.config, given.overrides, afterwards=order_stays(order.id))
    order_options.deliver([order], given)
    may_ask = not (yes or as_json)
    consent = Consent(given=given, may_ask=may_ask, allows_restarts=allow_restarts, order=order)
    last = follow(order.node, consent, poll, is_quiet=as_json)
    if last is None or last.state is DrainState.RETURNING:
        raise CommandError(f"somebody has ended the drain of {node}", "`qlop history` shows who.")
    if last.state is DrainState.DRAINED:
        _show_end(last, f"When your work is done: `qlop revoke {node}`", as_json=as_json)
        online = [member.name for member in daemon_status(poll).nodes if member.online]
        return _check_reboot(last, online, given)
    _show_end(last, f"Node {node} is not drained. The drain stays in force.", as_json=as_json)
    asking = (move for move in last.guests if move.hold is Hold.APPROVAL)
    if any(move.approval and not move.pending for move in asking):  # A forced stop has no such id.
        terminal.show_note("To approve the moves and the way back, add --allow-restarts.")
    return options.HELD


def _end_drain(node: str, *, stay: bool, no_wait: bool, given: OrderOptions, as_json: bool) -> int:
    """End the drain of a node, and follow the return of its guests."""
    name = checked_node(node, given)
    drains = [one for one in order_options.active_orders(given).drains if one.node == name]
    recent = (one for one in drains if datetime.now(UTC) < one.at + APPROVED_FOR and not stay)
    confirmed = frozenset(move for one in recent for move in one.confirmed)
    orders: list[Order] = [
        Revoke(**order_options.head(given, default=REVOKED_FOR), order=one.id) for one in drains
    ]
    if stay:
        orders.insert(0, CancelReturn(**order_options.head(given, default=STAY_FOR), node=name))
    if no_wait and orders:
        return order_options.give(orders, given, as_json=as_json)
    poll = DaemonPoll.of(given.config, given.overrides)
    if orders:
        order_options.deliver(orders, given)
    consent = Consent(given=given, may_ask=not (stay or as_json), confirmed=confirmed)
    last = follow(name, consent, poll, is_quiet=as_json)
    if last is None:
        state = (
            f"The drain of node {node} has ended" if drains else f"Node {node} is in normal use"
        )
        guests = "Its guests stay where they are now" if stay else "No guest is left to return"
        _show_end(last, f"{state}. {guests}.", as_json=as_json)
        return 0
    if last.is_declared:
        raise CommandError(f"{node} is in {BY_MANIFEST}", "Remove it there to end the drain.")
    _show_end(last, f"Not all guests are back on {node}. qlop keeps trying.", as_json=as_json)
    return options.HELD


def end_maintenance(
    node: str, *, stay: bool, no_wait: bool, given: OrderOptions, as_json: bool
) -> int:
    """Give up an interrupted ``qlop maintain`` that has stopped at a node, and end its drain."""
    file = _maintenance_file(given)
    # If the file can't be used, the status says so, with its remedy.
    with contextlib.suppress(OSError, CommandError), file.locked() as is_free:
        if is_free and (run := file.read()) is not None and run.steps[0].node == node:
            file.path.unlink()
            terminal.show_note(f"The interrupted `{run.command}` is given up.")
    return _end_drain(node, stay=stay, no_wait=no_wait, given=given, as_json=as_json)


def is_unfinished(node: str, given: OrderOptions) -> bool:
    """Return whether guests still return to a node, or a ``qlop maintain`` has got to it."""
    with contextlib.suppress(OSError, CommandError):
        run = _maintenance_file(given).read()
        if run is not None and run.steps[0].node == node:
            return True
    poll = DaemonPoll.of(given.config, given.overrides)
    return poll.has_daemon() and any(drain.node == node for drain in daemon_status(poll).drains)


def _maintenance_file(given: OrderOptions) -> MaintenanceFile:
    return MaintenanceFile(paths.maintenance_of(options.journal_of(given.config, given.overrides)))


def _new_drain(node: NodeName, given: OrderOptions) -> Drain:
    """Return the order to drain a node. It has no end: guests must not return during a repair."""
    return replace(Drain(**order_options.head(given, default=timedelta()), node=node), until=None)


async def read_with(
    orders: Sequence[Order], given: OrderOptions, names: Sequence[str] = ()
) -> tuple[PlanInput, Plan]:
    """Read the cluster, and return the plan that more ``orders`` would give.

    Raises:
        CommandError: if the cluster can't be read completely, or the manifests have errors.
    """
    from qlop.cli.client import usable_manifests
    from qlop.cli.own_reads import read_cluster
    from qlop.daemon.wiring import for_commands
    from qlop.prediction.preview import problem_of

    assumed = orders_of(not_revoked([*order_options.active_orders(given), *orders]))

    settings = options.settings_of(given.config, given.overrides)
    async with for_commands.read_only(settings, await usable_manifests.find(settings)) as parts:
        parts.cycle_runner.order_watch.read_orders = lambda: assumed
        result = await read_cluster.observe(parts, names)
    if (problem := problem_of(result)) or result.inputs is None or result.plan is None:
        raise CommandError(problem)
    return result.inputs, result.plan


async def ceph_of(
    node: NodeName, asked: Sequence[NodeName], given: OrderOptions
) -> CephState | None:
    """Return whether Ceph needs a node now. None: the nodes have no Ceph."""
    from qlop.daemon.wiring.reading import open_api

    with open_api(options.settings_of(given.config, given.overrides), None) as api:
        return await read_ceph(api, node, asked)


def _check_reboot(drained: NodeDrain, online: Sequence[NodeName], given: OrderOptions) -> int:
    """Say why a node must stay up, and return the exit code: 0 only if the node can reboot."""
    if drained.node not in online:
        return options.CONVERGED
    reasons = []
    if drained.risks_quorum:
        reasons.append("The other nodes may have no quorum without it. Check `pvecm status`.")
    if problem := _ceph_problem(drained, online, given):
        reasons.append(problem)
    for reason in reasons:
        terminal.show_on_stderr([line(f"WARNING: do not reboot {drained.node} now. {reason}")])
    return options.HELD if reasons else options.CONVERGED


def _ceph_problem(drained: NodeDrain, online: Sequence[NodeName], given: OrderOptions) -> str:
    """Return why Ceph needs a node, or may need it. Empty if it does not."""
    from qlop.cli.settings.settings_file import SettingsError

    try:
        ceph = asyncio.run(ceph_of(drained.node, online, given))
    except SettingsError, PortError:  # A drain needs no API token.
        if drained.has_ceph:
            return "This command can't read the state of Ceph. Check `ceph status`."
        return ""
    return ceph.problem if ceph else ""


def unmanaged_on(node: NodeName, inputs: PlanInput, plan: Plan) -> dict[VmId, str]:
    """Return the hardware ids of the unmanaged guests of a node, by VMID."""
    configs = {
        one.vmid: inputs.observed.guests[one.vmid].config
        for one in plan.unmanaged
        if one.node == node
    }
    return {vmid: one.value.hardware_id for vmid, one in configs.items() if isinstance(one, Known)}


def is_confirmed(inputs: PlanInput, unmanaged: Mapping[VmId, str], *, yes: bool) -> bool:
    """List unmanaged guests, and return whether the person lets qlop move them."""
    guests = (inputs.observed.guests[vmid] for vmid in unmanaged)
    terminal.show_on_stderr(
        [
            line(
                "qlop will move these unmanaged guests away and back. It changes nothing else in them:"
            ),
            *(line(f"  {guest.name} ({guest.vmid}), {guest.power.value}") for guest in guests),
        ]
    )
    return yes or terminal.is_confirmed("yes", "Type yes to move them", flag="--yes")


def checked_node(node: str, given: OrderOptions) -> NodeName:
    """Return the name of a node. A drained node may have been removed from the cluster."""
    known = order_options.read_state(given).nodes | {
        one.node for one in order_options.active_orders(given).drains
    }
    if node not in known:
        raise typer.BadParameter(
            f"node {node} not found (known: {', '.join(sorted(known)) or 'none'})"
        )
    return NodeName(node)


def _show_end(last: NodeDrain | None, text: str, *, as_json: bool) -> None:
    if as_json:
        terminal.show_json(json_value(last))
        return
    lines = [line(text)]
    if last is not None:
        for guest in last.guests:
            remedy = guest.remedy
            if guest.approval and guest.is_managed:
                # The id of an approval changes with the target of the move. The name stays.
                remedy = remedy.replace(guest.approval, guest.name)
            lines += guest_lines(replace(guest, remedy=remedy))
    terminal.show(lines)
