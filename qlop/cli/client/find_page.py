"""Find the address of the page, and describe it to a person."""

from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path

from qlop.adapters.settings.reporting import WebSettings
from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply
from qlop.cli.settings import setting_text
from qlop.daemon.web import certificate, page_address
from qlop.daemon.web.page_address import PageAddress
from qlop.reporting.telemetry import log

TIMEOUT_S = 3.0
NOT_SERVED = "The daemon does not serve HTTPS yet."
RESTART = "Start it again: systemctl restart qlop"


def from_daemon(socket: Path) -> PageAddress | None:
    """Return what the daemon serves, None if it does not answer."""
    reply = daemon_client.ask(socket, page_address.ROUTE, timeout_s=TIMEOUT_S)
    if not isinstance(reply, DaemonReply):
        return None
    return page_address.codec().validate_python(reply.document)


def from_files(web: WebSettings) -> PageAddress:
    """Return what a daemon would serve that starts now, with the rights of this user."""
    if web.https_listen is None:
        return PageAddress(http=web.listen)
    files = certificate.PageCertificate(web, lambda: datetime.now(UTC))
    files.check()
    return PageAddress(
        http=web.listen,
        https=web.https_listen,
        certificate=files.pair.certificate if files.pair else None,
        warnings=files.findings(),
    )


def directions(config: Path | None, overrides: list[str] | None) -> Iterator[str]:
    """Yield how to reach the page, or how to open it. Other settings may be invalid."""
    log.set_up_for_command()
    given = options.overrides_of(overrides)
    if public := setting_text.find("notify.page_url", config, given):
        yield f"Messages link to the page at {public}"
    try:
        served = from_daemon(options.socket_of(config, overrides))
        address = served if served and served.https else from_files(_settings(config, given))
    except ValueError:  # The new token is shown only once, so its command must not fail now.
        yield f"The address of the page is unknown. Run: {options.command_text('doctor', config)}"
        return
    if address.https is None:
        http = (served or address).http
        if http.is_loopback:
            yield f"The page is at http://{http.authority}/, only for this machine."
        else:
            yield f"The page listens at {http.authority} with HTTP, so tokens travel unencrypted."
        yield f"To open it to the network with HTTPS: {options.command_text('setup --https', config)}"
        return
    yield from description(address)
    if address is not served:
        yield f"{NOT_SERVED} {RESTART}"


def _settings(config: Path | None, overrides: dict[str, str]) -> WebSettings:
    values = {}
    for name in ("listen", "https_listen", "certificate_file", "key_file"):
        if text := setting_text.find(f"web.{name}", config, overrides):
            values[name] = text
    return WebSettings.model_validate(values)


def description(address: PageAddress) -> Iterator[str]:
    """Yield the addresses with HTTPS, the fingerprint, and the warnings."""
    if address.certificate is not None:
        fingerprint = address.certificate.fingerprint
        yield f"The page: {' or '.join(address.urls())}"
        yield "The SHA-256 fingerprint of its certificate, as Firefox and as Chrome show it:"
        yield f"  {fingerprint}"
        yield f"  {fingerprint.replace(':', '').lower()}"
        if certificate.is_from_setup(address.certificate):
            yield "The browser warns about this certificate. Continue only if it has this fingerprint."
    for warning in address.warnings:
        yield f"Warning: {warning.message}"
        yield f"  {warning.hint}"
