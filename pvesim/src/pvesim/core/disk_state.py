"""Define a physical disk of a node."""

from dataclasses import dataclass

WARNINGS = {
    "spare": (0x01, "available spare has fallen below threshold"),
    "temperature": (0x02, "temperature is above or below threshold"),
    "reliability": (0x04, "NVM subsystem reliability has been degraded"),
    "read-only": (0x08, "media has been placed in read only mode"),
}
"""The critical warnings of NVMe, each with its bit and the text of smartctl."""


@dataclass(slots=True, kw_only=True)
class Disk:
    """A disk. ``wear_percent`` is the used part of an SSD's life."""

    health: str = "PASSED"
    wear_percent: int = 0
    replacements: int = 0
    """Each replacement has another serial number."""
    kind: str = "ssd"
    """``ssd``, ``hdd``, ``nvme``, ``sas``, ``raid``, or ``usb`` for an SSD without SMART."""
    wear_style: str = "normal"
    """The attribute that PVE reads can also count ``upwards``, or stay ``zero``."""
    error_style: str = "normal"
    """With ``samsung``, a SATA disk lacks the attributes 197 and 198, and counts in 187."""
    pending: int = 0
    uncorrectable: int = 0
    """Sectors, or the media errors of NVMe."""
    defects: int = 0
    """Reallocated sectors, or the grown defects of SAS."""
    warning: str = ""
    """A key of ``WARNINGS``, or empty."""
    answers_smart: bool = True
    """If False, ``disks/smart`` fails although the list has a verdict."""
