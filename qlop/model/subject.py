"""Name the subjects of actions and messages: guests, services, nodes, objects and files.

The text form has the kind and the name: ``pool/hospital``, ``node/pve2``. For guests the name
alone is enough, as in journals, plans and approvals.
"""

from dataclasses import dataclass
from enum import Enum
from typing import override

from qlop.model.ids import ObjectId, ServiceName


class SubjectKind(Enum):
    """The kinds of subject; the value is the first word of the text form."""

    GUEST = "guest"
    SERVICE = "service"
    NODE = "node"
    POOL = "pool"
    BACKUP_JOB = "backup-job"
    RETENTION = "retention"
    ACCESS = "access"
    FILE = "file"
    ROUTE = "route"
    PROVISION = "provision"
    OS_UPDATES = "os-updates"
    FILE_SYSTEMS = "file-systems"
    IMAGE = "image"
    TEMPLATE = "template"
    SURVIVE = "survive"
    REPLICATION = "replication"
    HA_RESOURCE = "ha"
    HA_RULE = "ha-rule"
    HA_GROUP = "ha-group"


SURVIVE_KINDS = frozenset(
    {SubjectKind.REPLICATION, SubjectKind.HA_RESOURCE, SubjectKind.HA_RULE, SubjectKind.HA_GROUP}
)
"""Objects that qlop derives for the guests in use."""
OBJECT_KINDS = frozenset({SubjectKind.POOL, SubjectKind.BACKUP_JOB, *SURVIVE_KINDS})
"""Kinds that belong to the cluster as a whole, not to a node."""
IN_GUEST_KINDS = (
    SubjectKind.FILE,
    SubjectKind.ROUTE,
    SubjectKind.PROVISION,
    SubjectKind.OS_UPDATES,
    SubjectKind.FILE_SYSTEMS,
)
"""Kinds whose names begin with a guest. Their actions are actions on this guest."""
_NOUNS = {
    SubjectKind.NODE: "node",
    SubjectKind.POOL: "pool",
    SubjectKind.BACKUP_JOB: "the backup job of",
    SubjectKind.ACCESS: "the firewall rules of",
    SubjectKind.IMAGE: "file",
    SubjectKind.REPLICATION: "replication job",
    SubjectKind.HA_RESOURCE: "HA resource",
    SubjectKind.HA_RULE: "HA rule",
    SubjectKind.HA_GROUP: "HA group",
}


@dataclass(frozen=True, slots=True, order=True)
class Subject:
    """A guest, service, node, object of the cluster, or file in a guest."""

    kind: SubjectKind
    name: str

    @override
    def __str__(self) -> str:
        return f"{self.kind.value}/{self.name}"

    @property
    def title(self) -> str:
        """Return the subject for a sentence, in the words of PVE: ``HA resource vm:10000``."""
        noun = _NOUNS.get(self.kind)
        return f"{noun} {self.name}" if noun else str(self)

    @property
    def object_id(self) -> ObjectId:
        """Return the id of an object of the cluster or of a file, as in plans and journals."""
        assert self.kind is not SubjectKind.GUEST, "guests are known by their names"
        return ObjectId(str(self))


def parse_subject(text: str) -> Subject | None:
    """Return the subject with this text form, or None if the text is not valid."""
    word, _, name = text.partition("/")
    kind = next((kind for kind in SubjectKind if kind.value == word), None)
    return Subject(kind, name) if kind is not None and name else None


def access_of(service: ServiceName) -> Subject:
    """Return the subject for the firewall rules of a service."""
    return Subject(SubjectKind.ACCESS, service)


def service_of_access(subject: str) -> ServiceName | None:
    """Return the service whose firewall rules a subject is, None for other subjects."""
    kind, _, name = subject.partition("/")
    return ServiceName(name) if kind == SubjectKind.ACCESS.value and name else None
