"""Describe what qlop has done, for people who were away."""

from dataclasses import field
from datetime import datetime

from qlop.model.history.commits import CommitActive
from qlop.model.value_class import value_class


@value_class
class Deed:
    """Something that qlop has done to a guest or an object. Routine work is no deed.

    ``what`` follows the name, as in "web: restarted". ``detail`` has the values or the reason.
    """

    at: datetime
    subject: str
    service: str
    """Empty for an object of the cluster, and for an unmanaged guest."""
    what: str
    detail: str = ""
    needs_reboot: bool = False
    """Values were written that PVE keeps pending until the next boot."""
    loses_data: bool = False
    """The disks were rolled back. ``detail`` says what is lost."""
    needs_repair: bool = False
    """That rollback has failed, and left the guest without a disk."""
    backup: str = ""
    """The volume from which the guest was restored. Older journals lack it."""
    is_boot: bool = False
    awaits_start: bool = False
    """The guest is new, and qlop has not started it."""
    commits: tuple[CommitActive, ...] = field(default=(), compare=False, repr=False)
    """The commits that it may come from."""
