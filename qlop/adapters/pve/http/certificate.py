"""Read the certificate of a server before it is trusted, and find out who trusts it."""

import ipaddress
import ssl
from contextlib import suppress
from datetime import datetime
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import ExtensionOID

from qlop.adapters.pve.http import tls
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.values import Address
from qlop.adapters.system.known_addresses import KnownAddresses
from qlop.adapters.system.tls import unverified_context
from qlop.model.value_class import value_class

TIMEOUT_S = 3.0
_NO_CHECK_TIME = 0x200000
"""``X509_V_FLAG_NO_CHECK_TIME`` of OpenSSL."""


@value_class
class ServerCertificate:
    """The certificate that a server has sent. Anybody could have sent it."""

    fingerprint: str
    names: tuple[str, ...]
    """The host names and addresses for which it is valid."""
    begins_at: datetime
    expires_at: datetime
    issuer: str
    subject: str = ""

    @property
    def is_of_cluster(self) -> bool:
        """Return whether it names a CA of PVE as its issuer (``PVE/Cluster/Setup.pm``)."""
        return "O=PVE Cluster Manager CA" in self.issuer


def fetch(server: Address) -> ServerCertificate:
    """Return the certificate of ``server``, without checking it. Nothing is sent to the server.

    Raises:
        OSError: if the server does not answer, or has no TLS.
    """
    return _handshake(server, unverified_context(), KnownAddresses())[0]


def chain_of(server: Address, settings: ApiSettings) -> list[ServerCertificate]:
    """Return the certificate of ``server``, and then the trusted CAs behind it, even expired ones.

    Raises:
        OSError: if the server does not answer, or has no TLS.
    """
    context = tls.context_for(settings.ca_file, settings.fingerprints)
    # Dates come first: a file may have both the expired and the renewed certificate of a CA.
    for flag in (0, _NO_CHECK_TIME):
        context.verify_flags |= flag
        with suppress(ssl.SSLCertVerificationError):
            return _handshake(server, context, settings.addresses)
    return _handshake(server, unverified_context(), settings.addresses)


def described(certificate: x509.Certificate) -> ServerCertificate:
    """Return the facts of a certificate that qlop uses."""
    return ServerCertificate(
        fingerprint=tls.fingerprint(certificate.public_bytes(Encoding.DER)),
        names=tuple(filter(str.isprintable, _names(certificate))),
        expires_at=certificate.not_valid_after_utc,
        begins_at=certificate.not_valid_before_utc,
        issuer="".join(filter(str.isprintable, certificate.issuer.rfc4514_string())),
        subject="".join(filter(str.isprintable, certificate.subject.rfc4514_string())),
    )


def is_trusted(server: Address, ca_file: Path | None = None) -> bool:
    """Return whether the certificate is valid, by ``ca_file`` or else by the CAs of the system.

    Raises:
        OSError: if the server does not answer.
    """
    try:
        _handshake(server, tls.context_for(ca_file, ()), KnownAddresses())
    except ssl.SSLCertVerificationError:
        return False
    return True


def _handshake(
    server: Address, context: ssl.SSLContext, addresses: KnownAddresses
) -> list[ServerCertificate]:
    """Return the certificate of ``server``, and then the CAs that ``context`` has verified."""
    with (
        addresses.connect(server.host, server.port, TIMEOUT_S) as connection,
        context.wrap_socket(connection, server_hostname=server.host) as secured,
    ):
        chain = [secured.getpeercert(binary_form=True) or b""]
        if context.verify_mode is ssl.CERT_REQUIRED:
            chain = secured.get_verified_chain()
    return [described(x509.load_der_x509_certificate(content)) for content in chain]


def _names(certificate: x509.Certificate) -> tuple[str, ...]:
    try:
        found = certificate.extensions.get_extension_for_oid(
            ExtensionOID.SUBJECT_ALTERNATIVE_NAME
        ).value
    except x509.ExtensionNotFound:
        return ()
    assert isinstance(found, x509.SubjectAlternativeName)
    addresses = found.get_values_for_type(x509.IPAddress)
    return (
        *found.get_values_for_type(x509.DNSName),
        *(
            str(address)
            for address in addresses
            if isinstance(address, ipaddress.IPv4Address | ipaddress.IPv6Address)
        ),
    )
