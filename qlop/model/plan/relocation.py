"""Answer how far the guests of a dead node have come, and which of their orders still count.

A person confirms that a node is off (``NodeOff``), and root moves the configurations of its guests
to other nodes. Each guest has a ``Relocate`` order, which lasts as long as the node may have newer
data of it.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from typing import Final

from qlop.model.action.action import MarkForReplacement
from qlop.model.action.verb import Verb
from qlop.model.guest.guest import Power
from qlop.model.guest.lineage import Lineage
from qlop.model.guest.means import Means
from qlop.model.history.records import History
from qlop.model.ids import NodeName, OrderId, VmId
from qlop.model.observed import listed_volumes
from qlop.model.observed.ha_objects import IGNORED
from qlop.model.observed.replication import ReplicationJob, turned
from qlop.model.observed.state import ObservedGuest
from qlop.model.observed.vmid_uses import VolumePlace
from qlop.model.orders.active_orders import Orders, in_force
from qlop.model.orders.orders import NodeOff, Order, Relocate, Restore
from qlop.model.plan.config_move import ConfigMove
from qlop.model.plan.plan import PlanInput, PlannedAction
from qlop.model.plan.twins import Twins
from qlop.model.reading import Known

BLOCK_LASTS: Final = timedelta(hours=1)
"""For so long, root can paste the commands. Later, the confirmation may no longer be true."""
_FIRST_REPORT: Final = timedelta(minutes=1)
_UPTIME_LAG: Final = timedelta(seconds=15)
_STARTS: Final = frozenset({"qmstart", "vzstart"})
MIGRATIONS: Final = frozenset({"qmigrate", "vzmigrate"})


def was_seen(inputs: PlanInput, order: NodeOff) -> bool:
    """Return whether a node has been in the cluster after the confirmation. A boot is logged."""
    since = order.at + inputs.cluster_ahead
    logged_at = inputs.observed.logged_at.get(order.node, since)
    return inputs.observed.is_online(order.node) or since < logged_at <= inputs.cluster_now


def is_off(inputs: PlanInput, node: NodeName, since: datetime | None = None) -> bool:
    """Return whether a confirmation for a node counts, and has counted since this time."""
    return any(
        one.node == node and (since is None or one.at <= since) and not was_seen(inputs, one)
        for one in inputs.orders.nodes_off
    )


def unproven(orders: Orders, history: History) -> Iterator[VmId]:
    """Yield the guests whose nodes must be asked. After a move, PVE lists them as still running.

    A guest that is starting is left out, because that call hangs while a container mounts its disk.
    """
    actions = (one.intended for one in history.inflight.values())
    starting = {one.vmid for one in actions if one.verb is Verb.START}
    for vmid, order in orders.relocations.items():
        if vmid in starting:
            continue
        known = history.last_known.get(vmid)
        if known is None or not (known.ran_after == order.id or _is_out_of_use(vmid, known.line)):
            yield vmid


def _is_out_of_use(vmid: VmId, line: Lineage) -> bool:
    return any(turn.vmid != vmid for turn in line[-1:])


def is_retired(inputs: PlanInput, guest: ObservedGuest) -> bool:
    """Return whether a guest on a dead node was replaced earlier, so that it never starts again."""
    known = inputs.history.last_known.get(guest.vmid)
    return (
        is_off(inputs, guest.node) and known is not None and _is_out_of_use(guest.vmid, known.line)
    )


@dataclass(frozen=True, slots=True)
class Relocation:
    """The order for one guest, and what has become of it."""

    inputs: PlanInput
    order: Relocate

    @property
    def guest(self) -> ObservedGuest | None:
        """Return the guest, None if it is gone, or if another one has its VMID."""
        guest = self.inputs.observed.guests.get(self.order.vmid)
        if guest is None or not isinstance(guest.config, Known):
            return guest
        return guest if self.order.hardware_id in {"", guest.config.value.hardware_id} else None

    @property
    def is_confirmed(self) -> bool:
        """Return whether the confirmation with which the order was given still counts."""
        return is_off(self.inputs, self.order.node, self.order.at)

    @property
    def is_moved(self) -> bool:
        """Return whether the configuration is on another node."""
        return self.guest is not None and self.guest.node != self.order.node

    @property
    def was_migrated(self) -> bool:
        """Return whether the returned node has sent the guest away, together with its disks."""
        if not self.is_moved:
            return False
        order = self.order
        return any(
            (task.vmid, task.node) == (order.vmid, order.node)
            and task.verb in MIGRATIONS
            and task.started_at > order.at + self.inputs.cluster_ahead
            for task in self.inputs.observed.tasks
        )

    @property
    def awaits_root(self) -> bool:
        """Return whether root may paste the commands at any moment."""
        is_recent = self.inputs.now < self.order.at + BLOCK_LASTS
        return is_recent and self.guest is not None and not self._is_pasted and self.is_confirmed

    @property
    def _is_pasted(self) -> bool:
        """Return whether the guest is as root's block leaves it. PVE HA may have moved it before."""
        guest, order = self.guest, self.order
        if guest is None or not self.is_moved:
            return False
        if not order.was_in_ha or guest.power is Power.RUNNING:
            return True
        return guest.node == order.target and guest.ha_state in {"", IGNORED}

    @property
    def is_replaced(self) -> bool:
        """Return whether another guest has taken over."""
        guest, known = self.guest, self.inputs.history.last_known.get(self.order.vmid)
        mark = guest.config.value.mark if guest and isinstance(guest.config, Known) else None
        line = mark.line if mark is not None else known.line if known is not None else ()
        return guest is None or _is_out_of_use(guest.vmid, line) or bool(self.restored_by_hand)

    @property
    def is_unmanaged(self) -> bool:
        """Return whether only people act on the guest. Orders up to 1.3 do not say so."""
        guest = self.guest
        if self.order.means is Means.UNKNOWN and guest and isinstance(guest.config, Known):
            return guest.config.value.mark is None
        return bool(self.order.is_unmanaged)

    @property
    def is_parked(self) -> bool:
        """Return whether root's block keeps the guest off, for a copy that a person restores."""
        order = self.order
        is_left_to_people = bool(order.is_unmanaged) and order.means is Means.BACKUP
        return is_left_to_people or (order.means is Means.UNKNOWN and order.had_onboot is not None)

    @property
    def awaits_choice(self) -> bool:
        """Return whether a parked guest may still get into use again, by a new plan."""
        guest = self.guest
        if guest is None or not (self.is_parked and self.awaits_start):
            return False
        is_marked = isinstance(guest.config, Known) and guest.config.value.mark is not None
        return not (self.order.is_unmanaged and is_marked)  # Another one was claimed in its place.

    @property
    def restored_by_hand(self) -> list[ObservedGuest]:
        """Return the guests that may have taken the place of an unmanaged one that is off."""
        guest = self.guest
        if guest is None or not self.is_unmanaged or self.has_run:
            return []
        if self.order.means in {Means.SHARED, Means.REPLICA}:
            return []
        if not (self.local_volumes or self.is_parked):
            return []
        return Twins(self.inputs).in_use(guest)

    @property
    def successor_by_hand(self) -> ObservedGuest | None:
        """Return the one of them that runs. None if there are several."""
        running = [twin for twin in self.restored_by_hand if twin.power is Power.RUNNING]
        return running[0] if len(running) == 1 else None

    def is_against_ha_rule(self, successor: ObservedGuest) -> bool:
        """Return whether PVE HA would move a successor at once, to a node that the plan has avoided."""
        strict = self.inputs.observed.node_limits.strict
        rule = strict.get(self.order.vmid) or strict.get(successor.vmid)
        return rule is not None and not rule.allows(successor.node)

    def target_at_home(self, job: ReplicationJob) -> NodeName:
        """Return the target that a job had before the failure. Orders up to 1.3 do not have it."""
        node = self.guest.node if self.guest else self.order.target
        recorded = dict(self.order.job_targets or ())
        return recorded.get(job.id) or turned(job.target, node, self.order.node)

    @property
    def awaits_ha(self) -> bool:
        """Return whether PVE HA still ignores the guest, as root has told it."""
        belongs_to_ha = self.order.was_in_ha or self.order.ran_in_ha
        return bool(belongs_to_ha and self.guest and self.guest.ha_state == IGNORED)

    @property
    def has_run(self) -> bool:
        """Return whether the guest has run on another node. Its present data is then there."""
        guest, known = self.guest, self.inputs.history.last_known.get(self.order.vmid)
        if guest is None or not self.is_moved:
            return False
        if self.order.is_noticed:
            return True
        starts = self.order.is_unmanaged and self.order.means in {Means.SHARED, Means.REPLICA}
        if starts and self._is_pasted:
            return True  # Root's block has started it, and maybe no daemon has seen that.
        return guest.power is Power.RUNNING or bool(known and known.ran_after == self.order.id)

    @property
    def awaits_start(self) -> bool:
        """Return whether the guest has moved, and nothing has run in its place yet."""
        return self.is_moved and not (self.has_run or self.is_replaced)

    @property
    def local_volumes(self) -> tuple[str, ...]:
        """Return the disks that do not follow the configuration. The order has the expected ones."""
        guest = self.guest
        if guest is None or not isinstance(guest.config, Known):
            return self.order.volumes
        local = self.inputs.observed.local_among(guest.config.value.disk_volumes)
        # Orders up to 1.3 also list the disks with ``shared=1``.
        tracked = {*self.inputs.observed.local_disks_of(guest.config.value), *self.order.volumes}
        return tuple(volume for volume in local if volume in tracked)

    @property
    def is_as_agreed(self) -> bool:
        """Return whether the guest has moved, with the disks and the confirmation of its plan."""
        return self.is_moved and self.is_confirmed and self.local_volumes == self.order.volumes

    @property
    def may_be_replaced(self) -> bool:
        """Return whether a new guest may take over now."""
        if self.order.means not in {Means.BACKUP, Means.MANIFEST} or self.order.is_unmanaged:
            return False
        return (self.is_as_agreed or self.has_given_disk) and self.awaits_start

    @property
    def has_given_disk(self) -> bool:
        """Return whether its successor has one of its disks. Only that guest can then be whole."""
        guest = self.guest
        if guest is None or not isinstance(guest.config, Known) or guest.config.value.mark is None:
            return False
        have = guest.config.value
        return any(slot not in have.disks for slot in guest.config.value.mark.moved_disks)

    @property
    def may_give_disk(self) -> bool:
        """Return the same, or whether a disk is on its way to the successor."""
        actions = (action.intended for action in self.inputs.history.inflight.values())
        moves = (action for action in actions if action.verb is Verb.HAND_OVER)
        return self.has_given_disk or any(move.vmid == self.order.vmid for move in moves)

    @property
    def is_node_back(self) -> bool:
        """Return whether the node is online."""
        return self.inputs.observed.is_online(self.order.node)

    @property
    def has_node_booted(self) -> bool | None:
        """Return whether no old process can be left on the node, None if the node does not say."""
        if self.order.is_noticed:
            return self.is_node_back  # It may have booted before qlop saw the failover.
        inputs, node = self.inputs, self.order.node
        older = inputs.observed.guest_tasks.get(self.order.vmid)
        if self.awaits_start and not isinstance(older, Known):
            return None
        starts = (  # It may have booted, started the guest, and lost its network before the move.
            task.started_at + _UPTIME_LAG
            for task in (
                *inputs.observed.tasks,
                *(older.value if isinstance(older, Known) else ()),
            )
            if (task.node, task.vmid) == (node, self.order.vmid) and task.verb in _STARTS
        )
        since = max([self.order.at + inputs.cluster_ahead, *starts])
        has_booted = inputs.has_booted_since(node, since)
        is_booting = any(  # Until its first report, PVE may list the uptime from before.
            (task.node, task.verb) == (node, "startall")
            and inputs.cluster_now - task.started_at < _FIRST_REPORT
            for task in inputs.observed.tasks
        )
        if is_booting and not has_booted:
            return None
        return has_booted

    @property
    def disabled_jobs(self) -> tuple[str, ...]:
        """Return the replication jobs of the order that are disabled, or may be."""
        found = self.inputs.observed.replication
        if not isinstance(found, Known):
            return self.order.jobs
        jobs = found.value.get(self.order.vmid, ())
        off = (one for one in jobs if not (one.is_enabled or one.is_being_removed))
        return tuple(one.id for one in off if one.id in self.order.jobs)

    @property
    def harmful_jobs(self) -> tuple[ReplicationJob, ...]:
        """Return the jobs that overwrite or delete the old disks as soon as the node is back."""
        if not self.is_moved or not self.old_volumes:
            return ()
        found = self.inputs.observed.replication
        jobs = found.value.get(self.order.vmid, ()) if isinstance(found, Known) else ()
        return tuple(
            one
            for one in jobs
            if one.target == self.order.node and (one.is_enabled or one.is_being_removed)
        )

    @property
    def places(self) -> dict[str, VolumePlace]:
        """Return where each old disk is."""
        vmid, node = self.order.vmid, self.order.node
        return {
            volume: listed_volumes.place_of(volume, vmid, node) for volume in self.order.volumes
        }

    @property
    def old_volumes(self) -> tuple[str, ...]:
        """Return the old disks that the node has, or may have."""
        return tuple(
            volume
            for volume, place in self.places.items()
            if listed_volumes.has(self.inputs.observed, place, volume) is not False
        )

    @property
    def _are_disks_hidden(self) -> bool:
        observed = self.inputs.observed
        return all(listed_volumes.is_hidden(observed, place) for place in self.places.values())

    @property
    def has_lost_disks(self) -> bool:
        """Return whether the old disks are gone: the node was removed, or installed anew."""
        has_left = self.order.node not in self.inputs.observed.nodes
        return has_left or (bool(self.order.volumes) and not self.old_volumes)

    def way_back(self, guest: ObservedGuest) -> ConfigMove:
        """Return the move that joins the configuration with its old disks again."""
        return ConfigMove(
            vmid=guest.vmid, kind=guest.kind, node=guest.node, target=self.order.node
        )

    @property
    def _is_left_to_jobs(self) -> bool:
        """Return whether a job has overwritten the old disks, or a person has allowed that.

        An enabled job alone proves neither. Root may disable it before its next run.
        """
        home = self.inputs.orders.returns.get(self.order.vmid)
        is_allowed = home is not None and home.frees and home.at >= self.order.at
        return any(
            is_allowed or job.synced_at or job.is_being_removed for job in self.harmful_jobs
        )

    @property
    def is_over(self) -> bool:
        """Return whether nothing is left to do or to protect."""
        order = self.order
        has_left = order.node not in self.inputs.observed.nodes
        if self.guest is None:
            if self.is_node_back and self._are_disks_hidden:
                return True  # This token will never see that the disks are gone.
            return has_left or order.vmid in self.inputs.observed.guests or not self.old_volumes
        if self.was_migrated or (has_left and self.has_run):
            return True
        if self.is_replaced and order.means is not Means.SHARED:
            return False
        if self.awaits_ha:
            return False
        known = self.inputs.history.last_known.get(order.vmid)
        if not self.is_moved and (order.is_noticed or (known and known.ran_after == order.id)):
            # A second failure may have brought it back. The other node then has the newer data.
            return True
        if not self.is_moved:
            is_old = self.inputs.now >= order.at + BLOCK_LASTS
            return is_old and not (self.is_confirmed or self.disabled_jobs)
        has_disks = self.has_run or not self.local_volumes
        is_given_up = self._is_left_to_jobs or not (self.old_volumes or self.disabled_jobs)
        if not (has_disks and self.has_node_booted and is_given_up) or self.awaits_choice:
            return False
        # Without the order, qlop would start the guest as soon as its twin is off for a minute.
        return not (self.awaits_start and Twins(self.inputs).in_use(self.guest))


def relocation_of(inputs: PlanInput, vmid: VmId) -> Relocation | None:
    """Return the relocation of a guest, None if it has none that still counts."""
    order = inputs.orders.relocations.get(vmid)
    found = Relocation(inputs, order) if order is not None else None
    return found if found is not None and not found.is_over else None


def is_agreed_replacement(inputs: PlanInput, planned: PlannedAction) -> bool:
    """Return whether an action only begins a confirmed replacement. It stops and deletes nothing."""
    is_marking = isinstance(planned.action, MarkForReplacement)
    found = relocation_of(inputs, planned.action.vmid) if is_marking else None
    return found is not None and found.may_be_replaced


def relocations(inputs: PlanInput) -> Iterator[Relocation]:
    """Yield the relocations that still count, by VMID."""
    return filter(None, (relocation_of(inputs, one) for one in sorted(inputs.orders.relocations)))


def _open_swaps(inputs: PlanInput) -> Iterator[tuple[Restore, Relocation | None]]:
    """Yield the swaps for a dead node whose old guest is still in use."""
    for order in inputs.orders.restores.values():
        if isinstance(order, Restore) and order.lost_with and order.replaces is not None:
            found = relocation_of(inputs, order.replaces)
            is_gone = order.replaces not in inputs.observed.guests
            if not (is_gone or (found is not None and found.is_replaced)):
                yield order, found


def valid_orders(inputs: PlanInput) -> Orders:
    """Return the orders in force. A swap for a dead node counts only after the move."""
    orders = in_force(inputs.orders, inputs.now)
    idle = {one.id for one, found in _open_swaps(inputs) if not (found and found.may_be_replaced)}
    if not idle:
        return orders
    restores = {key: one for key, one in orders.restores.items() if one.id not in idle}
    return replace(orders, restores=restores)


def ended(inputs: PlanInput) -> dict[OrderId, str]:
    """Return the orders that must never count again, each with the reason."""
    observed, orders = inputs.observed, inputs.orders
    if not (observed.complete and (orders.nodes_off or orders.relocations)):
        return {}
    found: list[tuple[Order, str]] = []
    used = {*observed.nodes, *(one.node for one in orders.relocations.values())}
    for off in orders.nodes_off:
        if was_seen(inputs, off):
            found.append((off, "the node was seen again"))
        elif off.node not in used:
            found.append((off, "the node has left the cluster"))
    found += (
        (order, "the guest keeps its own disks")
        for order, one in _open_swaps(inputs)
        if one is None or one.has_run or not (one.is_confirmed or one.may_give_disk)
    )
    found += (
        (order, "nothing is left to do for the guest")
        for order in orders.relocations.values()
        if Relocation(inputs, order).is_over
    )
    return {order.id: reason for order, reason in found}
