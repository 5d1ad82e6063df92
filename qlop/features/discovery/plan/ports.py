"""List the ports that ``qlop discover`` tries, each with its own protocol."""

from collections.abc import Collection
from dataclasses import replace
from datetime import timedelta
from typing import Final, TypeGuard

from qlop.model.guest.health import HttpCheck, NetworkCheck, ProtocolCheck, TcpCheck
from qlop.model.guest.protocols import MYSQL_PORT, PROTOCOLS, Protocol

NEVER_TRIED: Final = frozenset({515, 631, *range(9100, 9108), 104, 2761, 2762, 4242, 11112, 2575})
"""A printer prints what it receives. A server for DICOM or HL7 can block, or process it."""
MYSQL_CONNECT: Final = TcpCheck(port=MYSQL_PORT)
"""Shows only that the port is open. It is never proposed, because MariaDB blocks its repetition."""

DATABASE_PORTS: Final = frozenset(
    {MYSQL_PORT, PROTOCOLS[Protocol.POSTGRES].port, PROTOCOLS[Protocol.REDIS].port}
)
SHARED_PORTS: Final = (3000, 5000, 8000, 8081)
"""Many web applications use them, but so do other programs. A failed probe there is no fault."""

_INTERVAL = timedelta(seconds=30)
_START_PERIOD = timedelta(minutes=5)


def _protocol(protocol: Protocol, port: int = 0) -> ProtocolCheck:
    port = port or PROTOCOLS[protocol].port
    return ProtocolCheck(
        protocol=protocol, port=port, interval=_INTERVAL, start_period=_START_PERIOD
    )


def _tls(port: int) -> tuple[NetworkCheck, ...]:
    check = _protocol(Protocol.TLS, port)
    return check, replace(check, verify=False)


def _http(port: int, scheme: str = "http") -> tuple[NetworkCheck, ...]:
    check = HttpCheck(port=port, scheme=scheme, interval=_INTERVAL, start_period=_START_PERIOD)
    return (check,) if scheme == "http" else (check, replace(check, verify=False))


def takes_host(check: NetworkCheck) -> TypeGuard[HttpCheck | ProtocolCheck]:
    """Return whether a check names a site to its server."""
    is_tls = isinstance(check, ProtocolCheck) and check.protocol is Protocol.TLS
    return is_tls or isinstance(check, HttpCheck)


_FORMS: Final = (
    (_protocol(Protocol.SSH),),
    (_protocol(Protocol.SMTP),),
    (_protocol(Protocol.DNS),),
    _http(80),
    (_protocol(Protocol.IMAP),),
    (_protocol(Protocol.LDAP),),
    _http(443, "https"),
    (_protocol(Protocol.SMB),),
    _tls(636),
    _tls(993),
    (MYSQL_CONNECT,),
    (_protocol(Protocol.RDP),),
    (_protocol(Protocol.POSTGRES),),
    (_protocol(Protocol.REDIS),),
    *map(_http, SHARED_PORTS),
    _http(8080),
    _http(8443, "https"),
)
WELL_KNOWN: Final = {forms[0].port: forms for forms in _FORMS}
"""The checks for each port, from the strictest to the most tolerant one."""


def with_more(ports: Collection[int]) -> list[tuple[NetworkCheck, ...]]:
    """Return the checks of the well-known ports, and those of a web server for the other ``ports``.

    Such a port is asked with TLS first. A server with TLS answers plain HTTP with the status 400.
    """
    web = [port for port in ports if port not in WELL_KNOWN or port in SHARED_PORTS]
    known = [forms for port, forms in WELL_KNOWN.items() if port not in web]
    return [*known, *((*_http(port), *_http(port, "https")) for port in web)]
