"""The schema of a VPN gateway, without its guest."""

import re
from ipaddress import IPv4Address
from typing import Annotated

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.features.firewall import Addresses
from qlop.manifest.schema.guest.health_and_updates import Port
from qlop.manifest.schema.secrets import FileSecret
from qlop.manifest.schema.values import field_types
from qlop.manifest.schema.values.value_formats import invalid_value
from qlop.model.features.gateways import KEY_PATTERN

PEERS_MAX = 250
"""The list of peers must fit into one file."""


def _key(value: object) -> str:
    """Do not quote an invalid value. It may be a private key."""
    if not isinstance(value, str) or not re.fullmatch(KEY_PATTERN, value):
        hint = "copy the public key from the WireGuard app: 44 characters, the last one is ="
        raise invalid_value("malformed", "this is not a valid public key", hint)
    return value


def _address(value: object) -> str:
    try:
        return str(IPv4Address(str(value)))
    except ValueError:
        message = f"{value!r} is not a valid IPv4 address"
        raise invalid_value("malformed", message, "write it like 10.10.90.2") from None


PublicKey = Annotated[
    str, field_types.Formatted(_key, (("type", "string"), ("pattern", KEY_PATTERN)))
]
Address = Annotated[str, field_types.Formatted(_address, (("type", "string"),))]
Endpoint = Annotated[
    str, field_types.Matching(r"^[A-Za-z0-9.-]{1,253}$", "host name or address without a port")
]


class VpnPeer(ManifestModel):
    """A device that may connect. `qlop vpn new-peer` prints these lines."""

    name: field_types.Name = Field(description="Name of the device, such as `sari-phone`.")
    address: Address = Field(description="Its address in `subnet`.")
    public_key: PublicKey = Field(description="Its public key.")
    until: field_types.Day | None = Field(
        None, description='Last day of its access, in the time zone of the site: `"2027-01-31"`.'
    )


class VpnSettings(ManifestModel):
    """The settings of WireGuard."""

    endpoint: Endpoint = Field(description="Public name or address at which peers reach the site.")
    port: Port = Field(51820, description="UDP port; 51820 by default.")
    key: FileSecret = Field(description="Private key of the gateway, from `qlop vpn new-key`.")
    public_key: PublicKey = Field(description="Public key of the gateway.")
    subnet: Addresses = Field(
        description="IPv4 network of the peers. The gateway has its first address."
    )
    routes: list[str] = Field(
        min_length=1,
        description="What peers can reach: IPv4 addresses, networks, or names from the `networks`"
        " of the cluster.",
    )
    dns: list[Address] | None = Field(None, description="Name servers for the peers.")
    nat: bool = Field(
        default=True,
        description="`true` (the default): servers see the address of the gateway. `false`: they see"
        " the address of the peer, and your router needs a route for `subnet`.",
    )
    peers: list[VpnPeer] = Field(max_length=PEERS_MAX, description="The devices; `[]` for none.")
