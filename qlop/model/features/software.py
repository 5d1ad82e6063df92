"""Describe the playbooks or the script of a service, and the updates of its packages."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import timedelta
from enum import Enum

from qlop.model.secrets.secret import SecretRef
from qlop.model.times.windows import Window

UPDATE_TIMEOUT = timedelta(hours=2)
"""The limit is high, because an interrupted installation leaves broken packages."""


class DriftMode(Enum):
    """What happens if a playbook would change a guest on which it has already run."""

    REPORT = "report"
    CORRECT = "correct"
    IGNORE = "ignore"


@dataclass(frozen=True, slots=True, kw_only=True)
class DesiredProvision:
    """Either playbooks or a script. ``digest`` changes with their files and variables."""

    digest: str
    playbooks: tuple[str, ...] = ()
    script: str = ""
    groups: tuple[str, ...] = ()
    files: Mapping[str, bytes] = field(default_factory=dict, repr=False)
    variables: str = field(default="{}", repr=False)
    """A JSON object."""
    secrets: tuple[tuple[str, SecretRef], ...] = ()
    """Further variables by name."""
    timeout: timedelta = timedelta(minutes=30)
    drift: DriftMode = DriftMode.REPORT
    check_every: timedelta = timedelta(hours=6)
    over_ssh: bool = False

    @property
    def title(self) -> str:
        """Return the names of the playbooks or the script, for messages."""
        return self.script or ", ".join(self.playbooks)


@dataclass(frozen=True, slots=True, kw_only=True)
class OsUpdates:
    """When packages are updated. ``rolls_back``: a bad update is undone with the snapshot."""

    windows: tuple[Window, ...]
    takes_snapshot: bool = True
    rolls_back: bool = False
    may_reboot: bool = True
