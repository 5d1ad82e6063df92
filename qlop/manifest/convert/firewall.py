"""Convert ``allowFrom`` of one service. The addresses are added when all services are known."""

from qlop.manifest.schema.features.firewall import AccessPart
from qlop.manifest.schema.service import ServiceSpec
from qlop.model.features.firewall import Access, AccessMode, Allowed


def declared_access(spec: ServiceSpec) -> Access | None:
    """Return what the manifest of a service allows, None without ``allowFrom``."""
    if spec.allow_from is None:
        return None
    part = spec.access or AccessPart.with_defaults()
    allowed = []
    for one in spec.allow_from:
        allowed += [
            Allowed(source=one.source, protocol=protocol, ports=(first, last))
            for protocol, first, last in one.ports or ()
        ] or [Allowed(source=one.source)]
    return Access(
        mode=AccessMode(part.mode or "report"),
        allowed=tuple(allowed),
        probe_ports=tuple(dict.fromkeys(part.probe_ports or ())),
        probe_addresses=tuple(dict.fromkeys(part.probe_addresses or ())),
        public_endpoints=tuple(dict.fromkeys(part.public_endpoints or ())),
    )
