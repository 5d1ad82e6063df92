"""List the physical disks of a node, and answer for smartctl (PVE/Diskmanage.pm)."""

from pvesim.core.call import Call
from pvesim.core.disk_state import WARNINGS, Disk
from pvesim.messages import ApiError, Row
from pvesim.outside import Json
from pvesim.storage import volumes

_TYPES = {"sas": "unknown", "raid": "unknown", "usb": "ssd"}
"""PVE knows a hard disk by its ATA rotation rate. Only a USB disk that rotates is ``usb``."""


def listing(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/disks/list``."""
    total = sum(
        storage.total_bytes
        for storage in call.world.storages.values()
        if not storage.shared and volumes.is_on_node(storage, call.node)
    )
    rows: list[Json] = []
    for name, disk in sorted(call.world.nodes[call.node].disks.items()):
        health = "UNKNOWN" if call.flag("skipsmart") else _verdict(disk)
        has_wear = health != "UNKNOWN" and disk.kind in {"ssd", "nvme"}
        is_first = name == "sda" and not disk.replacements
        rows.append(
            {
                "devpath": f"/dev/{name}",
                "type": _TYPES.get(disk.kind, disk.kind),
                "size": total,
                "used": "LVM",
                "health": health,
                "wearout": _wearout(disk) if has_wear else "N/A",
                "gpt": 1,
                "model": "SIMULATED",
                "serial": call.node if is_first else f"{call.node}-{name}-{disk.replacements}",
                "vendor": "ATA",
            }
        )
    return rows


def smart(call: Call) -> Json:
    """Answer ``GET /nodes/{node}/disks/smart``.

    Raises:
        ApiError: the disk does not exist, or smartctl fails on an older PVE.
    """
    node = call.world.nodes[call.node]
    disk = node.disks.get(call.text("disk").removeprefix("/dev/"))
    if disk is None:
        raise ApiError("not a valid block device")
    health = _verdict(disk)
    if health == "UNKNOWN" or not disk.answers_smart:
        if node.release < (9, 1):  # libpve-storage-perl hides the error from 9.0.16 on.
            raise ApiError("Error getting S.M.A.R.T. data: Exit code: 2")
        return {"health": "UNKNOWN"}
    if call.flag("healthonly"):
        return {"health": health}
    if disk.kind in {"ssd", "hdd"}:
        return {"health": health, "type": "ata", "attributes": _attributes(disk)}
    row: Row = {"health": health, "type": "text", "text": _text(disk)}
    if disk.kind == "nvme":
        row["wearout"] = _wearout(disk)
    return row


def _verdict(disk: Disk) -> str:
    if disk.kind == "usb":
        return "UNKNOWN"
    if disk.kind == "nvme" and disk.warning:
        return "FAILED!"
    if disk.kind in {"sas", "raid"} and disk.health == "PASSED":
        return "OK"
    return disk.health


def _wearout(disk: Disk) -> int:
    """Return the value that PVE takes for the remaining life."""
    misread = {"upwards": disk.wear_percent, "zero": 0}
    return misread.get(disk.wear_style, 100 - disk.wear_percent)


def _attributes(disk: Disk) -> list[Json]:
    reallocated = _attribute(5, "Reallocated_Sector_Ct", 100, disk.defects)
    if disk.health == "FAILED!":
        reallocated |= {"value": 1, "normalized": 1, "worst": 1, "threshold": 10, "fail": "NOW"}
    rows: list[Json] = [reallocated]
    if disk.error_style == "samsung":
        rows.append(_attribute(187, "Uncorrectable_Error_Cnt", 100, disk.uncorrectable))
    else:
        rows.append(_attribute(197, "Current_Pending_Sector", 100, disk.pending))
        rows.append(_attribute(198, "Offline_Uncorrectable", 100, disk.uncorrectable))
    if disk.kind == "hdd":
        return rows
    used = min(disk.wear_percent, 100)
    if disk.wear_style == "upwards":
        rows.append(_attribute(231, "SSD_Life_Left", used, 100 - used))
    elif disk.wear_style == "zero":
        rows.append(_attribute(231, "SSD_Life_Left", 100 - used, 0))
        rows.append(_attribute(233, "Media_Wearout_Indicator", 0, 4096))
    else:
        rows.append(_attribute(202, "Percent_Lifetime_Remain", 100 - used, used))
    return rows


def _attribute(number: int, name: str, value: int, raw: int) -> Row:
    return {
        "id": f"{number:3}",
        "name": name,
        "flags": "-O--CK",
        "value": value,
        "normalized": value,
        "worst": value,
        "threshold": 0,
        "fail": "-",
        "raw": str(raw),
    }


def _text(disk: Disk) -> str:
    """Return what ``smartctl -H -A`` prints. For SAS, that has no counters of errors."""
    if disk.kind == "raid":
        return "Current Drive Temperature:     0 C\nDrive Trip Temperature:        0 C\n\n"
    if disk.kind == "sas":
        return (
            "\nCurrent Drive Temperature:     31 C\n\n"
            f"Elements in grown defect list: {disk.defects}\n\n"
        )
    bit, reason = WARNINGS.get(disk.warning, (0, ""))
    fields = {
        "Critical Warning": f"{bit:#04x}",
        "Available Spare": "3%" if disk.warning == "spare" else "100%",
        "Available Spare Threshold": "10%",
        "Percentage Used": f"{disk.wear_percent}%",
        "Media and Data Integrity Errors": f"{disk.uncorrectable:,}",
    }
    lines = [f"- {reason}"] if reason else []
    lines += ["", "SMART/Health Information (NVMe Log 0x02)"]
    lines += [f"{name + ':':36}{value}" for name, value in fields.items()]
    return "\n".join(lines) + "\n"
