"""Read owner marks with the new names of renamed services and clusters.

A rename applies to all guests at once, when it is ordered. Their marks are updated one by one
afterwards. So a service is never renamed in part, even if qlop is killed or a node is offline.
"""

from collections.abc import Container, Iterable
from dataclasses import replace

from qlop.model.guest.owner_mark import OwnerMark
from qlop.model.guest.purpose import original_service, purpose_of
from qlop.model.history.records import History
from qlop.model.ids import ReplicaId, ServiceName, VmId
from qlop.model.observed.last_known import KnownGuest
from qlop.model.orders.orders import Rename, RenameCluster
from qlop.model.orders.renames import former_names


class Renames:
    """The renames of each guest's service, and of its cluster."""

    def __init__(self, orders: Iterable[Rename | RenameCluster]) -> None:
        """Take the orders, oldest first."""
        self._names: list[Rename] = []
        self._services: dict[VmId, list[Rename]] = {}
        self._clusters: dict[VmId, list[RenameCluster]] = {}
        for order in orders:
            if isinstance(order, Rename):
                self._names.append(order)
            for vmid in order.guests:
                if isinstance(order, Rename):
                    self._services.setdefault(vmid, []).append(order)
                else:
                    self._clusters.setdefault(vmid, []).append(order)

    def known(self, guest: KnownGuest, services: Container[ServiceName]) -> KnownGuest:
        """Return a guest of the journal with the name that its service has in the manifests.

        The history has this name already, unless a wrong clock has dated the record after the
        rename. Even then a missing guest must not count as new.
        """
        if guest.replica is None or guest.replica[0] in services:
            return guest
        return replace(guest, replica=(self.service(guest.replica[0], services), guest.replica[1]))

    def service(self, name: ServiceName, services: Container[ServiceName]) -> ServiceName:
        """Return the present name of a service. A name that is in the manifests stays."""
        if name in services:
            return name
        for order in self._names:
            name = order.new if order.old == name else name
        return name

    def copy(self, mark: OwnerMark, history: History) -> ReplicaId:
        """Return the replica of a copy. A copy follows a rename, and keeps its owner mark."""
        for (service, index), run in history.copies.items():
            if (
                purpose_of(service) is purpose_of(mark.service)
                and (run.vmid, index, run.deleted_at) == (mark.vmid, mark.index, None)
                and original_service(mark.service)
                in former_names(self._names, original_service(service))
            ):
                return service, index
        return mark.service, mark.index

    def current(self, mark: OwnerMark) -> OwnerMark:
        """Return an owner mark with the new names of its service and cluster.

        The mark in a backup may be from before several renames.
        """
        for cluster in self._clusters.get(mark.vmid, ()):
            if (cluster.old, cluster.guests[mark.vmid]) == (mark.cluster, mark.hardware_id):
                mark = replace(mark, cluster=cluster.new)
        for service in self._services.get(mark.vmid, ()):
            if (service.old, service.guests[mark.vmid]) == (mark.service, mark.hardware_id):
                mark = replace(mark, service=service.new)
        return mark
