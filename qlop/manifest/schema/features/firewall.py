"""Define the named networks of the cluster, and who may reach a service."""

import re
from ipaddress import ip_address, ip_interface
from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.guest.health_and_updates import Port
from qlop.manifest.schema.values import field_types
from qlop.manifest.schema.values.value_formats import invalid_value

_PORT_MAX = 65535


def _network(value: object) -> str:
    try:
        found = ip_interface(value if isinstance(value, str) and "%" not in value else "")
    except ValueError:
        message = f"{value!r} is not a valid address or network"
        raise invalid_value("malformed", message, "write 10.10.30.0/24") from None
    if found.network.prefixlen == 0:
        message = f"{value} contains all addresses"
        raise invalid_value("malformed", message, "write internet in allowFrom instead")
    if found.ip != found.network.network_address:
        hint = f"write {found.network} for the network, or {found.ip} for one machine"
        raise invalid_value("malformed", f"{value} is ambiguous", hint)
    return str(found.network)


def _address(value: object) -> str:
    if "/" in str(value):
        raise invalid_value("malformed", f"{value} is not a single address", "write 10.10.20.11")
    return _network(value).partition("/")[0]


def _ports(value: object) -> tuple[str, int, int]:
    found = re.fullmatch(r"([0-9]{1,5})(?:-([0-9]{1,5}))?(?:/(tcp|udp))?", str(value))
    if found is None or not 0 < int(found[1]) <= int(found[2] or found[1]) <= _PORT_MAX:
        hint = "write 443, 8000-8010 or 161/udp"
        raise invalid_value("malformed", f"{value!r} is not a valid port", hint)
    return found[3] or "tcp", int(found[1]), int(found[2] or found[1])


def _endpoint(value: object) -> tuple[str, int]:
    host, _, port = str(value).rpartition(":")
    try:
        if 0 < int(port) <= _PORT_MAX and "%" not in host:
            return str(ip_address(host.strip("[]"))), int(port)
    except ValueError:
        pass
    message = f"{value!r} is not a valid address with a port"
    raise invalid_value("malformed", message, "write 203.0.113.5:443")


Address = Annotated[str, field_types.Formatted(_address, (("type", "string"),))]
Addresses = Annotated[str, field_types.Formatted(_network, (("type", "string"),))]
Ports = Annotated[
    tuple[str, int, int], field_types.Formatted(_ports, (("type", ("integer", "string")),))
]
Endpoint = Annotated[tuple[str, int], field_types.Formatted(_endpoint, (("type", "string"),))]
SshHost = Annotated[str, field_types.Matching(r"^[A-Za-z0-9.:-]{1,253}$", "host name or address")]


class NetworkProbe(ManifestModel):
    """A machine in the network, from which qlop tries connections."""

    guest: field_types.Name | None = Field(
        None, description="A managed VM with a guest agent and `curl`."
    )
    ssh: SshHost | None = Field(
        None,
        description="Name or address of an SSH server. qlop logs in with the setting `probe_ssh`.",
    )
    port: Port | None = Field(None, description="Port of the SSH server; 22 by default.")


class NamedNetwork(ManifestModel):
    """Addresses with a name, for `allowFrom`."""

    name: field_types.Name = Field(
        description="Name of the network. Two names are special: `qlop` is for the machines on"
        " which qlop runs, and `internet` means all addresses."
    )
    addresses: list[Addresses] | None = Field(
        None,
        max_length=200,
        description="Addresses and networks. Required, except for `internet`.",
    )
    probe: NetworkProbe | None = Field(
        None, description="A machine in this network, from which qlop tests the firewall rules."
    )


class AllowedSource(ManifestModel):
    """A network or service that may connect. `wards` is short for `{source: wards}`."""

    source: field_types.Name = Field(
        description="A network of the cluster, a service, a VPN, or `internet`."
    )
    ports: list[Ports] | None = Field(
        None,
        min_length=1,
        max_length=30,
        description="Ports: `443`, `8000-8010`, `161/udp`. By default all ports and protocols.",
    )


class AccessPart(ManifestModel):
    """Whether `allowFrom` blocks connections, and how qlop tests it with probes (test connections)."""

    mode: Literal["report", "enforce"] | None = Field(
        None,
        description="`report` (the default): connections that `allowFrom` does not list still"
        " work, and are logged. `enforce`: they are dropped, after an approval.",
    )
    probe_ports: list[Port] | None = Field(
        None,
        max_length=10,
        description="TCP ports that probes try. By default those in `health`, `publish` and"
        " `allowFrom`, or else 22.",
    )
    probe_addresses: list[Address] | None = Field(
        None,
        max_length=8,
        description="Addresses that probes try. By default the first fixed address of each guest.",
    )
    public_endpoints: list[Endpoint] | None = Field(
        None,
        max_length=10,
        description="Public addresses of the site with a port (`203.0.113.5:443`), which the probe"
        " in the internet tries.",
    )


AllowFrom = list[Annotated[AllowedSource, field_types.Shorthand("source")]]
