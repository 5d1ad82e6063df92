"""Convert and check ``allowFrom``, and the named networks that it uses."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from qlop.manifest.convert.converted import Converted
from qlop.manifest.generated.balancer.published import HTTP_PORT, HTTPS_PORT
from qlop.manifest.generated.service_files import Site, origins_of, with_findings
from qlop.manifest.schema.documents import ClusterSpec
from qlop.manifest.schema.features.firewall import AccessPart, NetworkProbe
from qlop.manifest.schema.service import ServiceSpec
from qlop.manifest.schema.validate import Entry, error
from qlop.manifest.yaml.positions import Path
from qlop.model.features.balancer import Route
from qlop.model.features.firewall import (
    EVERY_ADDRESS,
    INTERNET,
    OWN_NETWORK,
    Access,
    AccessMode,
    Allowed,
    Network,
    canonical,
)
from qlop.model.guest.guest import GuestKind
from qlop.model.guest.health import NetworkCheck
from qlop.model.ids import GuestName, ServiceName
from qlop.model.messages.finding import Finding
from qlop.model.orders.renames import may_be_guest_of

# Convert ``allowFrom`` of one service. The addresses are added when all services are known.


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


# Convert the named networks of the Cluster document.


def check_networks(entry: Entry, spec: ClusterSpec) -> Iterator[Finding]:
    """Yield the errors in the networks."""
    seen: set[str] = set()
    for position, network in enumerate(spec.networks or ()):
        path: Path = ("spec", "networks", position)
        name, probe = network.name, network.probe
        if name in seen:
            yield error(entry.document, (*path, "name"), "duplicate", f"duplicate network {name}")
        seen.add(name)
        if name == INTERNET and (network.addresses or (probe and probe.guest)):
            message, hint = (
                "network internet can't have addresses or a guest as its probe",
                "write only probe: {ssh: HOST}",
            )
            yield error(entry.document, path, "contradiction", message, hint)
        if name != INTERNET and not network.addresses:
            hint = "write addresses: [10.10.30.0/24]"
            yield error(entry.document, path, "missing", f"network {name} has no addresses", hint)
        if probe is not None and name == OWN_NETWORK:
            message = "qlop itself is the probe of this network"
            yield error(entry.document, (*path, "probe"), "contradiction", message, "remove probe")
        elif probe is not None and (probe.guest is None) == (probe.ssh is None):
            message = "a probe needs either guest or ssh"
            yield error(entry.document, (*path, "probe"), "contradiction", message)


def convert_networks(spec: ClusterSpec) -> Mapping[str, Network]:
    """Return the networks by name."""
    found = {}
    for network in spec.networks or ():
        probe = network.probe or NetworkProbe.with_defaults()
        found[network.name] = Network(
            addresses=EVERY_ADDRESS
            if network.name == INTERNET
            else canonical(network.addresses or ()),
            guest=None if probe.guest is None else GuestName(probe.guest),
            ssh_host=probe.ssh or "",
            ssh_port=probe.port or 22,
        )
    return found


# Find the addresses for the names in ``allowFrom``, and add the sources that a service needs.

PROBE_PORTS_MAX = 10
SSH_PORT = 22

Networks = Mapping[str, Network]
Publication = tuple[ServiceName, Route]
"""The balancer of a service, and its route."""


def with_addresses(site: Site) -> dict[str, Converted]:
    """Return all services, with complete rules or with findings."""
    if site.cluster is None:
        return dict(site.services)
    networks = {INTERNET: Network(addresses=EVERY_ADDRESS), **convert_networks(site.cluster)}
    routes: dict[str, Publication] = {
        route.service: (one.service.name, route)
        for one in site.services.values()
        if one.service.balancer is not None
        for route in one.service.balancer.routes
    }
    return {
        name: _complete(one, one.service.access, site, networks, routes.get(name))
        if one.service.access
        else one
        for name, one in site.services.items()
    }


def check_probes(site: Site, invalid: Collection[str]) -> Iterator[Finding]:
    """Yield an error for each network whose probe is not a managed VM.

    The guests of ``invalid`` services are not known.
    """
    for position, network in enumerate((site.cluster and site.cluster.networks) or ()):
        name = network.probe.guest if network.probe is not None else None
        if name is None or may_be_guest_of(invalid, name):
            continue
        if not any(
            name in one.service.guests and all(guest.kind is GuestKind.VM for guest in one.guests)
            for one in site.services.values()
        ):
            cluster = origins_of(next(entry for entry in site.entries if entry.kind == "Cluster"))
            message, hint = (
                f"{name} is not a VM in the manifests",
                "write the name of a guest, such as kiosk-1",
            )
            yield cluster.error(
                ("networks", position, "probe", "guest"), "unknown-guest", message, hint
            )


def _complete(
    converted: Converted,
    access: Access,
    site: Site,
    networks: Networks,
    publication: Publication | None,
) -> Converted:
    implied = [*_implied(converted, networks), *_clients_of_routes(converted, site)]
    balancer, route = publication or (None, None)
    if balancer and route:
        implied += [_tcp(balancer, route.port), _tcp(balancer, route.check_port)]
    allowed = {
        replace(one, addresses=_addresses(one.source, site, networks))
        for one in (*access.allowed, *implied)
    }
    ordered = sorted(
        (one for one in allowed if one.addresses), key=lambda one: (one.source != OWN_NETWORK, one)
    )
    ports = {check.port for check in converted.service.checks if isinstance(check, NetworkCheck)}
    ports |= {one.ports[0] for one in ordered if one.protocol == "tcp"}
    if route is not None:
        ports -= {route.listen} - {route.port}
        converted = with_findings(converted, _check_https(converted, access, route))
    complete = replace(
        access,
        balancer=balancer,
        allowed=tuple(ordered),
        probe_ports=access.probe_ports or tuple(sorted(ports or {SSH_PORT})[:PROBE_PORTS_MAX]),
    )
    converted = replace(converted, service=replace(converted.service, access=complete))
    return with_findings(converted, _check(converted, access, site, networks))


def _implied(converted: Converted, networks: Networks) -> Iterator[Allowed]:
    service = converted.service
    if OWN_NETWORK in networks:
        yield Allowed(source=OWN_NETWORK)
    if len(service.guests) > 1:
        yield Allowed(source=service.name)
    if service.vpn is not None:
        yield Allowed(source=INTERNET, protocol="udp", ports=(service.vpn.port, service.vpn.port))


def _clients_of_routes(converted: Converted, site: Site) -> Iterator[Allowed]:
    """Yield the sources of the services that a balancer publishes."""
    balancer = converted.service.balancer
    if balancer is None:
        return
    for route in balancer.routes:
        access = site.services[route.service].service.access
        if access is None:
            continue
        for one in filter(route.admits, access.allowed):
            yield _tcp(one.source, route.listen)
            if route.listen == HTTPS_PORT and HTTP_PORT in balancer.ports:
                yield _tcp(one.source, HTTP_PORT)


def _tcp(source: str, port: int) -> Allowed:
    return Allowed(source=source, protocol="tcp", ports=(port, port))


def _addresses(source: str, site: Site, networks: Networks) -> tuple[str, ...]:
    if source in networks:
        return networks[source].addresses
    converted = site.services.get(source)
    if converted is None:
        return ()
    found = [one.value for one in converted.unique_values if one.kind == "address"]
    if (vpn := converted.service.vpn) is not None and not vpn.has_nat:
        found.append(vpn.subnet)
    return canonical(found)


def _check(
    converted: Converted, access: Access, site: Site, networks: Networks
) -> Iterator[Finding]:
    origins, path = converted.origins, ("allowFrom",)
    sources = {one.source for one in (*access.allowed, *_implied(converted, networks))}
    for source in sorted((sources - {OWN_NETWORK}) & networks.keys() & site.services.keys()):
        yield origins.error(
            path,
            "duplicate",
            f"{source} is the name of both a network and a service",
            "rename the network",
        )
    for source in sorted({one.source for one in access.allowed} - networks.keys()):
        other = site.services.get(source)
        if other is None and all(
            (one.kind, one.name) != ("Service", source) for one in site.entries
        ):
            hint = f"add it to networks in the Cluster document, or write one of: {', '.join(networks)}"
            yield origins.error(
                path, "unknown-network", f"{source} is not a network or a service", hint
            )
        elif other is not None and other.guests and not _addresses(source, site, networks):
            hint = "write the address of that service in its networks, or write the name of its network"
            yield origins.error(path, "missing", f"service {source} has no fixed address", hint)
    if access.mode is AccessMode.ENFORCE and OWN_NETWORK not in networks:
        yield origins.error(
            ("access", "mode"),
            "missing",
            "enforce would lock qlop out, because its own addresses are not declared",
            f"add {{name: {OWN_NETWORK}, addresses: [ADDRESS]}} to networks in the Cluster document",
        )


def _check_https(converted: Converted, access: Access, route: Route) -> Iterator[Finding]:
    """Yield the sources that a move to HTTPS cuts off. No rule changes, so no approval is asked."""
    if access.mode is not AccessMode.ENFORCE or not route.certificate:
        return
    plain = {one.source for one in access.allowed if one.opens("tcp", (HTTP_PORT, HTTP_PORT))}
    for source in sorted(plain - {one.source for one in access.allowed if route.admits(one)}):
        message = f"{source} may use port {HTTP_PORT}, but the service is published on port {route.listen}"
        yield converted.origins.error(
            ("allowFrom",), "contradiction", message, f"add {route.listen} to its ports"
        )
