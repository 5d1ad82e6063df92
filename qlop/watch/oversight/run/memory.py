"""Keep what qlop has seen of each guest and pool, also across a restart."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Annotated

from pydantic import Field

from qlop.adapters.state import table
from qlop.adapters.state.store import StateFile, StateStore
from qlop.model.features.oversight import Crash, DamagedPool, TroubledGuest, Unseen, Work
from qlop.model.guest.trouble import Trouble
from qlop.model.ids import NodeName, VmId
from qlop.model.observed.address_report import CardAddress, SharedAddresses
from qlop.model.observed.state import Observed, ObservedGuest, ObservedTask
from qlop.model.plan.plan import LastAddresses, PastTwins
from qlop.model.value_class import value_class


@dataclass(slots=True, kw_only=True)
class Remembered:
    """What qlop has seen of one guest."""

    hardware_id: str = ""
    name: str = ""
    former_names: tuple[str, ...] = ()
    is_running: bool = False
    node: NodeName | None = None
    """Where it last ran."""
    ran_at: datetime | None = None
    """When a guest last ran. None while it runs, and after it was stopped on purpose."""
    left_off_at: datetime | None = None
    """When its present stop was found to be intended, by the cluster's clock."""
    pause: str = ""
    """Its state in QEMU when it last did not run. qlop may resume it before the examination."""
    runs_by_hand: bool = False
    """A person has started it, although its manifest says that it is stopped."""
    lacks_agent: bool = False
    """A person has accepted its silence for good. An acceptance with an end only postpones a hang."""
    has_answered: bool = False
    answered_at: Annotated[datetime | None, Field(exclude=True)] = None
    """The last answer of its agent, by the cluster's clock. It changes too often to be saved."""
    is_silent: bool = False
    """It has hung, and its agent has not answered since. A new start does not end that."""
    is_failing: bool = False
    """It is unmanaged, and has not passed its checks since they have failed."""
    is_awaited: bool = False
    """It was started, and its agent has not answered since."""
    replica: str = ""
    """Its service and its number there. A restored guest has the same."""
    last_work: Work | None = None
    addresses: tuple[CardAddress, ...] = ()
    """Its last report. A guest that is off can't be asked."""
    twins: dict[VmId, SharedAddresses] = field(default_factory=dict)


@value_class
class Restart:
    """A start of a guest that was running on ``node`` at ``ran_at``. It may follow a crash."""

    task: ObservedTask
    vmid: VmId
    node: NodeName
    ran_at: datetime
    pause: str = ""


@dataclass(slots=True, kw_only=True)
class Memory:
    """What qlop has seen of all guests and pools.

    A restart must not lose it. ``at`` is the last observation, by the cluster's clock.
    """

    at: datetime | None = None
    guests: dict[VmId, Remembered] = field(default_factory=dict)
    troubled: dict[VmId, TroubledGuest] = field(default_factory=dict)
    failing_since: dict[VmId, datetime] = field(default_factory=dict)
    """When the checks of each guest began to fail, until they pass again."""
    crashes: list[Crash] = field(default_factory=list)
    restarts: list[Restart] = field(default_factory=list)
    """The starts whose cause was not read yet."""
    lost_agents: dict[str, datetime] = field(default_factory=dict)
    """When a VM whose agent had answered was deleted, by its UUID and by its replica."""
    deleted_names: dict[VmId, str] = field(default_factory=dict)
    """The last names of renamed, managed guests, until another guest has their VMID."""
    deleted_while_down: set[str] = field(default_factory=set)
    """The replicas whose guests were down when somebody deleted them."""
    pools: tuple[DamagedPool, ...] = ()
    unseen: set[Unseen] = field(default_factory=set)
    without_sizes: set[VmId] = field(default_factory=set)
    """The VMs whose agent has last answered without the size of any file system."""

    def last_addresses(self, observed: Observed) -> LastAddresses:
        """Return what each guest that still exists has last reported."""
        return {
            vmid: known.addresses
            for vmid, known in self.guests.items()
            if known.addresses and vmid in observed.guests
        }

    def past_twins(self) -> PastTwins:
        """Return the guests that have run with one address at the same time."""
        return {vmid: known.twins for vmid, known in self.guests.items() if known.twins}

    def trouble_of(self, vmid: VmId) -> Trouble | None:
        """Return why a guest does not work, None if nothing is known against it."""
        return self.troubled[vmid].trouble if vmid in self.troubled else None

    def is_accepted_silence(self, vmid: VmId) -> bool:
        """Return whether a person has said that only the agent of a VM is off."""
        return self.trouble_of(vmid) is Trouble.HUNG and self.guests[vmid].lacks_agent

    def give_up(self, vmid: VmId) -> None:
        """End a trouble without a recovery. A later one has its own beginning."""
        del self.troubled[vmid]
        self.guests[vmid].is_silent = self.guests[vmid].lacks_agent = False

    def note(
        self, guest: ObservedGuest, trouble: Trouble | None, since: datetime, task: str = ""
    ) -> None:
        """Begin, change or end the trouble of a guest. A change keeps the time of its beginning."""
        before = self.troubled.pop(guest.vmid, None)
        if trouble is not None:
            known = self.guests[guest.vmid]
            is_wished = bool(known.replica) and not known.runs_by_hand
            self.troubled[guest.vmid] = TroubledGuest(
                vmid=guest.vmid,
                name=known.name or guest.name or (before.name if before else ""),
                kind=guest.kind,
                node=guest.node,
                trouble=trouble,
                since=before.since if before else since,
                lock=guest.lock,
                ha_state=guest.ha_state,
                task=task,
                is_accepted=before is not None and before.is_accepted,
                was_wished=before.was_wished if before else is_wished,
            )


def memory_file(store: StateStore) -> StateFile[Memory]:
    """Return the file of the memory."""
    return StateFile(store, table.GUESTS, Memory, is_short=True)


def load(file: StateFile[Memory]) -> Memory:
    """Return the stored memory, an empty one if there is none."""
    memory = file.load(Memory())
    _complete_from_troubles(memory)
    return memory


def _complete_from_troubles(memory: Memory) -> None:
    """Add to each guest what releases up to 1.3 have stored only in its trouble."""
    for vmid, known in memory.guests.items():
        troubled = memory.troubled.get(vmid)
        if troubled is None:
            continue
        # PVE lists the guests of a dead node without their names.
        known.name = known.name or troubled.name
        if troubled.trouble is Trouble.HUNG:
            # They cleared both for an accepted silence, which would then end without an answer.
            known.is_silent = True
            known.has_answered = True
