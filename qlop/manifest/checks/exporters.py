"""Check that Prometheus can find each exporter, and can tell it from the others."""

from collections.abc import Iterator, Sequence

from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.model.desired.state import DesiredGuest
from qlop.model.finding import Finding


def check_exporters(origins: ValueOrigins, guests: Sequence[DesiredGuest]) -> Iterator[Finding]:
    """Yield the errors in the exporters of a service."""
    seen = set[tuple[str, int, str]]()
    for position, exporter in enumerate(guests[0].exporters if guests else ()):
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
