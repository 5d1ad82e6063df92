"""Find the running guests of load balancers, and what is known about them."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from qlop.model.desired.state import DesiredGuest
from qlop.model.desired.traffic.balancer import Route
from qlop.model.ids import GuestName, ReplicaId, ServiceName
from qlop.model.observed.balancer import ObservedBalancer, Slot
from qlop.model.observed.reading import Known, Reading, Unknown
from qlop.model.observed.state import ObservedGuest
from qlop.planner.builder.plan_builder import PlanBuilder
from qlop.planner.builder.proposal import removed_guest_name
from qlop.planner.ownership.marks import config_of, mark_of


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerGuest:
    """A running guest of a load balancer."""

    want: DesiredGuest
    guest: ObservedGuest
    routes: Mapping[ServiceName, Route]
    found: Reading[ObservedBalancer]

    @property
    def slots(self) -> Mapping[ReplicaId, Slot]:
        """Return the slots of HAProxy, none if they could not be read."""
        return self.found.value.slots if isinstance(self.found, Known) else {}

    def others(self, replica: ReplicaId) -> dict[ReplicaId, Slot]:
        """Return the used slots of the other replicas of the same service."""
        return {
            other: slot
            for other, slot in self.slots.items()
            if slot.server is not None and other[0] == replica[0] and other != replica
        }

    def can_spare(self, replica: ReplicaId) -> bool:
        """Return whether another guest of the service gets requests."""
        return any(slot.is_up for slot in self.others(replica).values())


def balancer_guests(builder: PlanBuilder) -> Iterator[BalancerGuest]:
    """Yield the managed guests of load balancers that are known to run."""
    desired, observed = builder.source.desired, builder.source.observed
    balancers = {name: one.balancer for name, one in desired.services.items() if one.balancer}
    for name in sorted(balancers):
        for want in (desired.guests[guest] for guest in desired.services[name].guests):
            guest = builder.running_guest(want)
            if guest is not None and mark_of(guest).hardware_id == config_of(guest).hardware_id:
                yield BalancerGuest(
                    want=want,
                    guest=guest,
                    routes={route.service: route for route in balancers[name].routes},
                    found=observed.load_balancers.get(guest.vmid, Unknown("not read yet")),
                )


def name_of(builder: PlanBuilder, replica: ReplicaId) -> GuestName:
    """Return the name of a replica, also after its removal from the manifests."""
    want = builder.wanted.get(replica)
    return want.name if want is not None else removed_guest_name(*replica)
