"""Check the address and the token with which a command reaches the port of the daemon."""

import ssl
from pathlib import Path
from urllib.parse import urlsplit

from qlop.adapters.secrets import secret_file
from qlop.adapters.secrets.secret_file import SecretFile
from qlop.adapters.system.tls import client_context
from qlop.cli.printing.terminal import CommandError

_LOCAL = frozenset({"localhost", "127.0.0.1", "::1"})


def checked_url(url: str) -> str:
    """Return the URL without a final slash.

    Raises:
        CommandError: if it is invalid, or the token would cross the network unencrypted.
    """
    invalid = CommandError(
        "--url is not valid", "write https://HOST:9651 or http://127.0.0.1:9650"
    )
    try:
        parts = urlsplit(url)
    except ValueError:
        raise invalid from None
    if parts.scheme not in {"http", "https"} or not parts.hostname or "@" in parts.netloc:
        raise invalid
    if parts.scheme == "http" and parts.hostname not in _LOCAL:
        raise CommandError(
            f"the token would be sent to {parts.hostname} without encryption",
            "use https, or an SSH tunnel to 127.0.0.1",
        )
    return url.rstrip("/")


def tls(ca_file: Path | None) -> ssl.SSLContext:
    """Return settings that verify the certificate of the server.

    Raises:
        CommandError: if the file has no certificate.
    """
    try:
        return client_context(ca_file)
    except OSError as error:
        raise CommandError(f"{ca_file} can't be read as a certificate: {error.strerror}") from None


def token(file: Path) -> str:
    """Return the token in a file.

    Raises:
        CommandError: if the file has no token, or other users can read it.
    """
    found = secret_file.read(SecretFile(path=file, name="the token"))
    if found.refusal or not found.text.isprintable():
        raise CommandError(
            found.refusal or f"{file} must have one line",
            found.remedy or "write the output of `qlop token assistant` to this file",
        )
    return found.text
