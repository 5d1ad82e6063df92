"""Verify the certificates of servers, and explain TLS errors.

There is no connection unless a known CA has signed the certificate, or the settings contain its
fingerprint. Environment variables can't change this.
"""

import hashlib
import math
import ssl
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, override

from qlop.adapters.system.tls import client_context, unverified_context

_EXPIRED = 10
_NOT_YET_VALID = 9
_UNKNOWN_ISSUER = frozenset({2, 18, 19, 20, 21})
_WRONG_NAME = frozenset({62, 64})
"""OpenSSL's verification errors (``X509_V_ERR_…``)."""
_IF_CHANGED = "if it was changed on purpose, run qlop setup again"


class FingerprintError(ssl.SSLError):
    """The fingerprint of the server's certificate is not in the settings."""

    def __init__(self, found: str) -> None:
        super().__init__(f"fingerprint {found} is not pinned")
        self.found = found


def context_for(ca_file: Path | None, pins: tuple[str, ...]) -> ssl.SSLContext:
    """Return a context that trusts ``ca_file`` or ``pins``, or else the CAs of the system.

    Raises:
        OSError: if the CA file can't be read or contains no certificate.
    """
    # Without a CA, the fingerprint is checked instead, after the handshake.
    context = unverified_context() if ca_file is None and pins else client_context(ca_file)
    context.sslsocket_class = TimedSocket
    return context


class TimedSocket(ssl.SSLSocket):
    """A TLS connection with one deadline for the whole request and its answer.

    A normal timeout starts again with every byte. So a server that sends one byte per second could
    block the thread forever.
    """

    deadline = math.inf
    """By ``time.monotonic``. Until the connection exists, the timeout of urllib3 applies."""

    @override
    def read(self, len: int = 1024, buffer: Any = None) -> Any:
        self._limit_wait()
        return super().read(len, buffer)

    @override
    def send(self, data: Any, flags: int = 0) -> int:
        self._limit_wait()
        return super().send(data, flags)

    def _limit_wait(self) -> None:
        """Set the timeout of the next wait so that it ends at the deadline.

        Raises:
            TimeoutError: if the deadline has passed.
        """
        if self.deadline == math.inf:
            return
        left_s = self.deadline - time.monotonic()
        if left_s <= 0:
            raise TimeoutError("the deadline of the request has passed")
        self.settimeout(left_s)


def check_pins(sock: ssl.SSLSocket, pins: tuple[str, ...]) -> None:
    """Check the fingerprint of the server's certificate, if the settings have any.

    Raises:
        FingerprintError: if it is not one of ``pins``.
    """
    if pins:
        found = fingerprint(sock.getpeercert(binary_form=True) or b"")
        if found not in pins:
            raise FingerprintError(found)


def fingerprint(certificate: bytes) -> str:
    """Return the SHA-256 fingerprint of a certificate (DER) as hexadecimal pairs."""
    digits = hashlib.sha256(certificate).hexdigest().upper()
    return ":".join(digits[i : i + 2] for i in range(0, 64, 2))


def explain(error: BaseException) -> str | None:
    """Return the cause of a TLS error and how to fix it, None for other errors."""
    for cause in causes(error):
        if isinstance(cause, FingerprintError):
            return f"the fingerprint {cause.found} is not in api.fingerprints; {_IF_CHANGED}"
        if isinstance(cause, ssl.SSLCertVerificationError):
            return _explain_verification(cause)
    for cause in causes(error):
        if isinstance(cause, ssl.SSLError):
            return f"no TLS connection: {cause.reason or cause}; check that this is the API port"
    return None


def _explain_verification(error: ssl.SSLCertVerificationError) -> str:
    code = error.verify_code
    if code == _EXPIRED:
        return "the certificate or its CA has expired; qlop doctor names the remedy"
    if code == _NOT_YET_VALID:
        return "the certificate is not valid yet; check the clock of this machine"
    if code in _WRONG_NAME:
        return f"the certificate is for another name; {_IF_CHANGED}"
    if code in _UNKNOWN_ISSUER:
        return f"the certificate is signed by an unknown CA; {_IF_CHANGED}"
    return f"the certificate is not accepted: {error.verify_message}"


def causes(error: BaseException) -> Iterator[BaseException]:
    """Yield an error and all its causes. urllib3 has some in arguments and in ``reason``."""
    waiting: list[object] = [error]
    seen: set[int] = set()
    while waiting:
        found = waiting.pop(0)
        if not isinstance(found, BaseException) or id(found) in seen:
            continue
        seen.add(id(found))
        yield found
        waiting += [
            *found.args,
            getattr(found, "reason", None),
            found.__cause__,
            found.__context__,
        ]
