"""Describe the services of a node."""

from enum import Enum
from typing import Final

from qlop.model.ids import NodeName

HA_MANAGER: Final = "pve-ha-crm"
"""Without a node, it is the subject of the fault that the cluster has no manager."""
HA_AGENT: Final = "pve-ha-lrm"
SCHEDULER: Final = "pvescheduler"


class UnitState(Enum):
    """The state of an installed unit. A masked or disabled unit that runs is ``RUNNING``."""

    RUNNING = "running"
    STOPPED = "stopped"
    DISABLED = "disabled"
    MASKED = "masked"
    UNKNOWN = "unknown"


def service_subject(unit: str, node: NodeName) -> str:
    """Return the name of a service in problems and orders."""
    return f"{unit}@{node}"
