"""Build rows for the table of guests."""

from dataclasses import fields
from datetime import UTC, datetime

from qlop.model.addresses.own_addresses import GuestAddress, Source
from qlop.model.guest.guest import GuestKind, Power
from qlop.reporting.render.status.guest_rows import GuestRow, GuestTable


def row(name: str, vmid: int, *addresses: str, **values: object) -> GuestRow:
    usual = {
        "name": name,
        "label": name,
        "subject": name if "service" in values else f"{name} ({vmid})",
        "vmid": vmid,
        "kind": GuestKind.VM,
        "node": "pve-1",
        "power": Power.RUNNING,
        "os_type": "l26",
        "tags": (),
        "addresses": tuple(
            GuestAddress(address=address, card="net0", source=Source.GUEST)
            for address in addresses
        ),
    }
    return GuestRow(**dict.fromkeys(field.name for field in fields(GuestRow)) | usual | values)


def table(*rows: GuestRow) -> GuestTable:
    return GuestTable(at=datetime(2027, 1, 4, tzinfo=UTC), problem="", nodes=(), guests=rows)
