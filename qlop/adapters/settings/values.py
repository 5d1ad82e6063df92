"""Read the values of settings: addresses, durations, fingerprints and ids of tokens."""

import ipaddress
import re
from datetime import timedelta
from typing import Annotated
from urllib.parse import urlsplit

from pydantic import (
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    PrivateAttr,
)

from qlop.adapters.system.known_addresses import KnownAddresses
from qlop.model import units
from qlop.model.ids import VmId

DEFAULT_API_PORT = 8006
DEFAULT_LISTEN_PORT = 9650
DEFAULT_HTTPS_PORT = 9651
SPAN_MIN = timedelta(seconds=1)
"""The minimum interval and timeout. A shorter one probably has the wrong unit."""
INTERVAL_MAX = timedelta(minutes=2)
"""systemd restarts the daemon if no cycle finishes within five minutes."""
_TOKEN_ID = re.compile(r"[^!/:\s]+@[A-Za-z][A-Za-z0-9._-]+![A-Za-z][A-Za-z0-9._-]+")
"""PVE also allows ``!`` in the name of a user. qlop would split the id there."""
_HEX_SHA256 = re.compile(r"[0-9A-F]{64}")


class Address(BaseModel):
    """A host and a port."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    host: str
    port: int = Field(ge=0, le=65535)

    @property
    def url(self) -> str:
        """Return ``https://host:port``, with IPv6 addresses in brackets."""
        return f"https://{self.authority}"

    @property
    def authority(self) -> str:
        """Return ``host:port``, with IPv6 addresses in brackets."""
        host = f"[{self.host}]" if ":" in self.host else self.host
        return f"{host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        """Return whether the address is only for this machine."""
        try:
            return ipaddress.ip_address(self.host).is_loopback
        except ValueError:
            return self.host == "localhost"


def _parse_endpoint(value: object) -> object:
    if not isinstance(value, str):
        return value
    text = value if "://" in value else f"https://{value}"
    parts = urlsplit(text)
    if parts.scheme != "https":
        raise ValueError(f"{value!r} does not use HTTPS; write https://HOST:8006")
    if not parts.hostname or parts.path.rstrip("/") or parts.query or parts.username:
        raise ValueError(
            f"{value!r} is not a valid endpoint; write https://HOST:8006 and nothing more"
        )
    port = DEFAULT_API_PORT if parts.port is None else parts.port
    return Address(host=parts.hostname, port=port)


def _parse_etcd_endpoint(value: object) -> object:
    if isinstance(value, str) and not re.fullmatch(r"https://[^/@?]+:\d+/?", value):
        raise ValueError(f"{value!r} is not a valid endpoint of etcd; write https://HOST:2379")
    return _parse_endpoint(value)


def _parse_listen(value: object, usual_port: int = DEFAULT_LISTEN_PORT) -> object:
    if not isinstance(value, str):
        return value
    parts = urlsplit(f"//{value}")
    if not parts.hostname or parts.path:
        raise ValueError(f"{value!r} is not a valid listen address; write 127.0.0.1:{usual_port}")
    port = usual_port if parts.port is None else parts.port
    return Address(host=parts.hostname, port=port)


def _parse_https_listen(value: object) -> object:
    return _parse_listen(value, DEFAULT_HTTPS_PORT)


def _parse_span(value: object) -> object:
    if not isinstance(value, str):
        raise ValueError(f"{value!r} is not a valid duration; write 30s, 15m or 2h")  # noqa: TRY004
    span = units.parse_span(value)
    if span < SPAN_MIN:
        raise ValueError(f"{value} is too short; the minimum is {units.format_span(SPAN_MIN)}")
    return span


def split_list(value: object) -> object:
    """Split a text at commas and spaces, so that a variable can contain a list."""
    return re.split(r"[\s,]+", value.strip()) if isinstance(value, str) else value


def _parse_fingerprint(value: object) -> object:
    digits = str(value).replace(":", "").upper()
    if _HEX_SHA256.fullmatch(digits) is None:
        raise ValueError(
            f"{value!r} is not a valid SHA-256 fingerprint; write 64 hexadecimal"
            " digits, as `openssl x509 -noout -fingerprint -sha256 -in"
            " pve-ssl.pem` prints them"
        )
    return ":".join(digits[i : i + 2] for i in range(0, 64, 2))


def _parse_token_id(value: object) -> object:
    if not isinstance(value, str) or _TOKEN_ID.fullmatch(value) is None:
        raise ValueError(
            f"{value!r} is not a valid token id; write USER@REALM!TOKEN (qlop@pve!daemon)"
        )
    return value


def _parse_interval(value: object) -> object:
    span = _parse_span(value)
    if isinstance(span, timedelta) and span > INTERVAL_MAX:
        raise ValueError(f"{value} is too long; the maximum is {units.format_span(INTERVAL_MAX)}")
    return span


Endpoint = Annotated[Address, BeforeValidator(_parse_endpoint)]
EtcdEndpoint = Annotated[Address, BeforeValidator(_parse_etcd_endpoint)]
Listen = Annotated[Address, BeforeValidator(_parse_listen)]
HttpsListen = Annotated[Address, BeforeValidator(_parse_https_listen)]
Span = Annotated[timedelta, BeforeValidator(_parse_span)]
Interval = Annotated[timedelta, BeforeValidator(_parse_interval)]
Fingerprint = Annotated[str, BeforeValidator(_parse_fingerprint)]
OwnGuest = Annotated[VmId, Field(ge=100, le=999_999_999)]
TokenId = Annotated[str, BeforeValidator(_parse_token_id)]


class Section(BaseModel):
    """A group of settings. Unknown keys are refused."""

    model_config = ConfigDict(frozen=True, extra="forbid", defer_build=True)


class HostsSection(Section):
    """Settings for hosts that qlop must reach even if the name server is down."""

    _addresses: KnownAddresses = PrivateAttr(default_factory=KnownAddresses)

    @property
    def addresses(self) -> KnownAddresses:
        """Return where the hosts last answered. Copies of the settings share this."""
        return self._addresses
