"""Read the MAC addresses and the SMBIOS UUID of this machine."""

import os
from pathlib import Path
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from qlop.model.ids import VmId
from qlop.model.observed.own_machine import OwnMachine

_SYS = Path("/sys")


def own_machine(vmid: VmId | None = None, sys: Path = _SYS) -> OwnMachine:
    """Return the data that identifies this machine among the guests of a cluster.

    Only root can read the UUID. Without it, the MAC addresses are sufficient.
    """
    macs = map(_line, sys.glob("class/net/*/address"))
    return OwnMachine(
        macs=frozenset(mac.upper() for mac in macs if mac.strip("0:")),
        hardware_id=_line(sys / "class/dmi/id/product_uuid").lower(),
        vmid=vmid,
    )


def boot_id() -> str:
    """Return a text that changes at each boot of this machine."""
    return _line(Path("/proc/sys/kernel/random/boot_id"))


def _line(path: Path) -> str:
    try:
        return path.read_text(encoding="ascii").strip()
    except OSError, UnicodeDecodeError:
        return ""


def own_zone() -> str:
    """Return the time zone of this machine, UTC if it has no known name."""
    name = os.environ.get("TZ") or str(Path("/etc/localtime").resolve())
    try:
        return ZoneInfo(name.lstrip(":").rpartition("zoneinfo/")[2]).key
    except ZoneInfoNotFoundError, ValueError, OSError:
        return "UTC"
