"""The dialogue of ``qlop restore --node``: the silence of the node, the confirmation, the block."""

import sys
from collections.abc import Collection
from dataclasses import replace
from datetime import UTC, datetime
from typing import Final

from qlop.adapters.settings.settings import Settings
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.recovery import node_signs
from qlop.model.ids import GuestName
from qlop.model.messages.labels import Labels
from qlop.model.messages.remedy import command
from qlop.model.observed.node import LOST_LINK
from qlop.model.plan.config_move import ConfigMove
from qlop.model.plan.relocation import BLOCK_LASTS
from qlop.model.plan.site_restore import Way
from qlop.model.text.json_value import Plain, json_value
from qlop.model.text.line import Line, Span, Tone, line
from qlop.recovery.site_restore import root_work
from qlop.recovery.site_restore.node_plan import NodePlan
from qlop.reporting.render import dead_node, move_block, site_restore

FLAG: Final = "--node-is-off"


def plan_lines(
    plan: NodePlan, settings: Settings, reused: Collection[str], labels: Labels
) -> list[Line]:
    """Ask the node and its guests, and return the plan.

    Raises:
        CommandError: if one of them answers.
    """
    signs = check_silence(plan, settings, reused)
    others = [
        replace(row, name=GuestName(f"{plan.stranded[row.name].title} ({row.vmid})"))
        for row in plan.others
    ]
    rows = [*site_restore.with_labels(plan.guests, labels), *others]
    unasked = [*map(labels.of, signs.unasked)]
    refusing = [*map(labels.of, signs.refusing)]
    lines = [
        dead_node.silence_line(plan.inputs, plan.node, unasked, refusing),
        *dead_node.plan_lines(rows, plan.inputs, plan.node),
    ]
    if not plan.guests and not others:
        return [*lines, line(f"No guest waits for {plan.node}.")]
    if any(move.jobs for move in root_work.pending(plan)):
        lines.append(
            line("The block disables the replication jobs that could overwrite newer data.")
        )
    return [*lines, dead_node.memory_line(plan.inputs.desired)]


def check_silence(plan: NodePlan, settings: Settings, reused: Collection[str]) -> node_signs.Signs:
    """Ask the node and its guests. Raise ``CommandError`` if one of them answers."""
    moved = [one.guest.vmid for one in plan.stranded.values() if one.guest.node != plan.node]
    signs = node_signs.ask(settings, plan.inputs, plan.node, moved, reused=reused)
    if signs.answers:
        raise CommandError(
            f"{plan.node} is not off, so its guests would run twice. Nothing was changed.",
            "\n".join([*signs.answers, _remedy(plan, settings)]),
        )
    return signs


def _remedy(plan: NodePlan, settings: Settings) -> str:
    service = node_signs.failed_service(settings, plan.inputs, plan.node)
    if service and service != LOST_LINK:
        return (
            f"The service {service} of node {plan.node} does not work. Run `systemctl restart"
            f" {service}` on {plan.node}, over SSH or at its console. This stops no guest."
        )
    return (
        f"Repair the network of {plan.node}, or start its services pve-cluster and corosync."
        " That loses no data. Or pull its power, and run"
        " this command again. If another machine has such an address now, add"
        " `--reused-address ADDRESS`."
    )


def confirm(plan: NodePlan) -> None:
    """Let a person say that the node has no power.

    Raises:
        CommandError: if nobody does.
    """
    warning = f"Pull the power of {plan.node}. If it still runs, two copies destroy data."
    terminal.show_on_stderr([line(Span(warning, Tone.WARN))])
    word = f"{plan.node} is off"
    if not terminal.is_confirmed(word, f'Type "{word}" to continue', flag=FLAG):
        raise CommandError("Nothing was changed.")


def block_of(plan: NodePlan) -> str:
    """Return the commands for root, empty if all configurations have moved."""
    until = datetime.now(UTC) + plan.inputs.cluster_ahead + BLOCK_LASTS
    moves = root_work.pending(plan)
    return move_block.block(plan.node, moves, until) if moves else ""


def show_commands(plan: NodePlan, block: str, *, wait: bool, as_json: bool) -> None:
    """Show the block for root. No line is wrapped, so that it can be copied."""
    if not block:
        return
    observed = plan.inputs.observed
    node = min(filter(observed.is_online, observed.nodes))
    then = "qlop waits, and then does the rest." if wait else "It is valid for an hour."
    stream = sys.stderr if as_json else sys.stdout
    stream.write(f"Paste this as root on {node}. {then}\n\n{block}\n\n")
    stream.flush()


def others_lines(plan: NodePlan) -> list[Line]:
    """Return what is left to do for the unmanaged guests. qlop does not wait for them."""
    lines = []
    for row in plan.others:
        name = Span(f"{plan.stranded[row.name].title} ({row.vmid})", Tone.WARN)
        if row.hold or row.way in {Way.LOST, Way.MOVE}:
            lines.append(line(name, f" is not back. {row.note}"))
        elif row.chore:
            lines.append(line(name, f": {row.chore} Skip this if you have done it meanwhile."))
    if not all(row.stays for row in plan.others):
        lines.append(line("`qlop status` shows whether the unmanaged guests work."))
    return lines


def others_document(plan: NodePlan) -> list[Plain]:
    """Return the unmanaged guests, for JSON. The block has their ``commands`` too, with its checks."""
    moves = {move.vmid: move for move in root_work.pending(plan)}
    return [
        {
            "vmid": row.vmid,
            "name": plan.stranded[row.name].known.name or "unknown",
            "note": row.note,
            "node": row.node,
            "way": row.way.value,
            "copies": json_value(row.copies),
            "commands": _bare_commands(moves[row.vmid]) if row.vmid in moves else [],
        }
        for row in plan.others
    ]


def _bare_commands(move: ConfigMove) -> list[Plain]:
    if move.leaves_ha:
        return []  # Only the block can wait for PVE HA.
    steps = [*(command("pvesr", "disable", job) for job in move.jobs), *move.before]
    steps += move.for_ha
    if move.node != move.target:
        steps.append(move.command)
    return [step.text for step in (*steps, *move.after)]
