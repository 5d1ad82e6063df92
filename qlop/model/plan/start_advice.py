"""Check the advice to start a guest as qlop checks its own starts.

Each remedy that tells a person to start or resume a guest comes from ``StartAdvice.start_remedy``.
"""

from collections.abc import Container
from functools import cached_property
from typing import Final

from qlop.model.guest.guest import Power
from qlop.model.ids import VmId
from qlop.model.messages.remedy import Remedy, chained, command, has_warning
from qlop.model.messages.text import first_names
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.plan.relocation import is_retired
from qlop.model.plan.twins import Likeness, Twins, way_to_stop
from qlop.model.reading import Known

_OFF: Final = frozenset({Power.STOPPED, Power.SUSPENDED})


class StartAdvice:
    """What speaks against the start of any guest. Nothing is computed before it is asked."""

    def __init__(self, inputs: PlanInput) -> None:
        self._inputs = inputs

    def start_remedy(
        self, vmid: VmId, steps: str, down: Container[VmId] = (), own: Container[VmId] = ()
    ) -> str:
        """Return the steps that start a guest. If that has a risk, the risk and the choice come first.

        People are told to start the guests in ``down`` too, so these count like running ones.
        qlop itself keeps the guests in ``own`` off.
        """
        guest = self._inputs.observed.guests.get(vmid)
        if guest is None or has_warning(steps):
            return steps
        risk = (
            self._beside_copy(guest, down, own) or self._replaced(guest) or self._old_disks(guest)
        )
        if not risk:
            return steps
        return Remedy("Do not start it yet. ", risk, " Only then: ", steps, warns=True)

    @cached_property
    def _twins(self) -> Twins:
        return Twins(self._inputs)

    def _beside_copy(
        self, guest: ObservedGuest, down: Container[VmId], own: Container[VmId]
    ) -> str:
        """Return the risk that a twin, or another guest with its address, is in use."""
        rivals = [
            (other, likeness)
            for other, likeness in self._twins.met_at_start(guest)
            if other.vmid not in own and self._state_text(other, down)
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
        """Return the risk that a guest runs from a replica, while its newer disks still exist."""
        start = self._inputs.replica_starts.get(guest.vmid)
        if start is None or start.has_run or not start.better_on:
            return ""
        nodes = " and ".join(sorted(start.better_on))
        saving = Remedy()
        # The job turns round and also copies a stopped guest (job_status in ReplicationState.pm).
        if steps := [command(*words) for words in start.protection]:
            saving = Remedy(
                " PVE will overwrite that data, also if the guest stays off. To save it, run ",
                chained(steps),
                f" on {start.node} now, also if {start.old_node} is still off.",
            )
        return Remedy(
            f"It would run from its replica, and its newest data is on {nodes}.",
            saving,
            " To copy that data, see docs/emergencies/failover.md."
            " Decide whether users can work without it.",
        )
