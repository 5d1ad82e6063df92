"""Plan what differs for the unmanaged guests of a dead node, and for those with a twin."""

from collections.abc import Sequence
from dataclasses import replace

from qlop.cycle.controller import features
from qlop.model.desired.state import DesiredGuest
from qlop.model.guest.guest import Power
from qlop.model.guest.means import Means
from qlop.model.ids import NodeName
from qlop.model.plan.site_restore import Comeback, Way
from qlop.model.plan.twins import choice_text
from qlop.model.verdict import Hold
from qlop.recovery.site_restore.site_plan import Wishes, is_own_machine
from qlop.recovery.site_restore.stranded import Stranded
from qlop.rules.builder.plan_builder import PlanBuilder
from qlop.rules.changes import power
from qlop.rules.existence import offline_guests

OWN_MACHINE = (
    "It seems to be the machine of qlop, which must never run twice. Follow"
    " docs/emergencies/qlop-on-dead-node.md."
)


class OtherGuests:
    """The rules for these guests, with the indexes that they share."""

    def __init__(self, builder: PlanBuilder, wishes: Wishes) -> None:
        self._builder, self._inputs, self._wishes = builder, builder.inputs, wishes
        self._backups = features.outside_backups(builder.inputs)

    def beside_twin(self, stranded: Stranded, row: Comeback) -> Comeback | None:
        """Return the row of any guest that somebody has restored in PVE, else None."""
        builder, guest = self._builder, stranded.guest
        twins = builder.twins.in_use(guest, builder.replicas if stranded.want else ())
        if not twins:
            return None
        is_started = guest.power is Power.RUNNING or power.is_in_own_ha(builder, guest)
        if row.way is Way.HA and is_started:
            return row.needing(
                f"Guest {twins[0].vmid} has its MAC address, so two copies may run. Shut one of"
                " them down, and turn its Start at boot off."
            )
        row = replace(row, way=Way.OFF, node=self._parking(stranded))
        return row.needing(choice_text(twins[0], stranded.name if stranded.want else ""))

    def with_doubt(self, stranded: Stranded, row: Comeback) -> Comeback:
        """Return a row that waits for a person, if another guest may be a copy of its guest."""
        if row.way in {Way.OFF, Way.MOVE} or stranded.name in self._wishes.not_replaced:
            return row
        is_ordered = stranded.earlier is not None and not stranded.was_ordered(Means.UNKNOWN)
        if stranded.is_template or (stranded.want and stranded.has_left and is_ordered):
            return row  # Nothing starts, or qlop is at work already.
        builder = self._builder
        outage = self._inputs.history.offline_nodes.get(stranded.dead)
        since = outage.since if outage is not None else self._inputs.now
        doubt = builder.twins.doubt(stranded.guest, since, builder.replicas, builder.ask)
        if not doubt:
            return row
        if not row.stays and row.way is not Way.HA:
            row = replace(row, hold=Hold.POSSIBLE_DUPLICATE, node=None, kept=())
        return row.noting(doubt, f"Settle this before {stranded.dead} boots.")

    def exception(self, stranded: Stranded, row: Comeback) -> Comeback | None:
        """Return the row of a guest whose start could make a second copy, else None."""
        if stranded.known.replica in self._builder.wanted:
            note = "Another guest has taken its place, so it must not start with its node."
            return replace(row, way=Way.OFF, node=self._parking(stranded), note=note)
        if is_own_machine(self._inputs, stranded.known):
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
            if stranded.name in self._wishes.skip or is_own_machine(self._inputs, stranded.known):
                return row.noting(why)
            moved = replace(row, way=Way.MOVE, hold=None, node=self._parking(stranded))
            return replace(moved, chore=row.note).noting(why)
        return row

    def _parking(self, stranded: Stranded) -> NodeName:
        """Return the node for a configuration that only has to be away from the dead node."""
        if stranded.has_left:
            return stranded.guest.node
        observed = self._inputs.observed
        return min(filter(observed.is_online, observed.nodes), default=stranded.dead)
