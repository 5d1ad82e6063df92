"""The schema of gateways: the VPN and the web application firewall."""

import re
from ipaddress import IPv4Address
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, model_validator

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.features.firewall import Addresses
from qlop.manifest.schema.guest.health_and_updates import Port
from qlop.manifest.schema.secrets import FileSecret
from qlop.manifest.schema.values import field_types
from qlop.manifest.schema.values.value_formats import invalid_value
from qlop.model.features import gateways
from qlop.model.features.gateways import KEY_PATTERN

# The schema of a VPN gateway, without its guest.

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
        description="IPv4 network of the peers. The gateway gets the first address of this network."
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


# The schema of the web application firewall of a published service.


def _rule(number: int) -> int:
    if not gateways.allows_exception(number):
        hint = (
            "raise maxBody"
            if number == gateways.TOO_LARGE
            else "write a rule that `qlop waf` shows"
        )
        raise invalid_value("out-of-range", f"rule {number} can't have an exception", hint)
    return number


UrlPath = Annotated[
    str, field_types.Matching(r"^/[A-Za-z0-9/_.~-]{0,200}$", "path, such as /notes")
]
FieldName = Annotated[str, field_types.Matching(r"^[A-Za-z0-9_.-]{1,100}$", "name of a field")]


class WafException(ManifestModel):
    """Rules that don't apply to some requests, because they cause false alarms."""

    rules: list[Annotated[int, AfterValidator(_rule)]] | None = Field(
        None, min_length=1, max_length=20, description="Numbers of the rules; all by default."
    )
    path: UrlPath = Field("/", description="Only for this path, and the paths below it.")
    field: FieldName | None = Field(None, description="Only for this field of a form or of JSON.")

    @model_validator(mode="after")
    def _is_limited(self) -> Self:
        if not (self.rules or self.field or self.path.strip("/")):
            message = "this exception would switch off the whole firewall"
            raise invalid_value("contradiction", message, "add rules, path or field")
        return self


class WafPart(ManifestModel):
    """ModSecurity with the OWASP rules. `waf: report` is short for `waf: {mode: report}`."""

    mode: Literal["report", "block"] = Field(
        "report",
        description="`report` (the default): attacks pass, and are recorded. `block`: they get the status 403.",
    )
    paranoia: int = Field(
        1,
        ge=1,
        le=4,
        description="Higher levels have more rules and more false alarms; 1 by default.",
    )
    max_body: field_types.Size | None = Field(
        None, description="Larger requests are refused, in both modes; 32MiB by default."
    )
    exceptions: list[WafException] | None = Field(
        None, max_length=50, description="Exceptions from the rules."
    )


WafField = Annotated[WafPart, field_types.Shorthand("mode")]
