"""Describe what the API token of qlop may do."""

from collections.abc import Mapping
from dataclasses import dataclass

from qlop.model.privileges import privileges_at


@dataclass(frozen=True, slots=True, kw_only=True)
class TokenRights:
    """The privileges of the token by path, and the version of PVE that checks them."""

    by_path: Mapping[str, frozenset[str]]
    version: tuple[int, ...]

    def lacks(self, privilege: str, path: str, since: tuple[int, ...] = ()) -> bool:
        """Return whether the token lacks a privilege that PVE requires from version ``since``."""
        return self.version >= since and privilege not in privileges_at(path, self.by_path)

    def sees_disks(self, vmid: int, storage: str) -> bool:
        """Return whether PVE lists a guest's disks (``check_volume_access``, PVE/Storage.pm)."""
        return not (
            self.lacks("VM.Config.Disk", f"/vms/{vmid}")
            and self.lacks("Datastore.Allocate", f"/storage/{storage}")
        )
