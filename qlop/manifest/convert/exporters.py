"""Find and check the addresses of the exporters in each guest."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.values import placeholder
from qlop.model.desired.contact_address import static_address
from qlop.model.desired.state import DesiredGuest, Exporter
from qlop.model.messages.finding import Finding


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


# Check that Prometheus can find each exporter, and can tell it from the others.


def check_exporters(origins: ValueOrigins, guests: Sequence[DesiredGuest]) -> Iterator[Finding]:
    """Yield the errors in the exporters of a service."""
    if not guests:
        return
    seen = set[tuple[str, int, str]]()
    for position, exporter in enumerate(guests[0].exporters):
        path, target = ("exporters", position), (exporter.host, exporter.port, exporter.job)
        if not exporter.host:
            message = "the guest has no fixed address, so Prometheus can't find this exporter"
            hint = 'write its host name or address, for example host: "{name}.example.org"'
            yield origins.error(path, "exporter-address", message, hint)
        elif len(guests) > 1 and guests[1].exporters[position].host == exporter.host:
            message = "all replicas have the same host for this exporter"
            yield origins.error(path, "exporter-address", message, "use {index} or {name} in host")
        elif target in seen:
            message = f"another exporter has the port {exporter.port} and the same job"
            yield origins.error(path, "exporter-address", message, "write another port or job")
        seen.add(target)
