"""Hold each reboot of a guest that could not start again, whichever rule has planned it.

A running guest does not notice that its ISO file, a disk or a bridge is gone. Actions before the
reboot still run, because they may correct this.
"""

from dataclasses import replace

from qlop.guests.builder.plan_builder import PlanBuilder
from qlop.guests.config import can_start
from qlop.model.action.action import RebootGuest, RestartGuest
from qlop.model.guest import start_needs
from qlop.model.observed.reading import Known


def hold_reboots(builder: PlanBuilder) -> None:
    """Hold the reboots and restarts with a known obstacle."""
    reboots = builder.first_actions(lambda one: isinstance(one.action, RebootGuest | RestartGuest))
    for subject, planned in reboots.items():
        guest = builder.source.observed.guests.get(planned.action.vmid)
        if guest is None or not isinstance(guest.config, Known):
            continue
        have, needs = guest.config.value, can_start.needs_of(guest)
        needs = replace(
            needs,
            nics=[nic.properties for _, nic in sorted(have.nics.items())],
            volumes=[*needs.volumes, *start_needs.own_disks(guest.vmid, have.disks.values())],
        )
        found = can_start.obstacles(needs, guest.node, builder.capacity)
        if held := can_start.reboot_hold(guest, found):
            builder.hold_from(subject, planned.id, held)
