"""Connect to the cluster: verify the certificate first, then find a secret that PVE accepts."""

import asyncio
import os
import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path

from pydantic import SecretStr, TypeAdapter, ValidationError

from qlop.adapters.pve.http import certificate, no_answer
from qlop.adapters.pve.http.certificate import ServerCertificate
from qlop.adapters.secrets.secret_file import SecretFile, read
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.values import Address, Endpoint
from qlop.cli.doctor import connection
from qlop.cli.printing import terminal
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings.setting_text import variable_of
from qlop.cli.setup import files, join_cluster
from qlop.cli.setup.dialog import Dialog
from qlop.cli.setup.join_cluster import Cluster, TokenRefusedError
from qlop.model.cluster.privileges import READ_ONLY, Grant
from qlop.model.text.line import Span, Tone, line
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.ports import PortError
from qlop.reporting.render import pveum

ATTEMPTS = 3
FORBIDDEN = 403
_SECRET = "api.token_secret"  # noqa: S105 - the name of a setting
_ABOUT_IMAGES = (
    "qlop can download Debian and other systems, and create guests from them (`qlop new`).",
    "For this, its token gets three more rights:",
    "  - run commands as root in every VM with a guest agent: to clean and test templates",
    "  - add and delete files on the storage for images (local): this includes its backups",
    "  - let the nodes download from any address",
    "That storage also gets the content type import.",
    "Existing guests need none of this. You can allow it later: qlop setup NODE --images",
)


@value_class
class Request:
    """The options of the command that concern the connection."""

    servers: tuple[Address, ...]
    token_id: str
    fingerprint: str
    secret_file: Path | None
    kept_secret: Path
    """The file in which the secret is kept, as soon as PVE accepts it."""
    kept_ca: Path
    """The CA of the cluster, if an earlier setup has verified it."""
    grants: tuple[Grant, ...]
    """The privileges of a new token."""
    with_images: tuple[Grant, ...] = ()
    """The same with those for images, if a person may choose them."""


def connect(request: Request, dialog: Dialog, environ: Mapping[str, str]) -> Cluster:
    """Return the cluster, and keep the secret of the token in its file.

    Nothing secret is sent before the certificate of the server is verified.

    Raises:
        CommandError: if the certificate is not the expected one, or PVE refuses the token.
        PortError: if the server does not answer.
    """
    request = replace(request, servers=_answering_first(request.servers))
    server = request.servers[0]
    found = read_certificate(server)
    _show_certificate(server, found)
    cluster = _sign_in(request, found, dialog, environ)
    if cluster.fingerprints:
        terminal.show_note(
            f"qlop pins the certificates of the nodes. This machine does not trust their issuer"
            f" ({found.issuer}), or can't reach the nodes by the names in the certificates. After"
            " each renewal, qlop refuses the node until you run qlop setup again. To avoid this,"
            " let this machine trust the CA: docs/install.md#change-the-certificates-of-the-nodes"
        )
    return cluster


def _sign_in(
    request: Request, found: ServerCertificate, dialog: Dialog, environ: Mapping[str, str]
) -> Cluster:
    server = request.servers[0]
    is_verified = _is_known(server, found, request)
    secret, source = _known_secret(request, environ)
    if secret:
        if not is_verified:
            _confirm(server, dialog)
        is_verified = True
        try:
            return _join_with_known_secret(request, found, secret, dialog)
        except TokenRefusedError as error:
            if source != request.kept_secret:
                raise CommandError(str(error), f"The secret is from {source}.") from None
            terminal.show_note(f"PVE no longer accepts the secret in {source}.")
    return _ask(request, found, dialog, is_verified=is_verified)


def _join_with_known_secret(
    request: Request, found: ServerCertificate, secret: str, dialog: Dialog
) -> Cluster:
    """Return the cluster. If the token only reads and should do more, ask for more privileges."""
    cluster = _join(request, found, secret)
    if not cluster.can_only_read or request.grants == (READ_ONLY,):
        return cluster
    terminal.say(f"The token {request.token_id} can only read, so it can't manage guests.")
    commands = pveum.role_commands(_with_chosen_grants(request, dialog).grants, request.token_id)
    terminal.show(
        [
            line("To give it the privileges that qlop needs, run these commands as root on any"),
            line("node of the cluster. The secret of the token stays the same."),
            line(""),
            *(line(Span(command, Tone.CHANGE)) for command in commands),
            line(""),
        ]
    )
    while dialog.can_ask and cluster.can_only_read:
        if not dialog.confirm("Have you run these commands?", default=None):
            raise CommandError(
                "The token can only read, so nothing was set up.",
                "Run qlop setup again. To keep a token that only reads, add --read-only.",
            )
        if (cluster := _join(request, found, secret)).can_only_read:
            terminal.show_error("The token can still only read.", "Run the commands above.")
    return cluster


def _with_chosen_grants(request: Request, dialog: Dialog) -> Request:
    """Return the request with the privileges for images, if a person allows them."""
    if request.with_images and dialog.can_ask and _allows_images(dialog):
        return replace(request, grants=request.with_images)
    return request


def _ask(
    request: Request, found: ServerCertificate, dialog: Dialog, *, is_verified: bool
) -> Cluster:
    """Show the commands that create a token, and ask for its secret until PVE accepts it."""
    request = _with_chosen_grants(request, dialog)
    _show_commands(request)
    everything = ""
    for attempt in range(1, ATTEMPTS + 1):
        text = dialog.read_secret("Paste the output here. It is not shown: ")
        everything += text
        if not (secret := secret_in(text)):
            terminal.show_error("No secret found.", "A secret looks like 12345678-1234-…")
            continue
        if not is_verified:
            _compare(request.servers[0], found, everything, dialog)
            is_verified = True
        try:
            return _join(request, found, secret)
        except TokenRefusedError as error:
            terminal.show_error(str(error), f"Attempt {attempt} of {ATTEMPTS}")
    raise CommandError("There is no valid secret, so nothing was set up.", "Run qlop setup again.")


def _answering_first(servers: tuple[Address, ...]) -> tuple[Address, ...]:
    """Return the servers, beginning with the first one that answers."""
    for server in servers[:-1]:
        try:
            certificate.fetch(server)
        except OSError, ValueError:
            servers = (*servers[1:], server)
        else:
            break
    return servers


def read_certificate(server: Address) -> ServerCertificate:
    """Return the certificate that ``server`` shows.

    Raises:
        CommandError: if it does not answer.
    """
    try:
        return certificate.fetch(server)
    except (OSError, ValueError) as error:
        raise CommandError(
            no_answer.unsent(server.authority, error).message,
            f"Write the name or address of a node. Port {server.port} must be open from this machine."
            + connection.port_hint(server),
        ) from None


def _is_known(server: Address, found: ServerCertificate, request: Request) -> bool:
    """Return whether the certificate is verified without a question.

    Raises:
        CommandError: if it is not the expected one.
    """
    if not request.fingerprint:
        is_kept = request.kept_ca.is_file() and certificate.is_trusted(server, request.kept_ca)
        return is_kept or certificate.is_trusted(server)
    if request.fingerprint != found.fingerprint:
        raise CommandError(
            f"{server.url} has the fingerprint {found.fingerprint}, expected"
            f" {request.fingerprint}. Another machine may have answered, so no secret was sent.",
            "Check the name of the node, and its fingerprint in PVE: System > Certificates",
        )
    return True


def _show_certificate(server: Address, found: ServerCertificate) -> None:
    terminal.show(
        [
            line(Span(f"Certificate of {server.url}", Tone.STRONG)),
            line(f"  names        {', '.join(found.names) or 'none'}"),
            line(f"  issuer       {found.issuer}"),
            line(f"  valid until  {utc_text(found.expires_at)}"),
            line(f"  fingerprint  {found.fingerprint}"),
            line(""),
        ]
    )


def _allows_images(dialog: Dialog) -> bool:
    terminal.show(map(line, _ABOUT_IMAGES))
    answer = dialog.confirm("Let qlop create guests from images?", default=None)
    terminal.say("")
    return answer


def _show_commands(request: Request) -> None:
    user, _, name = request.token_id.partition("!")
    commands = pveum.setup_commands(request.grants, request.token_id)
    terminal.show(
        [
            line("Run these commands as root on any node of the cluster. They create the user"),
            line(f"{user} with an API token, and give it only the privileges that qlop needs."),
            line("Messages that something already exists are no problem, except for the token."),
            line(f"If it exists, remove it first: pveum user token remove {user} {name}"),
            line("If another qlop uses it, keep it: end this setup, and choose a new --token-id."),
            *map(line, pveum.IF_EXPIRY_IS_REQUIRED),
            line(""),
            *(line(Span(command, Tone.CHANGE)) for command in commands),
            line(""),
        ]
    )


def _compare(server: Address, found: ServerCertificate, text: str, dialog: Dialog) -> None:
    """Verify the certificate with the pasted fingerprints, or ask a person.

    Raises:
        CommandError: if the server is not a node of the cluster.
    """
    known = fingerprints_in(text)
    if not known:
        _confirm(server, dialog)
    elif found.fingerprint not in known:
        raise CommandError(
            f"{server.url} is not a node of this cluster: its certificate is not among those that"
            " you pasted. No secret was sent.",
            "Check the name of the node.",
        )
    else:
        terminal.say("The certificate is that of a node of this cluster.")


def _confirm(server: Address, dialog: Dialog) -> None:
    if dialog.says_yes:
        raise CommandError(
            f"The certificate of {server.url} is not confirmed.",
            "Add --fingerprint, with the one that PVE shows: node > System > Certificates",
        )
    question = "Does PVE show this fingerprint too (node > System > Certificates)?"
    if not dialog.confirm(question, default=False):
        raise CommandError("The certificate is not trusted, so no secret was sent.")


def _known_secret(request: Request, environ: Mapping[str, str]) -> tuple[str, Path | str]:
    """Return a secret that needs no question, and where it is from. Empty if there is none."""
    variable = variable_of(_SECRET)
    file = request.secret_file or environ.get(f"{variable}_FILE")
    if file is None and environ.get(variable):
        return environ[variable].strip(), variable
    if file is None and not os.path.exists(request.kept_secret):  # noqa: PTH110 - no exceptions
        return "", ""
    path = Path(file or request.kept_secret)
    found = read(SecretFile(path=path, name=_SECRET))
    if found.refusal:
        raise CommandError(found.refusal, found.remedy)
    return secret_in(found.text) or found.text, path


def _join(request: Request, found: ServerCertificate, secret: str) -> Cluster:
    """Return the cluster, and keep the secret that PVE has accepted."""
    settings = ApiSettings(
        endpoints=(request.servers[0],),
        token_id=request.token_id,
        token_secret=SecretStr(secret),
        fingerprints=(found.fingerprint,),
    )
    try:
        cluster = asyncio.run(join_cluster.read(settings, request.servers))
    except PortError as error:
        if error.status != FORBIDDEN:
            raise
        files.write(request.kept_secret, f"{secret}\n", files.SECRET_MODE)
        commands = pveum.role_commands(request.grants, request.token_id)
        raise CommandError(
            f"PVE accepts the token, but it lacks privileges: {error}",
            "\n".join(["Run this as root on any node, then qlop setup again:", *commands]),
        ) from None
    files.write(request.kept_secret, f"{secret}\n", files.SECRET_MODE)
    return cluster


def parse_server(text: str) -> Address:
    """Return the address of a node: a name, an IP address, or a URL.

    Raises:
        CommandError: if it is not valid.
    """
    address = f"[{text}]" if text.count(":") > 1 and "[" not in text and "/" not in text else text
    try:
        server: Address = TypeAdapter(Endpoint).validate_python(address)
    except ValidationError as error:
        message = error.errors()[0]["msg"].removeprefix("Value error, ")
        raise CommandError(message, "Example: qlop setup pve1.example.org") from None
    return server


# Find the secret of a token and fingerprints in pasted text.
#
# People paste the secret alone, its row in the table of ``pveum``, the whole table, or JSON.

_PASTED_SECRET = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
"""PVE creates a UUID (``generate_token`` in ``PVE/API2/User.pm``)."""
_FINGERPRINT = re.compile(r"(?:[0-9A-F]{2}:){31}[0-9A-F]{2}", re.IGNORECASE)


def secret_in(text: str) -> str:
    """Return the secret, also if it contains spaces. Empty if there is none."""
    found = _PASTED_SECRET.search(text) or _PASTED_SECRET.search(re.sub(r"\s", "", text))
    return found[0] if found is not None else ""


def fingerprints_in(text: str) -> frozenset[str]:
    """Return all SHA-256 fingerprints, in capitals."""
    return frozenset(found.upper() for found in _FINGERPRINT.findall(text))
