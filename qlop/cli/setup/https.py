"""Open the page to the network with HTTPS, or close it again."""

import contextlib
import os
import pwd
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from qlop.adapters.settings.reporting import WebSettings
from qlop.adapters.settings.values import DEFAULT_HTTPS_PORT, Address
from qlop.adapters.system import paths
from qlop.cli import options
from qlop.cli.client import find_page
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import files, sections, self_signed, unit
from qlop.cli.setup.dialog import Dialog
from qlop.cli.setup.unit import Installation
from qlop.daemon.web import certificate
from qlop.daemon.web.certificate import UnusableError
from qlop.daemon.web.page_address import ALL_IPV4
from qlop.model.text.line import line

DAEMON_USER = "qlop"
_ABOUT = (
    "",
    "Colleagues can use qlop's page from their own computers, with HTTPS.",
    "Each of them needs a token from you. Without a token, the page shows nothing.",
)


def offer(installation: Installation, dialog: Dialog) -> None:
    """Ask a person whether to open the page, unless it is open."""
    web = options.settings_of(installation.config, None).web
    if web.https_listen is not None:
        return
    terminal.show(map(line, _ABOUT))
    try:
        if dialog.confirm("Open the page to the network?", default=False):
            open_page(installation)
    except CommandError as error:
        terminal.show_error(str(error), error.remedy)


def open_page(installation: Installation, names: Sequence[str] = ()) -> None:
    """Let the daemon serve HTTPS from its next start. ``names`` are for a new certificate.

    Raises:
        CommandError: if the certificate can't be used. The settings then stay as they are.
    """
    config = installation.config
    web = _with_defaults(options.settings_of(config, None).web, config)
    assert web.https_listen is not None, "it has a default"
    try:
        if _are_own_files(web, config):
            _renew(web, [*map(self_signed.normal_name, names)])
            _give_to_daemon(web.key_file, installation)
        elif names:
            message = f"{web.certificate_file} is your own certificate, so setup can't change it."
            raise CommandError(message, "Leave out --https-name.")
        certificate.read_pair(web)
    except UnusableError as error:
        raise CommandError(f"{error}.", error.remedy) from None
    values = {
        "https_listen": web.https_listen.authority,
        "certificate_file": str(web.certificate_file),
        "key_file": str(web.key_file),
    }
    sections.put(config, "web", values)
    terminal.show(map(line, find_page.description(find_page.from_files(web))))
    terminal.say(f"If a firewall protects this machine, allow TCP port {web.https_listen.port}.")
    terminal.say(f"To let a colleague in: {options.command_text('token NAME --operate', config)}")


def close_page(installation: Installation) -> None:
    """End HTTPS from the next start. The certificate and the tokens stay."""
    options.settings_of(installation.config, None)  # An invalid file must not be replaced.
    sections.put(installation.config, "web", {"https_listen": None})
    terminal.say("HTTPS is turned off in the settings.")


def check_service(installation: Installation) -> None:
    """Raise ``CommandError`` if the restarted service can't use the port or the key."""
    if unit.obstacle(installation):
        return
    served = find_page.from_daemon(options.socket_of(installation.config, None))
    if served is None:
        terminal.say("The daemon is not running. The page opens when it starts.")
    elif served.certificate is None and served.warnings:
        raise CommandError(served.warnings[0].message, served.warnings[0].hint)


def _own_files(config: Path) -> dict[str, Path]:
    return {
        "certificate_file": config.with_name(paths.PAGE_CERTIFICATE.name),
        "key_file": config.with_name(paths.PAGE_KEY.name),
    }


def _with_defaults(web: WebSettings, config: Path) -> WebSettings:
    port = DEFAULT_HTTPS_PORT
    if port == web.listen.port:
        port += 1
    listen = web.https_listen or Address(host=ALL_IPV4, port=port)
    chosen = {name: getattr(web, name) for name in web.model_fields_set}
    return web.model_copy(update={**_own_files(config), **chosen, "https_listen": listen})


def _are_own_files(web: WebSettings, config: Path) -> bool:
    """Return whether setup may write both files. A person may have put their own pair there."""
    used = [web.certificate_file, web.key_file]
    if used != [*_own_files(config).values()] or any(file.is_symlink() for file in used):
        return False
    if not web.certificate_file.exists() or web.certificate_file.stat().st_size == 0:
        return True
    return certificate.is_from_setup(certificate.read_certificate(web.certificate_file))


def _renew(web: WebSettings, names: Sequence[str]) -> None:
    """Make a certificate, unless the old one is good: each browser would warn again."""
    now = datetime.now(UTC)
    with contextlib.suppress(UnusableError):
        old = certificate.read_certificate(web.certificate_file)
        names = names or old.names
        certificate.read_pair(web)
        if {*names} <= {*old.names} and not certificate.date_warnings(old, now):
            return
    if web.key_file.exists():  # It may be a person's key whose certificate is still to come.
        terminal.say(f"The old key is in {files.keep_copy(web.key_file, now)}.")
    public, secret = self_signed.make(names or self_signed.machine_names(), now)
    files.write(web.key_file, secret, files.SECRET_MODE)
    files.write(web.certificate_file, public, files.PUBLIC_MODE)
    terminal.say(f"A new certificate is in {web.certificate_file}.")


def _give_to_daemon(key: Path, installation: Installation) -> None:
    """Let the daemon read the key itself. A systemd credential would not follow a renewal."""
    if os.geteuid() != 0:
        return
    if not unit.obstacle(installation):
        unit.prepare(installation)  # This creates the user.
    try:
        owner = pwd.getpwnam(DAEMON_USER).pw_uid
    except KeyError:  # Without the service, the daemon runs as the owner of its other secret.
        owner = installation.secret.stat().st_uid if installation.secret.exists() else 0
    os.chown(key, owner, -1, follow_symlinks=False)
