"""Verify the certificates of servers."""

import ssl
from pathlib import Path


def client_context(ca_file: Path | None) -> ssl.SSLContext:
    """Return a context that trusts the CA in ``ca_file``, or else those of the system.

    By default, Python requires extensions that the certificates of PVE and of many private CAs lack.
    Browsers don't, and neither does this context. Signatures, names and dates are verified.
    """
    return like_browsers(ssl.create_default_context(cafile=ca_file))


def like_browsers(context: ssl.SSLContext) -> ssl.SSLContext:
    """Return ``context`` with the rule of ``client_context``."""
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


def unverified_context() -> ssl.SSLContext:
    """Return a context that accepts any certificate. It does not read the CAs of the system."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
