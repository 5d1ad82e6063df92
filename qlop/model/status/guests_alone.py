"""Judge each guest by its own checks, also if its whole network is silent.

People get one problem for a silent network. Metrics and JSON keep an entry for each guest, because
the alerting rules and scripts of a team would otherwise lose an outage when a second guest fails.
"""

from collections.abc import Mapping
from dataclasses import replace

from qlop.model.guest.health import Health, health_of
from qlop.model.ids import VmId
from qlop.model.status.status import Status, SubjectStatus


def each_alone(status: Status) -> Status:
    """Return the status without lost networks. If that changes nothing, this is the same object."""
    unhealthy = status.unhealthy | status.unhealthy_alone
    other_unhealthy = status.other_unhealthy | status.other_unhealthy_alone
    is_same = (unhealthy, other_unhealthy) == (status.unhealthy, status.other_unhealthy)
    if is_same and not any(health.lost_network for health in status.healths):
        return status
    return replace(
        status,
        subjects=subjects_alone(status.subjects),
        unhealthy=unhealthy,
        other_health=others_alone(status.other_health),
        other_unhealthy=other_unhealthy,
    )


def subjects_alone(guests: tuple[SubjectStatus, ...]) -> tuple[SubjectStatus, ...]:
    """Return the guests of the manifests with the health that their own checks show."""
    return tuple(
        replace(guest, health=_alone(guest.health))
        if guest.health is not None and guest.health.lost_network
        else guest
        for guest in guests
    )


def others_alone(healths: Mapping[VmId, Health]) -> dict[VmId, Health]:
    """Return the same for the unmanaged guests."""
    return {vmid: _alone(health) for vmid, health in healths.items()}


def _alone(health: Health) -> Health:
    if not health.lost_network:
        return health
    if health.no_guest_answers:  # Then qlop's own network is the likely cause.
        return replace(health, lost_network="")
    own = health_of(health.checks)
    return replace(health, condition=own.condition, message=own.message, lost_network="")
