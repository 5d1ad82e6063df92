"""Let the moves that ``qlop maintain`` has approved take place one after the other.

This comes before the gates, so the fuse counts only the guest whose turn it is.
"""

from collections.abc import Sequence

from qlop.features.drain.plan.move import Move, waiting
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import Power
from qlop.rules.builder import approvals
from qlop.rules.builder.plan_builder import PlanBuilder


def hold_all_but_one(builder: PlanBuilder, moves: Sequence[Move]) -> None:
    """Hold the approved moves except the next one, and that one while another guest moves."""
    queued = [move for move in moves if _is_queued(builder, move)]
    queued.sort(key=lambda move: move.runs_qlop)  # That guest waits for all the others.
    if not any(_is_under_way(builder, move) for move in moves):
        queued = queued[1:]
    for move in queued:
        move.held = waiting("The maintenance moves one guest after the other.")
        move.is_last = True
        builder.hold(move.name, move.held)


def _is_queued(builder: PlanBuilder, move: Move) -> bool:
    if not move.is_planned or move.name not in builder.actions or _is_under_way(builder, move):
        return False
    inputs = builder.inputs
    action = builder.actions[move.name][0].action
    approval = approvals.approval_of(builder.orders, inputs.history, action, inputs.now)
    return approval is not None and bool(approval.drain or approval.returns_to)


def _is_under_way(builder: PlanBuilder, move: Move) -> bool:
    """Return whether a guest moves, or was shut down and moves next."""
    if move.in_flight is not None:
        return move.in_flight.verb in {Verb.MIGRATE, Verb.SHUTDOWN}
    should_run = move.want is not None and move.want.power is Power.RUNNING
    return should_run and move.guest.power is Power.STOPPED and move.name in builder.actions
