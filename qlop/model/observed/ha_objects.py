"""Name the replication jobs, HA resources, HA rules and HA groups, and read their options."""

import re
from collections.abc import Collection, Mapping

from qlop.model.cluster.cluster_object import ObservedObject, is_ours
from qlop.model.guest.guest import GuestKind
from qlop.model.ids import ClusterName, NodeName, ObjectId, VmId
from qlop.model.observed.state import Observed, ObservedGuest
from qlop.model.reading import Known
from qlop.model.subject import Subject, SubjectKind

NODE_RULE = "node-affinity"
RESOURCE_RULE = "resource-affinity"
IGNORED = "ignored"
"""In this state of a resource, PVE HA does nothing with its guest."""

RUN_ON = "run-on"
"""The option of an action that runs a failed job again, with the node of its guest."""

_VMID = re.compile(r"(?:vm:|ct:)?([0-9]+)")


def sid_of(guest: ObservedGuest) -> str:
    """Return the id of a guest in PVE HA: ``vm:100``."""
    return f"{'vm' if guest.kind is GuestKind.VM else 'ct'}:{guest.vmid}"


def resource_of(guest: ObservedGuest) -> Subject:
    """Return the HA resource of a guest."""
    return Subject(SubjectKind.HA_RESOURCE, sid_of(guest))


def vmid_of(name: str) -> VmId | None:
    """Return the guest of an HA resource (``vm:100``) or of a replication job (``100-0``)."""
    found = _VMID.match(name)
    return VmId(int(found[1])) if found else None


def objects_of(observed: Observed, kind: SubjectKind) -> Mapping[ObjectId, ObservedObject]:
    """Return the objects of a kind. There are none if they were not read."""
    listing = observed.objects.get(kind)
    return listing.found.value if listing and isinstance(listing.found, Known) else {}


def has_own_resource(
    observed: Observed, clusters: Collection[ClusterName], guest: ObservedGuest
) -> bool:
    """Return whether a guest has an HA resource with the mark of one of ``clusters``."""
    found = objects_of(observed, SubjectKind.HA_RESOURCE).get(resource_of(guest).object_id)
    return found is not None and is_ours(found, clusters)


def nodes_in(options: Mapping[str, str]) -> frozenset[NodeName]:
    """Return the nodes of a rule or group, without their priorities."""
    entries = options.get("nodes", "").replace(",", " ").split()
    return frozenset(NodeName(entry.partition(":")[0]) for entry in entries)


def resources_in(options: Mapping[str, str]) -> frozenset[str]:
    """Return the resources of a rule."""
    return frozenset(options.get("resources", "").replace(",", " ").split())
