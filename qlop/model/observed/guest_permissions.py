"""Describe the permissions that PVE gives on single guests."""

from collections.abc import Mapping
from dataclasses import dataclass

from qlop.model.ids import VmId


@dataclass(frozen=True, slots=True, kw_only=True, order=True)
class GuestPermission:
    """A role on the path ``/vms/VMID``. ``kind`` is ``user``, ``group`` or ``token``."""

    kind: str
    who: str
    role: str


GuestPermissions = Mapping[VmId, frozenset[GuestPermission]]
