"""The schema of load balancers and of published services."""

from typing import Annotated, Literal

from pydantic import Field

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.features.gateways import WafField
from qlop.manifest.schema.guest.health_and_updates import Port
from qlop.manifest.schema.secrets import FileSecret
from qlop.manifest.schema.values import field_types
from qlop.manifest.schema.values.field_types import Matching

_LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
HostName = Annotated[str, Matching(rf"{_LABEL}(\.{_LABEL}){{0,9}}", "host name in lower case")]
ConfigLine = Annotated[str, Matching(r"[a-z][ -~]{0,500}", "line for HAProxy (ASCII)")]


class PublishTls(FileSecret):
    """The certificate: a secret with the chain and the key (PEM), or `acme: true`."""

    acme: Literal[True] | None = Field(
        None, description="Get the certificate from the CA that `acme` of the LoadBalancer names."
    )


class Publish(ManifestModel):
    """How clients reach the service through a [load balancer](load-balancer.md)."""

    port: Port = Field(description="The port on which the guests answer.")
    host: HostName | None = Field(
        None,
        description="The host name that clients use. Without this key, the service gets the"
        " requests for all names that no other service has.",
    )
    tls: PublishTls | None = Field(None, description="Serve HTTPS. This requires `host`.")
    listen: Port | None = Field(
        None,
        description="The port to which clients connect. The default is 80, or 443 with `tls`."
        " With `protocol: tcp`, the default is the value of `port`.",
    )
    protocol: Literal["http", "tcp"] | None = Field(None, description="`http` by default.")
    balancer: field_types.Name | None = Field(
        None, description="The LoadBalancer. Required if there are several."
    )
    sticky: bool | None = Field(
        None, description="Send each client address to the same guest, as long as that one works."
    )
    timeout: field_types.Seconds | None = Field(
        None,
        description="How long the balancer waits for data from a guest. The default is `5m`, or"
        " `8h` with `protocol: tcp`.",
    )
    drain_timeout: field_types.Seconds | None = Field(
        None, description="How long a change waits for running requests; `1m` by default."
    )
    waf: WafField | None = Field(
        None,
        description="A [web application firewall](load-balancer.md#web-application-firewall).",
    )
    haproxy: list[ConfigLine] | None = Field(
        None, max_length=50, description="Further lines for the `backend` section of HAProxy."
    )


class AcmeDns(ManifestModel):
    """Validate host names with DNS records, so that the CA does not have to reach the balancer."""

    provider: Annotated[str, Matching(r"[a-z0-9-]{1,30}", "DNS provider of lego")] = Field(
        description="A provider that Debian's `lego` contains, such as `rfc2136`."
    )
    credentials: FileSecret = Field(
        description="A secret with the settings of the provider, as lines of `NAME=value`."
    )
    resolver: field_types.Host | None = Field(
        None, description="A DNS server that shows the public zone; by default that of the guest."
    )
    check_propagation: bool = Field(
        True, description="Wait until all name servers of the zone have the record; on by default."
    )


class Acme(ManifestModel):
    """The certificate authority for services with `tls: {acme: true}`."""

    email: Annotated[
        str, Matching(r"[A-Za-z0-9][A-Za-z0-9._+-]*@[A-Za-z0-9.-]+", "mail address")
    ] = Field(description="The contact of the account.")
    accept_terms: Literal[True] = Field(description="You accept the terms of service of the CA.")
    directory: Annotated[str, Matching(r"https://[A-Za-z0-9._:/-]+", "https URL")] | None = Field(
        None, description="The ACME directory; by default that of Let's Encrypt."
    )
    ca_certificate: str | None = Field(
        None, description="The root certificate (PEM) for the `directory` of a private CA."
    )
    dns: AcmeDns | None = Field(
        None,
        description="Prove the host names with DNS records. Without this key, the CA connects"
        " to port 80 of the balancer.",
    )


class BalancerSettings(ManifestModel):
    """The settings of a load balancer, except its guests."""

    address: (
        Annotated[str, Matching(r"[0-9.]+/[0-9]+", "address, such as 10.0.20.10/24")] | None
    ) = Field(None, description="The IPv4 address that two or more guests share, with its prefix.")
    interface: field_types.Interface | None = Field(
        None, description="The interface for `address` in the guests; `eth0` by default."
    )
    acme: Acme | None = Field(None, description="Where certificates come from.")
