"""Convert a Vpn to a service with WireGuard, and write its files."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from ipaddress import IPv4Address, IPv4Network, collapse_addresses, ip_address, ip_network
from zoneinfo import ZoneInfo

from qlop.manifest.checks.secrets import check_use
from qlop.manifest.convert import secrets
from qlop.manifest.convert.converted import Converted
from qlop.manifest.generated import packages, service_files
from qlop.manifest.generated.service_files import Site
from qlop.manifest.inherit.resolve import ValueOrigins
from qlop.manifest.schema.documents import VpnSpec, zone_of
from qlop.manifest.schema.features.gateways import VpnPeer
from qlop.manifest.schema.secrets import FileSecret
from qlop.manifest.schema.validate import Entry
from qlop.model.desired.contact_address import static_address
from qlop.model.features import gateways
from qlop.model.features.files import NEW_FILE, DesiredFile
from qlop.model.features.gateways import Peer, Vpn
from qlop.model.formats.stored_text import stored_text
from qlop.model.messages.finding import Finding

# Check a Vpn document, and convert it to the service of its gateway.

_PREFIX_MAX = 30
"""The smallest network with addresses for the gateway and one peer."""


def add_generated_files(entry: Entry, converted: Converted, site: Site) -> Converted:
    """Return the service of the gateway with its files, or with errors."""
    spec, origins = VpnSpec.model_validate(entry.spec), service_files.origins_of(entry)
    errors = [
        *check_use(origins, ("key",), spec.key, site.secrets),
        *_check_guest(converted),
        *_check_routes(origins, spec, site),
        *([*_check_subnet(origins, spec, site)] or _check_peers(origins, spec)),
    ]
    if errors:
        return service_files.with_findings(converted, errors)
    vpn = Vpn(
        endpoint=spec.endpoint,
        port=spec.port,
        public_key=spec.public_key,
        subnet=spec.subnet,
        routes=tuple(map(str, _routes(spec, site))),
        dns=tuple(spec.dns or ()),
        has_nat=spec.nat,
        peers=tuple(_peer(one, site) for one in sorted(spec.peers, key=lambda one: one.name)),
    )
    digest = sha256(converted.digest + stored_text(vpn).encode()).digest()
    converted = replace(converted, service=replace(converted.service, vpn=vpn), digest=digest)
    return service_files.with_files(converted, vpn_files(vpn, spec.key, site.secrets))


def _peer(part: VpnPeer, site: Site) -> Peer:
    ends_at = None
    if part.until is not None:
        zone = ZoneInfo(zone_of(site.cluster))
        last_day = datetime.fromisoformat(part.until).replace(tzinfo=zone)
        ends_at = (last_day + timedelta(days=1)).astimezone(UTC)
    return Peer(name=part.name, public_key=part.public_key, address=part.address, ends_at=ends_at)


def _routes(spec: VpnSpec, site: Site) -> list[IPv4Network]:
    return [*collapse_addresses(one for route in spec.routes for one in _networks(route, site))]


def _networks(route: str, site: Site) -> list[IPv4Network]:
    """Return the networks of a route. The list is empty if the route is invalid."""
    known = (site.cluster.networks if site.cluster is not None else None) or ()
    texts = next((one.addresses or [] for one in known if one.name == route), [route])
    try:
        return [IPv4Network(text) for text in texts if ":" not in text]
    except ValueError:
        return []


def _check_guest(converted: Converted) -> Iterator[Finding]:
    if len(converted.guests) > 1:
        message, hint = "a VPN has one gateway", "remove replicas; for a spare, add a second Vpn"
        yield converted.origins.error(("replicas",), "contradiction", message, hint)
    if not static_address(converted.guests[0]):
        message = "the gateway requires a fixed address, to which your router forwards its port"
        yield converted.origins.error(
            ("networks",), "missing", message, "add address to a network"
        )


def _check_routes(origins: ValueOrigins, spec: VpnSpec, site: Site) -> Iterator[Finding]:
    for at, route in enumerate(spec.routes):
        if not _networks(route, site):
            message = f"{route!r} is not a valid IPv4 network, or the name of one"
            hint = "write 10.10.20.0/24, or a name from the networks of the Cluster document"
            yield origins.error(("routes", at), "malformed", message, hint)
    for at, server in enumerate(spec.dns or ()):
        address = IPv4Address(server)
        if address.is_private and not any(address in one for one in _routes(spec, site)):
            message = f"peers can't reach the name server {server}"
            yield origins.error(("dns", at), "contradiction", message, "add it to routes")


def _check_subnet(origins: ValueOrigins, spec: VpnSpec, site: Site) -> Iterator[Finding]:
    subnet = ip_network(spec.subnet)
    if not isinstance(subnet, IPv4Network) or subnet.prefixlen > _PREFIX_MAX:
        message = f"{subnet} is not an IPv4 network with several addresses"
        yield origins.error(("subnet",), "malformed", message, "write it like 10.10.90.0/24")
        return
    for used in (one for service in site.services.values() for one in service.unique_values):
        if used.kind == "address" and ip_address(used.value) in subnet:
            message = f"guest {used.guest} has the address {used.value} in this network"
            yield origins.error(("subnet",), "contradiction", message, "choose an unused network")
            return


def _check_peers(origins: ValueOrigins, spec: VpnSpec) -> Iterator[Finding]:
    subnet = IPv4Network(spec.subnet)
    owners = {("publicKey", spec.public_key): "the gateway"}
    for at, peer in enumerate(spec.peers):
        for one in (
            ("name", peer.name),
            ("address", peer.address),
            ("publicKey", peer.public_key),
        ):
            if one in owners:
                message, hint = f"{owners[one]} has the same {one[0]}", "each device needs its own"
                yield origins.error(("peers", at, one[0]), "duplicate", message, hint)
            owners[one] = f"peer {peer.name}"
        if not subnet[2] <= IPv4Address(peer.address) <= subnet[-2]:
            message = f"{peer.address} is not an address for a peer"
            hint = f"choose one from {subnet[2]} to {subnet[-2]}"
            yield origins.error(("peers", at, "address"), "out-of-range", message, hint)
        if peer.until is not None and not peer.until.startswith("20"):
            message, hint = (
                "the year must be 2000 to 2099",
                "for permanent access, remove until",
            )
            yield origins.error(("peers", at, "until"), "out-of-range", message, hint)


# Generate the files of a VPN gateway. ``guest_programs/vpn.py`` applies them.

_UNIT = f"""\
[Unit]
Description=WireGuard gateway of qlop
After=network.target nftables.service

[Service]
ExecStart={" ".join(packages.command_of("vpn", "run"))}
# Without the program, no access would end.
ExecStopPost=-/bin/ip link delete qlop-vpn
Restart=always
RestartSec=3

[Install]
WantedBy=multi-user.target
"""


def vpn_files(
    vpn: Vpn, key: FileSecret, secret_files: Mapping[str, bytes]
) -> Iterator[DesiredFile]:
    """Yield the files in the order in which they are written."""
    # A new key has a new name. So the old key stays in use until the new list is approved.
    key_path = f"{packages.FOLDER}/vpn-{sha256(vpn.public_key.encode()).hexdigest()[:8]}.key"
    yield packages.packages("vpn", ["iproute2", "nftables", "python3", "wireguard-tools"])
    yield from packages.program("vpn")
    yield DesiredFile(
        path=key_path,
        content=f"{secrets.placeholder(key, secret_files)}\n",
        secrets=(secrets.reference_of(key),),
        mode="0600",
        check=packages.command_of("vpn", "check-key", NEW_FILE, vpn.public_key),
    )
    yield DesiredFile(
        path=gateways.RULES_PATH,
        content=_rules(vpn),
        check=("nft", "-c", "-f", NEW_FILE),
    )
    yield DesiredFile(
        path=gateways.LIST_PATH,
        content=_settings(vpn, key_path) + "".join(map(gateways.line_of, vpn.peers)),
        mode=gateways.LIST_MODE,
        apply=packages.command_of("vpn", "apply"),
    )
    yield packages.unit("qlop-vpn.service", _UNIT)
    yield packages.started("vpn")


def _settings(vpn: Vpn, key_path: str) -> str:
    subnet = IPv4Network(vpn.subnet)
    return f"""\
public-key {vpn.public_key}
key-file {key_path}
port {vpn.port}
address {subnet[1]}/{subnet.prefixlen}
"""


def _rules(vpn: Vpn) -> str:
    """Return the firewall of the gateway. A peer can change its own routes, but not these rules."""
    return f"""\
table inet qlop_vpn
flush table inet qlop_vpn
table inet qlop_vpn {{
  chain input {{
    type filter hook input priority filter
    iifname "qlop-vpn" meta l4proto != icmp drop
  }}
  chain forward {{
    type filter hook forward priority filter; policy drop
    iifname "qlop-vpn" oifname != "qlop-vpn" ip daddr {{ {", ".join(vpn.routes)} }} accept
    oifname "qlop-vpn" ct state established,related accept
  }}
  chain postrouting {{
    type nat hook postrouting priority srcnat
    iifname "qlop-vpn" {"masquerade" if vpn.has_nat else "accept"}
  }}
}}
"""
