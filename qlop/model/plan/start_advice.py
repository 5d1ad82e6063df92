"""Check the advice to start a guest as qlop checks its own starts.

Each remedy that tells a person to start or resume a guest comes from ``StartAdvice.start_remedy``.
"""

from collections.abc import Container
from functools import cached_property
from typing import Final

from qlop.model.guest.guest import Power
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import first_names
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import is_retired, relocation_of
from qlop.model.plan.twins import Likeness, Twins, way_to_stop
from qlop.model.reading import Known

_WARNING: Final = "Do not start it yet."
_OFF: Final = frozenset({Power.STOPPED, Power.SUSPENDED})
_STARTS: Final = frozenset({"qmstart", "vzstart"})


class StartAdvice:
    """What speaks against the start of any guest. Nothing is computed before it is asked."""

    def __init__(self, inputs: PlanInput) -> None:
        self._inputs = inputs

    def start_remedy(self, vmid: VmId, steps: str, down: Container[VmId] = ()) -> str:
        """Return the steps that start a guest. If that has a risk, the risk and the choice come first.

        People are told to start the guests in ``down`` too, so these count like running ones.
        """
        guest = self._inputs.observed.guests.get(vmid)
        if guest is None:
            return steps
        risk = self._beside_copy(guest, down) or self._replaced(guest) or self._old_disks(guest)
        return Remedy(f"{_WARNING} ", risk, " Only then: ", steps) if risk else steps

    @cached_property
    def _twins(self) -> Twins:
        return Twins(self._inputs)

    def _beside_copy(self, guest: ObservedGuest, down: Container[VmId]) -> str:
        """Return the risk that a twin, or another guest with its address, is in use."""
        rivals = [
            (other, likeness)
            for other, likeness in self._twins.met_at_start(guest)
            if self._state_text(other, down)
        ]
        if not rivals:
            return ""
        (other, likeness), *further = rivals
        name = f"{other.name} ({other.vmid})" if other.name else other.vmid
        doubt = ", so it may be a copy" if likeness is Likeness.NAME else ""
        fact = (
            f"Guest {name} has its {likeness.value}{doubt}, and {self._state_text(other, down)}."
        )
        if further:
            vmids = [str(rival.vmid) for rival, _ in further]
            fact += f" Decide about guest {first_names(vmids, 3)} too."
        choice = f" If guest {other.vmid} has the data that you need, leave this one off."
        return Remedy(fact, choice, self._way_to_stop(other))

    def _state_text(self, guest: ObservedGuest, down: Container[VmId]) -> str:
        """Return why a guest uses its addresses, now or soon. Empty if it stays off."""
        if guest.lock == "create" or is_retired(self._inputs, guest):
            return ""
        if not self._inputs.observed.is_online(guest.node):
            may_run = guest.vmid in down or self._twins.starts_by_itself(guest)
            return f"may run on {guest.node}, which is offline" if may_run else ""
        if guest.power not in _OFF:
            return "may be running" if guest.power is Power.UNKNOWN else f"is {guest.power.value}"
        if guest.vmid in down:
            return "is down too"
        return "starts by itself" if self._twins.starts_by_itself(guest) else ""

    def _way_to_stop(self, guest: ObservedGuest) -> Remedy:
        if not self._inputs.observed.is_online(guest.node):
            plan = command("qlop", "restore", "--node", guest.node)
            return Remedy(f" To keep guest {guest.vmid} off, follow the plan of ", plan, ".")
        known = self._inputs.history.last_known.get(guest.vmid)
        return way_to_stop(guest, known.name if known and known.replica else "")

    def _replaced(self, guest: ObservedGuest) -> str:
        """Return the risk that users work with the data from before a replacement."""
        mark = guest.config.value.mark if isinstance(guest.config, Known) else None
        vmids = [turn.vmid for turn in mark.line] if mark else []
        if guest.vmid not in vmids or vmids[-1] == guest.vmid:
            return ""
        return (
            f"Guest {vmids[-1]} has replaced it, so it lacks all newer data. Leave it off, unless"
            " you need its old data. To look at that, set Disconnect on each of its network devices."
        )

    def _old_disks(self, guest: ObservedGuest) -> str:
        """Return the risk that a guest runs from a replica, and overwrites its newer disks."""
        node = self._former_node(guest)
        if node is None or not isinstance(guest.config, Known):
            return ""
        if not self._inputs.observed.local_disks_of(guest.config.value):
            return ""
        return Remedy(
            f"Its newest disks are on {node}, and a start here loses what only they have."
            f" To keep that data, bring {node} back, and run ",
            command("qlop", "failback", node),
            ". Otherwise decide to give it up.",
        )

    def _former_node(self, guest: ObservedGuest) -> NodeName | None:
        """Return the failed node that a guest has left, unless it is known to have run since."""
        moved = relocation_of(self._inputs, guest.vmid)
        if moved is not None:
            return moved.order.node if moved.is_moved and not moved.has_run else None
        for task in self._inputs.observed.tasks:
            is_own_start = (task.vmid, task.node) == (
                guest.vmid,
                guest.node,
            ) and task.verb in _STARTS
            if is_own_start and task.exit_status == "OK":
                return None
        known = self._inputs.history.last_known.get(guest.vmid)
        return known.taken_from if known else None
