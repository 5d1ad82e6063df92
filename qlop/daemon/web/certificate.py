"""Read the certificate of the page with its key, and follow their renewals."""

import asyncio
import ssl
from collections.abc import Callable
from dataclasses import field
from datetime import datetime, timedelta
from hashlib import sha256
from pathlib import Path
from typing import Final, NoReturn

import structlog
from cryptography import x509

from qlop.adapters.pve.http.certificate import ServerCertificate, described
from qlop.adapters.settings.reporting import WebSettings
from qlop.adapters.system import progress
from qlop.model.messages.finding import Finding, titled_warning
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class

CHECK_S: Final = 5.0
RENEWAL: Final = timedelta(minutes=1)
"""How long the files may be unusable without a warning. A renewal writes one after the other."""
WARNING_MAX: Final = timedelta(days=30)
WARNED_SHARE: Final = 1 / 6
"""ACME clients renew when a third of the lifetime is left. They get half of that time."""
BYTES_MAX: Final = 1024**2
OWN_ISSUER: Final = "qlop setup"
"""The organization in the certificates that setup makes. It replaces no others."""

_ACCESS: Final = (
    "The user of the daemon must be able to read the file and to enter its directories. The"
    " service can't see /home, /root and /tmp. See docs/install.md#your-own-certificate"
)
_FORMAT: Final = (
    "Put the certificate and then its chain into web.certificate_file, and its key without a"
    " password into web.key_file, both as PEM. qlop reads them again by itself."
)

log = structlog.get_logger(__name__)


class UnusableError(Exception):
    """The files can't be used. The message has none of their content."""

    def __init__(self, message: str, remedy: str = _FORMAT) -> None:
        super().__init__(message)
        self.remedy = remedy


@value_class
class Pair:
    """A certificate and the key that belongs to it."""

    certificate: ServerCertificate
    context: ssl.SSLContext
    digest: bytes = field(repr=False)
    """The hash of both files."""


def read_certificate(file: Path) -> ServerCertificate:
    """Return the first certificate in ``file``, or raise ``UnusableError``."""
    try:
        return described(x509.load_pem_x509_certificate(_content(file)))
    except (
        ValueError,
        x509.InvalidVersion,
        x509.DuplicateExtension,
        x509.UnsupportedGeneralNameType,
    ):
        raise UnusableError(f"{file} has no valid certificate") from None


def read_pair(web: WebSettings, known: Pair | None = None) -> Pair:
    """Return the pair in the files, or raise ``UnusableError``."""
    digest = _digest(web)
    if known is not None and known.digest == digest:
        return known

    def refuse_password() -> NoReturn:  # OpenSSL would wait for an answer on the terminal.
        raise UnusableError(f"{web.key_file} needs a password")

    certificate = read_certificate(web.certificate_file)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    try:
        context.load_cert_chain(web.certificate_file, web.key_file, refuse_password)
    except OSError as error:
        raise UnusableError(_why_refused(error, web)) from None
    if _digest(web) != digest:  # The fingerprint could be that of the old certificate.
        raise UnusableError(f"{web.certificate_file} has changed while qlop read it")
    return Pair(certificate=certificate, context=context, digest=digest)


def _why_refused(error: OSError, web: WebSettings) -> str:
    reason = error.reason if isinstance(error, ssl.SSLError) else error.strerror
    if reason in {"KEY_VALUES_MISMATCH", "NO_CERTIFICATE_ASSIGNED"}:
        return f"{web.key_file} is not the key of the first certificate in {web.certificate_file}"
    return f"OpenSSL refuses {web.certificate_file} or {web.key_file} ({reason or 'invalid PEM'})"


def _digest(web: WebSettings) -> bytes:
    return sha256(_content(web.certificate_file) + _content(web.key_file)).digest()


def _content(file: Path) -> bytes:
    try:
        if file.is_fifo():  # Opening it would never end.
            raise UnusableError(f"{file} is not a regular file")
        with file.open("rb") as stream:
            return stream.read(BYTES_MAX)
    except OSError as error:
        raise UnusableError(f"{file} can't be read ({error.strerror})", _ACCESS) from None


def is_from_setup(certificate: ServerCertificate) -> bool:
    """Return whether ``qlop setup`` has made the certificate."""
    return f"O={OWN_ISSUER}" in certificate.issuer.split(",")


def why_invalid(certificate: ServerCertificate, now: datetime) -> str:
    """Return why the dates of a certificate are wrong, empty if they are right."""
    if now < certificate.begins_at:
        return f"is not valid before {utc_text(certificate.begins_at)}"
    if now > certificate.expires_at:
        return f"expired at {utc_text(certificate.expires_at)}"
    return ""


def date_warnings(certificate: ServerCertificate, now: datetime) -> tuple[Finding, ...]:
    """Return a warning if the certificate is not valid now, or expires soon."""
    lifetime = certificate.expires_at - certificate.begins_at
    is_due = certificate.expires_at - now < min(WARNING_MAX, lifetime * WARNED_SHARE)
    invalid = why_invalid(certificate, now)
    if not (invalid or is_due):
        return ()
    remedy = "Renew the certificate in web.certificate_file. qlop loads the new one by itself."
    if is_from_setup(certificate):
        remedy = "Run `qlop setup --https` as root, and tell your colleagues the new fingerprint."
    state = invalid or f"expires at {utc_text(certificate.expires_at)}"
    warning = titled_warning(
        "page-certificate-expires",
        title="The page needs a new certificate",
        detail=f"its certificate {state}.",
        hint=remedy,
    )
    return (warning,)


class PageCertificate:
    """The last pair that could be used. Broken files never replace it."""

    def __init__(self, web: WebSettings, now: Callable[[], datetime]) -> None:
        self._web, self._now = web, now
        self.pair: Pair | None = None
        self._failure: tuple[datetime, UnusableError] | None = None
        """Since when the files are unusable, and the newest reason."""

    def context(self) -> ssl.SSLContext | None:
        """Return the context for a new connection."""
        return self.pair.context if self.pair is not None else None

    async def run(self) -> None:
        """Check the files regularly. Events of the kernel would miss a swapped symbolic link."""
        while True:
            await progress.rest(asyncio.to_thread(self.check))
            await progress.rest(asyncio.sleep(CHECK_S))

    def check(self) -> None:
        """Read the files, and use them if they are new and work."""
        try:
            pair = read_pair(self._web, self.pair)
            self._refuse_worse(pair)
        except UnusableError as error:
            since, before = self._failure or (self._now(), None)
            if str(error) != str(before):
                log.warning("certificate of the page not usable", error=str(error))
            self._failure = since, error
            return
        if pair is not self.pair:
            log.info("certificate of the page loaded", fingerprint=pair.certificate.fingerprint)
        self.pair, self._failure = pair, None

    def _refuse_worse(self, new: Pair) -> None:
        if self.pair is None or why_invalid(self.pair.certificate, self._now()):
            return
        if invalid := why_invalid(new.certificate, self._now()):
            remedy = "Check the clock of this machine, and renew the certificate again."
            raise UnusableError(f"{self._web.certificate_file} {invalid}", remedy)

    def findings(self) -> tuple[Finding, ...]:
        """Return the warnings about the certificate in use, and about the files."""
        pair, failure, now = self.pair, self._failure, self._now()
        warnings = date_warnings(pair.certificate, now) if pair is not None else ()
        if failure is None:
            return warnings
        since, error = failure
        if pair is not None and now - since < RENEWAL:
            return warnings
        effect = "The page does not work over HTTPS. The guests are not affected."
        if pair is not None:
            effect = "The page keeps its old certificate until the daemon restarts."
        unusable = titled_warning(
            "page-certificate-unusable",
            title="The certificate of the page can't be loaded",
            detail=f"{error}. {effect}",
            hint=error.remedy,
        )
        return (unusable, *warnings)
