"""Describe a guest that has to move, with what the planner has decided so far."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from qlop.model.cluster.cluster_object import DISABLE
from qlop.model.desired.state import DesiredGuest
from qlop.model.features.drain import BY_MANIFEST, NO_SERVICE
from qlop.model.guest.guest import MigrationMode, Power
from qlop.model.guest.health import Condition
from qlop.model.history.records import Intended
from qlop.model.ids import GuestName, NodeName, ReplicaId
from qlop.model.observed.migration import MigrationCheck
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.orders.active_orders import in_force
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.reading import Known
from qlop.model.verdict import Held, Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import migration, pending_changes, replication_targets
from qlop.rules.ownership import ownership
from qlop.rules.ownership.marks import config_of
from qlop.rules.preconditions.readiness import readiness_of


@dataclass(slots=True, kw_only=True, eq=False)
class Move:
    """A guest that leaves the node ``drain``, or returns to it."""

    guest: ObservedGuest
    name: GuestName
    replica: ReplicaId
    want: DesiredGuest | None
    drain: NodeName
    is_return: bool = False
    may_move: bool = True
    """False for an unmanaged guest, unless a person has allowed to move it."""
    runs_qlop: bool = False
    in_flight: Intended | None = None
    check: MigrationCheck = field(default_factory=MigrationCheck)
    not_live: str = ""
    """Why a running guest must be shut down before it can move."""
    is_restarted_back: bool = False
    """The VM leaves live, and gets processor flags that its own node lacks."""
    start: PlannedAction | None = None
    """The start of a guest that was shut down for this move. It has passed the gates."""
    is_recovery: bool = False
    """The node of the guest is assumed to have failed."""
    target: NodeName | None = None
    held: Held | None = None
    is_refused_again: bool = False
    """PVE HA keeps trying a migration that fails."""
    is_last: bool = False
    """The guest only waits for all the others."""
    is_single: bool = False
    """qlop asks PVE HA to move this guest alone, without the maintenance mode."""
    is_planned: bool = False
    """The actions and the verdict of the guest in the plan are those of this move."""

    @property
    def is_managed(self) -> bool:
        """Return whether the guest belongs to qlop."""
        return self.replica[0] != NO_SERVICE

    @property
    def title(self) -> str:
        """Return the name of the guest for people."""
        return self.name if self.is_managed else self.guest.name or self.name

    @property
    def is_moved_by_ha(self) -> bool:
        """Return whether the maintenance mode moves the guest. It ignores stopped guests."""
        is_active = self.guest.ha_state not in {"stopped", "disabled"}
        return self.guest.is_ha_managed and is_active and not self.is_single

    @property
    def mode(self) -> MigrationMode:
        """Return what users notice of the move."""
        if self.in_flight and self.guest.power is Power.UNKNOWN:  # The guest is between two nodes.
            stays_off = self.want is not None and self.want.power is Power.STOPPED
            if stays_off or self.guest.ha_state in {"stopped", "disabled"}:
                return MigrationMode.OFFLINE
        return MigrationMode.RESTART if self.not_live else migration.mode_of(self.guest)

    @property
    def pending(self) -> tuple[str, ...]:
        """Return the options whose pending changes the move applies."""
        return pending_changes.pending_names(config_of(self.guest)) if self.pending_digest else ()

    @property
    def pending_digest(self) -> str:
        """Return a digest of these changes, empty without any."""
        return (
            pending_changes.pending_digest(self.guest)
            if self.mode is MigrationMode.RESTART
            else ""
        )

    def copy_bytes(self, observed: Observed, target: NodeName | None = None) -> int:
        """Return the size of the disks that a target lacks and, if it moves live, of the memory."""
        guest = self.guest
        if not isinstance(guest.config, Known):
            return 0
        likely = (
            target
            or self.target
            or min(replication_targets.nodes_with_copy(guest, observed), default=None)
        )
        disks = sum(migration.bytes_copied(guest, guest.config.value, observed, likely).values())
        return disks + (guest.memory_bytes if self.mode is MigrationMode.ONLINE else 0)


def moves_of(builder: PlanBuilder, guests: Iterable[ObservedGuest]) -> list[Move]:
    """Return a move away from its node for each guest, by VMID. Templates never move."""
    inputs, replicas = builder.inputs, ownership.replicas(builder.ownership)
    names = {verdict.vmid: name for name, verdict in builder.verdicts.items()}
    in_flight = {
        vmid: one.intended
        for one in inputs.history.inflight.values()
        for vmid in one.intended.touches
    }
    moves = []
    for guest in sorted((one for one in guests if not one.template), key=lambda one: one.vmid):
        replica = replicas.get(guest.vmid, (NO_SERVICE, guest.vmid))
        want = (
            builder.wanted.get(replica) if builder.ownership.owned.get(replica) is guest else None
        )
        name = names.get(guest.vmid) if guest.vmid in replicas else None
        moves.append(
            Move(
                guest=guest,
                name=want.name if want else name or GuestName(f"guest@{guest.vmid}"),
                replica=replica,
                want=want,
                drain=guest.node,
                may_move=guest.vmid in replicas,
                runs_qlop=inputs.machine.is_guest(guest, inputs.history.last_known),
                in_flight=in_flight.get(guest.vmid),
            )
        )
    return moves


def is_starting(builder: PlanBuilder, want: DesiredGuest) -> bool:
    """Return whether a guest of this service, or of one that it needs, is not ready yet."""
    desired = builder.inputs.desired
    services = (want.service, *desired.services[want.service].depends_on)
    related = (
        desired.guests[guest] for name in services for guest in desired.services[name].guests
    )
    return any(readiness_of(builder, one)[0] is Condition.UNKNOWN for one in related)


def how_to_end(inputs: PlanInput, node: NodeName) -> str:
    """Return how a person ends the maintenance of a node: the way in which it was begun."""
    if node in inputs.desired.cluster.maintenance:
        return f"remove {node} from {BY_MANIFEST}"
    if any(order.node == node for order in in_force(inputs.orders, inputs.now).drains):
        return f"`qlop revoke {node}`"
    if node in inputs.observed.nodes and inputs.observed.nodes[node].maintenance:
        return f"on any node, run {mode_command(node, DISABLE)}"
    return f"wait until its guests are back, or run `qlop revoke {node} --stay`"


def mode_command(node: NodeName, mode: str) -> str:
    """Return the command with which a person switches the maintenance mode of PVE HA."""
    return f"`ha-manager crm-command node-maintenance {mode} {node}`"


def blocked(message: str, remedy: str) -> Held:
    """Return the hold of a guest that needs a person."""
    return Held(reason=Hold.DRAIN, message=message, remedy=remedy)


def waiting(message: str) -> Held:
    """Return the hold of a guest that moves later by itself."""
    return Held(reason=Hold.TASK_RUNNING, message=message)
