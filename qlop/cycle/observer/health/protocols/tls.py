"""Check that a server completes a TLS handshake, and read its certificate."""

import ssl
import warnings
from hashlib import sha256

from qlop.adapters.system.tls import client_context, unverified_context
from qlop.cycle.observer.health.protocols.connection import Connection
from qlop.cycle.observer.health.protocols.verdicts import FailedError, quoted
from qlop.model.guest.health import Certificate, HttpCheck, ProtocolCheck

_REMEMBERED_MAX = 20_000

_UNKNOWN_CA = "is from a CA that qlop's machine does not trust"
_OTHER_NAME = "is not for {host}"
_FAULTS = {
    2: _UNKNOWN_CA,
    9: "is not valid yet",
    10: "has expired",
    18: "is self-signed",
    19: _UNKNOWN_CA,
    20: f"{_UNKNOWN_CA}, or lacks its chain",
    21: f"{_UNKNOWN_CA}, or lacks its chain",
    62: _OTHER_NAME,
    64: _OTHER_NAME,
}
"""The meanings of OpenSSL's ``X509_V_ERR`` numbers."""


class Tls:
    """Makes the handshakes of a prober. It reads the CAs, and each certificate, only once."""

    def __init__(self) -> None:
        self._contexts: dict[bool, ssl.SSLContext] = {}
        self._certificates: dict[bytes, Certificate | None] = {}

    async def start(self, connection: Connection, check: HttpCheck | ProtocolCheck) -> None:
        """Encrypt a connection as the check says, and note the certificate in it."""
        await self.handshake(connection, check.host or connection.address, verify=check.verify)

    async def handshake(self, connection: Connection, host: str, *, verify: bool) -> None:
        """Encrypt a connection, and note the certificate of its chain that is due first."""
        chain = await self._encrypt(connection, host, verify=verify)
        connection.certificate = self._certificate(chain) if chain else None

    async def _encrypt(self, connection: Connection, host: str, *, verify: bool) -> list[str]:
        if verify not in self._contexts:
            self._contexts[verify] = client_context(None) if verify else _lenient_context()
        try:
            return await connection.start_tls(self._contexts[verify], host)
        except ssl.SSLCertVerificationError as error:
            fault = _FAULTS.get(error.verify_code, "").format(host=host)
            fault = fault or f"is invalid: {quoted(error.verify_message)}"
            raise FailedError(f"has a certificate that {fault}") from None
        except ssl.SSLError as error:
            reason = reason_of(error)
            if reason in {
                "wrong version number",
                "record layer failure",
                "packet length too long",
            }:
                raise FailedError("does not speak TLS") from None
            raise FailedError(f"fails the TLS handshake: {reason}") from None
        except ValueError:
            raise FailedError(f"can't be asked for the invalid name {quoted(host)}") from None
        except ConnectionError, EOFError:
            raise FailedError("closes the connection in the TLS handshake") from None

    def _certificate(self, chain: list[str]) -> Certificate | None:
        key = sha256("".join(chain).encode()).digest()
        if key not in self._certificates:
            if len(self._certificates) >= _REMEMBERED_MAX:
                self._certificates.clear()
            self._certificates[key] = _first_due(chain)
        return self._certificates[key]


async def speak(connection: Connection, check: ProtocolCheck, tls: Tls) -> None:
    """Make a handshake, and send no data."""
    await tls.start(connection, check)
    connection.goodbye = b""


def reason_of(error: ssl.SSLError) -> str:
    """Return OpenSSL's words for an error, without the place in its code."""
    return (getattr(error, "reason", None) or "unknown error").lower().replace("_", " ")


def _lenient_context() -> ssl.SSLContext:
    """Return a context that also accepts the versions and keys of old appliances."""
    context = unverified_context()
    context.load_default_certs()  # A chain then ends at a trusted CA, before an old cross-signature.
    context.minimum_version = ssl.TLSVersion.MINIMUM_SUPPORTED
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.options |= ssl.OP_LEGACY_SERVER_CONNECT
    return context


def _first_due(chain: list[str]) -> Certificate | None:
    """Leave out a short-lived CA that outlasts the server's certificate: Caddy renews both."""
    own = _parsed(chain[0], is_of_issuer=False)
    dates = [own] if own else []
    for issuer in filter(None, (_parsed(content, is_of_issuer=True) for content in chain[1:])):
        if not (own and issuer.is_short_lived and issuer.ends_at >= own.ends_at):
            dates.append(issuer)
    return min(dates, key=lambda found: found.due_at, default=None)


def _parsed(content: str, *, is_of_issuer: bool) -> Certificate | None:
    """Return the dates of a certificate. None if it is malformed, or that of a root CA.

    Clients have their own copy of a root, which may be newer than the server's.
    """
    from cryptography import x509  # noqa: PLC0415 - slow to import, and many sites never need it

    try:
        with warnings.catch_warnings(
            action="ignore"
        ):  # Appliances often have the serial number 0.
            found = x509.load_pem_x509_certificate(content.encode())
            if is_of_issuer and found.subject == found.issuer:
                return None
        return Certificate(
            begins_at=found.not_valid_before_utc,
            ends_at=found.not_valid_after_utc,
            is_of_issuer=is_of_issuer,
        )
    except ValueError, x509.InvalidVersion:
        return None
