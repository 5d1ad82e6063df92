"""Describe an error in an input: what is wrong, where, and how to correct it."""

from dataclasses import dataclass
from enum import Enum
from typing import override

from qlop.model.ids import ActionId, VmId
from qlop.model.value_class import value_class

BACKUPS_EXPOSED = "backups-exposed"
BACKUPS_LEFT_BEHIND = "backups-left-behind"
"""The code of the finding for a guest that is not backed up under its new VMID."""
OLD_DISKS, NEVER_OFF, REPLICATION_OFF = "old-disks", "node-was-not-off", "replication-left-off"
MOVE_BACK, OVERWRITES = "move-back", "old-disks-at-risk"
"""The codes of the findings after the return of a dead node."""
BRANCH_WAITS = "branch-waits"
BRANCH_LEFT = "branch-not-deleted"
OLD_DISK_KEPT = "old-disk-kept"
CANNOT_START = "cannot-start-again"
BACKUPS_PILE_UP = "backups-pile-up"
TOKEN_EXPIRES = "token-expires"  # noqa: S105 - not a secret
ENDPOINT_REFUSED = "endpoint-refused"
CERTIFICATE_EXPIRES = "certificate-expires"


class Severity(Enum):
    """How bad a finding is."""

    ERROR = "error"
    WARNING = "warning"
    INFO = "info"


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class Origin:
    """A place in a manifest: line and column count from 1."""

    file: str
    line: int = 1
    column: int = 1

    @override
    def __str__(self) -> str:
        return f"{self.file}:{self.line}:{self.column}"


@value_class
class WarnedGuest:
    """One of the guests of a warning, with the texts that are only about this guest."""

    vmid: VmId
    name: str
    title: str
    message: str
    detail: str


@value_class
class Finding:
    """A problem with an input or a plan.

    ``code`` never changes, so that scripts can search for it (``unknown-key``). ``field`` is the
    path in the document (``spec.disks[0].size``), empty if the whole document is concerned.
    """

    severity: Severity
    code: str
    message: str
    origin: Origin | None = None
    field: str = ""
    hint: str = ""
    service: str = ""
    """The service concerned. Empty if there is none, or more than one."""
    action: ActionId | None = None
    """The action that the audit refuses. None if the finding is not about a single action."""
    title: str = ""
    detail: str = ""
    """Both parts of the message of a ``titled_warning``, empty for other findings."""
    storage: str = ""
    """The storage that is the cause, because it is not active."""
    subject: str = ""
    """The guest, service, node, job, token or endpoint. Empty for the cluster and for qlop."""
    cause: str = ""
    """As in ``Problem``."""
    guests: tuple[WarnedGuest, ...] = ()
    """The guests that share this warning. Each has a problem of its own, unless one command ends all."""

    @staticmethod
    def error(
        code: str, message: str, *, origin: Origin | None = None, field: str = "", hint: str = ""
    ) -> Finding:
        """Return an error."""
        return Finding(
            severity=Severity.ERROR,
            code=code,
            message=message,
            origin=origin,
            field=field,
            hint=hint,
        )

    @staticmethod
    def warning(
        code: str, message: str, *, origin: Origin | None = None, hint: str = ""
    ) -> Finding:
        """Return a warning."""
        return Finding(
            severity=Severity.WARNING, code=code, message=message, origin=origin, hint=hint
        )

    @property
    def text(self) -> str:
        """Return the message, with the service in front."""
        return f"{self.service}: {self.message}" if self.service else self.message


def titled_warning(
    code: str, *, title: str, detail: str, hint: str = "", subject: str = "", cause: str = ""
) -> Finding:
    """Return a warning of the daemon. Code, subject and cause identify it, and no text does."""
    return Finding(
        severity=Severity.WARNING,
        code=code,
        message=f"{title}: {detail}",
        hint=hint,
        title=title,
        detail=detail,
        subject=subject,
        cause=cause,
    )
