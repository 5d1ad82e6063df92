"""Tell whether PVE refuses a move, because the target would delete the identity of the guest.

PVE's own preconditions decide (``PVE/GuestIdentity.pm``). If they are unknown, the move is tried.
"""

from qlop.model.guest.guest import GuestKind
from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.questions import Questions
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import ways_to_move
from qlop.rules.config.can_start import Obstacle
from qlop.rules.ownership.marks import config_of


def refusal(builder: PlanBuilder, guest: ObservedGuest, node: NodeName) -> Obstacle | None:
    """Return why ``node`` is too old for a guest. PVE also checks a container without an identity."""
    if guest.kind is GuestKind.VM and "uid=" not in config_of(guest).options.get("meta", ""):
        return None
    builder.ask(Questions(migrations=frozenset({ways_to_move.question(builder, guest)})))
    check = builder.inputs.observed.migrations.get(guest.vmid)
    if isinstance(check, Known) and node in check.value.too_old:
        return Obstacle(Hold.NO_NODE, check.value.refused[node], remedy(node))
    return None


def remedy(node: NodeName) -> str:
    """Return how a node becomes able to take the guests of updated nodes."""
    return f"Update PVE on {node}. See docs/compatibility.md#the-guest-identity."
