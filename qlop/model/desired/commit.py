"""Describe a commit of the git repository with the manifests."""

from datetime import datetime

from qlop.model.messages.finding import Finding
from qlop.model.value_class import value_class

SHORT_ID_LENGTH = 10
"""The number of digits of a commit id that people see."""
BEHIND = "git-behind"
"""The code of the warning about a revision that lacks newer commits with manifests."""
QLOP_ADDRESS = "qlop@qlop.invalid"
"""The address of the committer in qlop's own commits."""


@value_class
class Commit:
    """A commit. ``subject`` is the first line of its message."""

    id: str
    author: str
    at: datetime
    subject: str

    @property
    def short_id(self) -> str:
        """Return the first digits of the id."""
        return self.id[:SHORT_ID_LENGTH]


@value_class
class Refused:
    """The newest manifests, which are not in force because of ``errors``."""

    commit: Commit | None
    """None for a directory, and for a commit that qlop did not read, such as an unsigned one."""
    errors: tuple[Finding, ...]
