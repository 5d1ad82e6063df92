"""The schema of the file with the health checks of unmanaged guests."""

from ipaddress import ip_address
from typing import Annotated

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest.health_and_updates import MAX_CHECKS, Check
from qlop.manifest.schema.values import field_types, value_formats


def _address(value: object) -> str:
    """Return an address. People often copy it with its prefix."""
    try:
        return str(ip_address(str(value).replace("%", " ").partition("/")[0]))
    except ValueError:
        message = f"{value!r} is not a valid address"
        raise value_formats.invalid_value("malformed", message, "write 192.0.2.10") from None


class GuestChecks(ManifestModel):
    """The checks of one guest."""

    vmid: int = Field(ge=100, le=999_999_999, description="The VMID of the guest.")
    name: str | None = Field(None, description="Its name in PVE.")
    id: str | None = Field(
        None,
        description="The UUID of a VM, or the MAC address of a container. With it, the checks"
        " follow the guest to another VMID, and never go to another guest with this VMID.",
    )
    address: Annotated[str, field_types.Formatted(_address, (("type", "string"),))] | None = Field(
        None, description="The address of a VM that has no guest agent."
    )
    discover: bool | None = Field(
        None, description="With `false`, `qlop discover` leaves the guest out."
    )
    health: list[Check] | None = Field(
        None, max_length=MAX_CHECKS, description="Checks over the network, as in a manifest."
    )


class ChecksFile(ManifestModel):
    """The whole file."""

    guests: list[GuestChecks] | None = Field(None, description="One entry for each guest.")
