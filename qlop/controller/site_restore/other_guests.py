"""Plan what differs for the unmanaged guests of a dead node. Only root's block acts on them."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.controller import features
from qlop.controller.site_restore.site_plan import Wishes, is_own_machine
from qlop.controller.site_restore.stranded import Stranded
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.ids import NodeName
from qlop.model.observed.state import ObservedGuest
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.reading import Known
from qlop.model.verdict import Hold
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.dead_node.same_macs import SameMacs
from qlop.rules.existence import offline_guests

OWN_MACHINE = (
    "It seems to be the machine of qlop, which must never run twice. Follow"
    " docs/emergencies.md#qlop-was-on-the-dead-node."
)


class OtherGuests:
    """The rules for these guests, with the indexes that they share."""

    def __init__(self, builder: PlanBuilder, wishes: Wishes) -> None:
        self._builder, self._source, self._wishes = builder, builder.source, wishes
        self.macs = SameMacs(builder.source)
        self._backups = features.outside_backups(builder.source)

    def beside_twin(self, stranded: Stranded, row: Comeback) -> Comeback | None:
        """Return the row of any guest that somebody has restored in PVE, else None."""
        for twin in self.macs.twins(stranded.known):
            if twin.vmid in self._builder.replicas and stranded.want is not None:
                continue  # qlop has restored it, and never runs both.
            if not _runs_or_will(twin):
                continue
            row = replace(row, way=Way.OFF, node=self._parking(stranded)).needing(
                f"Guest {twin.vmid} has its MAC address, so this one stays off. To get this one"
                f" back instead, stop guest {twin.vmid}, turn its Start at boot off, and plan again."
            )
            if stranded.want is None:
                return row
            return row.noting(
                f"To go on with guest {twin.vmid}, run after the paste: `qlop release"
                f" {stranded.name}`, and then `qlop claim {stranded.name} {twin.vmid}`."
                f" If its manifest has a VMID, write `vmid: {twin.vmid}` there."
            )
        return None

    def exception(self, stranded: Stranded, row: Comeback) -> Comeback | None:
        """Return the row of a guest whose start could make a second copy, else None."""
        if stranded.known.replica in self._builder.wanted:
            note = "Another guest has taken its place, so it must not start with its node."
            return replace(row, way=Way.OFF, node=self._parking(stranded), note=note)
        if is_own_machine(self._source, stranded.known):
            return replace(row, way=Way.LEFT, note=OWN_MACHINE)
        return None

    def backup_row(self, stranded: Stranded) -> Comeback:
        """Return a row with the newest backup, or with the reason why that is unknown."""
        backup = self._backups.of(stranded.guest, stranded.hardware, stranded.dead)
        row = Comeback(name=stranded.name, way=Way.LOST, copy=backup.copy)
        if backup.doubt:
            return replace(
                row, hold=Hold.MISSING, note=f"Its backups are unknown: {backup.doubt}."
            )
        return row

    def kept_off(self, stranded: Stranded, row: Comeback) -> Comeback:
        """Return a guest that leaves the node, so that a person can restore its backup."""
        is_asked = stranded.name in self._wishes.from_backup or stranded.was_ordered(Means.BACKUP)
        if row.copy is None and not is_asked:
            if row.hold is None:
                row = row.noting("No backup was found.")
            return row.noting(
                f"Before you restore one in PVE, add `--from-backup {stranded.name}`. Otherwise"
                " two copies would run."
            )
        unsaved = row.copy.lacks if row.copy is not None else ()
        row = replace(row, way=Way.OFF, hold=None, unsaved=unsaved, node=self._parking(stranded))
        return row.needing(
            "qlop restores no unmanaged guest. After root's block has moved the old guest, restore"
            " its backup in PVE with a new VMID, and without Unique."
        )

    def out_of_the_way(
        self, stranded: Stranded, row: Comeback, new: Sequence[DesiredGuest]
    ) -> Comeback:
        """Return a guest that moves after all, if it would keep qlop from making ``new`` guests."""
        if not row.stays or stranded.has_left:
            return row
        for want in new:
            if not offline_guests.may_be(self._builder, want, stranded.guest):
                continue
            why = f"{want.name} waits for its move, because qlop must check that it is no copy."
            if stranded.name in self._wishes.skip or is_own_machine(self._source, stranded.known):
                return row.noting(why)
            moved = replace(row, way=Way.MOVE, hold=None, node=self._parking(stranded))
            return replace(moved, chore=row.note).noting(why)
        return row

    def _parking(self, stranded: Stranded) -> NodeName:
        """Return the node for a configuration that only has to be away from the dead node."""
        if stranded.has_left:
            return stranded.guest.node
        observed = self._source.observed
        return min(filter(observed.is_online, observed.nodes), default=stranded.dead)


def _runs_or_will(guest: ObservedGuest) -> bool:
    if not isinstance(guest.config, Known):
        return False
    return guest.power is not Power.STOPPED or guest.config.value.options.get("onboot") == "1"
