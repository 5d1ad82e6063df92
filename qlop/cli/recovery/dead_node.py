"""The dialogue of ``qlop restore --node``: the silence of the node, the confirmation, the block."""

import sys
from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final

from qlop.cli import terminal
from qlop.cli.recovery import node_signs
from qlop.cli.terminal import CommandError
from qlop.controller.site_restore import other_guests
from qlop.controller.site_restore.node_plan import NodePlan
from qlop.model.plan.relocation import BLOCK_LASTS
from qlop.render import dead_node, move_block
from qlop.settings.settings import Settings
from qlop.text.json_value import Plain
from qlop.text.line import Line, Span, Tone, line

FLAG: Final = "--node-is-off"


def plan_lines(plan: NodePlan, settings: Settings, reused: Collection[str]) -> list[Line]:
    """Ask the node and its guests, and return the plan.

    Raises:
        CommandError: if one of them answers.
    """
    signs = check_silence(plan, settings, reused)
    others = [
        line(Span(f"{one.name} ({one.vmid})", Tone.WARN), f" is not in this plan. {one.note}")
        for one in other_guests.find(plan)
    ]
    return [
        dead_node.silence_line(plan.source, plan.node, signs.unasked, signs.refusing),
        *dead_node.plan_lines(plan.guests, plan.source, plan.node),
        *others,
    ]


def check_silence(plan: NodePlan, settings: Settings, reused: Collection[str]) -> node_signs.Signs:
    """Ask the node and its guests. Raise ``CommandError`` if one of them answers."""
    moved = [one.guest.vmid for one in plan.stranded.values() if one.guest.node != plan.node]
    signs = node_signs.ask(settings, plan.source, plan.node, moved, reused=reused)
    if signs.answers:
        remedy = (
            f"Repair the network of {plan.node}, which loses no data. Or pull its power, and run"
            " this command again. If another machine has such an address now, add"
            " `--reused-address ADDRESS`."
        )
        raise CommandError(
            f"{plan.node} is not off, so its guests would run twice. Nothing was changed.",
            "\n".join([*signs.answers, remedy]),
        )
    return signs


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
    until = datetime.now(UTC) + plan.source.cluster_ahead + BLOCK_LASTS
    return move_block.block(plan.pending, until) if plan.pending else ""


def show_commands(plan: NodePlan, block: str, *, wait: bool, as_json: bool) -> None:
    """Show the commands for root. No line is wrapped, so that they can be copied."""
    texts = [
        f"If you need {one.name} ({one.vmid}), run as root on {one.target} while {plan.node} is"
        f" off:\n  {' && '.join(step.text for step in one.commands)}"
        for one in other_guests.find(plan)
        if one.commands
    ]
    if block:
        then = "qlop waits, and then does the rest." if wait else "It is valid for an hour."
        texts.append(f"Paste this as root on {plan.pending[0].target}. {then}\n\n{block}\n")
    stream = sys.stderr if as_json else sys.stdout
    stream.writelines(f"{text}\n" for text in texts)
    stream.flush()


def others_document(plan: NodePlan) -> list[Plain]:
    """Return the guests that are not in the plan, for JSON."""
    return [
        {
            "vmid": one.vmid,
            "name": one.name,
            "note": one.note,
            "node": one.target,
            "commands": [step.text for step in one.commands],
        }
        for one in other_guests.find(plan)
    ]
