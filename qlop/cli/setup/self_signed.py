"""Make a certificate for the page that browsers let a person accept."""

import contextlib
import ipaddress
import re
import socket
from collections.abc import Sequence
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import unit
from qlop.daemon.web.certificate import OWN_ISSUER

LIFETIME = timedelta(days=820)
"""iOS and macOS refuse more than 825 days."""
CLOCK_ERROR = timedelta(days=1)
COMMON_NAME_MAX = 64
_HOST_NAME = re.compile(r"[a-z0-9][a-z0-9-]{0,62}(\.[a-z0-9][a-z0-9-]{0,62})*")


def normal_name(text: str) -> str:
    """Return a host name or an address as a certificate has it, empty if it is neither."""
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        return text.lower() if _HOST_NAME.fullmatch(text.lower()) else ""


def machine_names() -> list[str]:
    """Return the names and the addresses of this machine."""
    names = [socket.getfqdn(), socket.gethostname()]
    with contextlib.suppress(CommandError, OSError):
        names += unit.run("hostname", "--all-ip-addresses").split()
    return [name for name in map(normal_name, names) if name]


def make(names: Sequence[str], now: datetime, lifetime: timedelta = LIFETIME) -> tuple[str, str]:
    """Return a certificate and its key, as PEM.

    Firefox refuses a CA as a server, and a serial number that it has seen before. iOS requires
    alternative names and the usage ``serverAuth``.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    names = [*dict.fromkeys([*names, "localhost", "127.0.0.1"])]
    subject = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, OWN_ISSUER),
            x509.NameAttribute(NameOID.COMMON_NAME, names[0][:COMMON_NAME_MAX]),
        ]
    )
    certificate = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(subject)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - CLOCK_ERROR)
        .not_valid_after(now + lifetime)
        .add_extension(x509.SubjectAlternativeName(map(_alternative, names)), critical=False)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(x509.ExtendedKeyUsage([ExtendedKeyUsageOID.SERVER_AUTH]), critical=False)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem = serialization.Encoding.PEM
    secret = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return certificate.public_bytes(pem).decode(), secret.decode()


def _alternative(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        return x509.DNSName(name)
