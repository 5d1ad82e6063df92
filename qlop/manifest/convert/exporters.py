"""Find the addresses of the exporters in each guest."""

from collections.abc import Iterator
from dataclasses import replace

from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import placeholder
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.exporter import Exporter
from qlop.model.desired.state import DesiredGuest


def with_exporters(guest: DesiredGuest, spec: ServiceSpec) -> DesiredGuest:
    """Return the guest with its exporters. The host of one without an address is empty."""
    if not spec.exporters:
        return guest
    return replace(guest, exporters=tuple(_exporters(guest, spec)))


def _exporters(guest: DesiredGuest, spec: ServiceSpec) -> Iterator[Exporter]:
    for part in spec.exporters or ():
        host = part.host or static_address(guest)
        yield Exporter(
            host=placeholder.fill(host, index=guest.index, name=guest.name, service=guest.service),
            port=part.port,
            path=part.path or "/metrics",
            scheme=part.scheme or "http",
            job=part.job or "",
        )
