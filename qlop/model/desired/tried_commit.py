"""Describe what a test copy gets from a commit of the manifests."""

from collections.abc import Mapping
from dataclasses import dataclass

from qlop.model.desired.state import DesiredDisk
from qlop.model.guest.guest import OptionValue


@dataclass(frozen=True, slots=True, kw_only=True)
class TriedCommit:
    """The settings of one guest in the commit with the short id ``id``, empty for a load test."""

    id: str
    options: Mapping[str, OptionValue]
    disks: tuple[DesiredDisk, ...]
    memory_bytes: int
