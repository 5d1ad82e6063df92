"""Warn about running guests that could not start again, for example after a power cut."""

from collections.abc import Iterator, Mapping
from dataclasses import replace

from qlop.model.guest.guest import Power
from qlop.model.guest.purpose import purpose_of
from qlop.model.ids import NodeName, VmId
from qlop.model.messages.finding import CANNOT_START, Finding, WarnedGuest, titled_warning
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import names_text
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.plan.plan import PlanInput
from qlop.model.reading import Known
from qlop.model.status.status import Status
from qlop.model.verdict import Hold
from qlop.rules.builder.capacity import Capacity
from qlop.rules.config import can_start, drives
from qlop.rules.config.can_start import Obstacle, Weight
from qlop.rules.gates import interruption
from qlop.rules.ownership.marks import config_of
from qlop.rules.ownership.ownership import Ownership

CODE = CANNOT_START
MOVES_SHOWN = 3
_READ_RARELY = frozenset({Hold.NO_BRIDGE, Hold.NO_DEVICE})


class NextStartCheck:
    """The check of whether running guests could start again, with its last result.

    A guest is judged again only if it changes, or what the nodes offer.
    """

    def __init__(self) -> None:
        self._last: Observed | None = None
        self._nodes: tuple[object, ...] = ()
        self._stuck: dict[VmId, tuple[ObservedGuest, list[Obstacle]]] = {}
        self._newer: set[VmId] = set()
        """The guests that changed after the bridges and devices were read. They may use new ones."""
        self._found: tuple[Finding, ...] = ()

    def added_to(self, status: Status, inputs: PlanInput) -> Status:
        """Return the status with the warnings."""
        found = self.current(inputs)
        return replace(status, findings=(*status.findings, *found)) if found else status

    def current(self, inputs: PlanInput) -> tuple[Finding, ...]:
        """Return one warning for each cause. What can't be read keeps its last result."""
        observed, last = inputs.observed, self._last
        if not observed.complete:
            return self._found
        guests, nodes, due = observed.guests, _state_of_nodes(observed), set[VmId]()
        if last is not None and guests is not last.guests:
            due = {vmid for vmid, one in guests.items() if one is not last.guests.get(vmid)}
            self._newer |= due
            due |= self._stuck.keys()
        if last is not None and observed.offers.site is not last.offers.site:
            due, self._newer = due | self._newer, set()
        if nodes != self._nodes:
            due |= guests.keys()
        if due:
            capacity = Capacity(inputs.desired, observed.with_offers(), Ownership())
            # A node without any active storage does not report them at the moment.
            reporting = {one.node for one in observed.storages.values() if one.active}
            for vmid in due:
                if (guest := guests.get(vmid)) is None:
                    self._stuck.pop(vmid, None)
                elif guest.node in reporting and _can_judge(guest, observed):
                    self._judge(guest, capacity)
            self._found = tuple(_warnings(self._stuck))
        self._last, self._nodes = observed, nodes
        return self._found

    def _judge(self, guest: ObservedGuest, capacity: Capacity) -> None:
        """Note the obstacles of a guest. Its stop ends no warning, because it is stuck then."""
        _, before = self._stuck.pop(guest.vmid, (guest, []))
        if not before and guest.power not in {Power.RUNNING, Power.PAUSED}:
            return
        found = [*interruption.obstacles(guest, capacity, lists_disks=False)]
        unread = {one.reason for one in found if can_start.is_unread(one)}
        if guest.vmid in self._newer:
            unread |= _READ_RARELY
        certain = [
            one
            for one in found
            if can_start.is_fatal(one) and not _is_hidden(one, capacity.observed)
            if one.reason not in unread & _READ_RARELY
        ]
        certain += [one for one in before if one.reason in unread and one.storage is None]
        # A storage that is off does not show whether a missing volume is back.
        inactive = tuple(f"{obstacle.storage}:" for obstacle in found if obstacle.storage)
        certain += [obstacle for obstacle in before if obstacle.needed.startswith(inactive)]
        if certain:
            self._stuck[guest.vmid] = guest, [*{one.text: one for one in certain}.values()]


def _state_of_nodes(observed: Observed) -> tuple[object, ...]:
    return (
        observed.offers,
        observed.own_rights,
        observed.storage_options,
        {name: (one.online, one.cores) for name, one in observed.nodes.items()},
        {key: (one.active, one.content) for key, one in observed.storages.items()},
    )


def _can_judge(guest: ObservedGuest, observed: Observed) -> bool:
    if not isinstance(guest.config, Known) or not observed.is_online(guest.node):
        return False
    mark = guest.config.value.mark
    is_temporary = mark is not None and mark.vmid == guest.vmid and purpose_of(mark.service)
    return not is_temporary and guest.lock != "migrate"


def _is_hidden(obstacle: Obstacle, observed: Observed) -> bool:
    """Return whether a storage may only be missing in the list that PVE shows to this token."""
    rights = observed.own_rights
    if obstacle.storage is None or obstacle.weight is not Weight.LASTING:
        return False
    return rights is None or rights.lacks("Datastore.Audit", f"/storage/{obstacle.storage}")


def _warnings(stuck: Mapping[VmId, tuple[ObservedGuest, list[Obstacle]]]) -> Iterator[Finding]:
    causes: dict[tuple[NodeName, str], tuple[Obstacle, list[ObservedGuest]]] = {}
    for _, (guest, obstacles) in sorted(stuck.items()):
        for one in obstacles:
            causes.setdefault((guest.node, one.text), (one, []))[1].append(guest)
    for (node, text), (obstacle, guests) in sorted(causes.items()):
        names = names_text([f"{one.name} ({one.vmid})" for one in guests])
        warning = titled_warning(
            CODE,
            title=f"A guest can't start again, because node {node} {text}",
            detail=f"{names} would stay down after a reboot or a power cut.",
            hint=_remedy(obstacle, guests),
        )
        warned = tuple(_warned(guest, obstacle) for guest in guests)
        yield replace(warning, storage=obstacle.storage or "", cause=obstacle.cause, guests=warned)


def _warned(guest: ObservedGuest, obstacle: Obstacle) -> WarnedGuest:
    """Return the texts for one guest. The message has no name, so that guests share a row."""
    why = f"can't start again, because node {guest.node} {obstacle.text}"
    detail = "It would stay down after a reboot or a power cut."
    return WarnedGuest(
        name=guest.name,
        vmid=guest.vmid,
        title=f"Guest {guest.name} ({guest.vmid}) {why}",
        message=f"The guest {why}. {detail}",
        detail=detail,
    )


def _remedy(obstacle: Obstacle, guests: list[ObservedGuest]) -> str:
    storage, node = obstacle.storage, guests[0].node
    if storage is None or obstacle.weight is not Weight.LASTING:
        return obstacle.remedy
    moves = []
    for have in map(config_of, guests):
        used = {one.storage for one in have.disks.values() if one.storage and not one.is_cdrom}
        if (others := used - {storage}) and (
            move := drives.cloud_init_move(have, storage, min(others))
        ):
            moves.append(move)
    return Remedy(
        f"Make {storage} available on {node}. If it is disabled, run as root on {node}: ",
        command("pvesm", "set", storage, "--disable", 0),
        ". Before you remove a storage, move all drives away from it",
        *(
            Remedy(", " if index else ", also cloud-init drives: ", move)
            for index, move in enumerate(moves[:MOVES_SHOWN])
        ),
        ", and the same for the other guests." if len(moves) > MOVES_SHOWN else ".",
    )
