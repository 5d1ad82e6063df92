"""Find the daemon that a command asks: the one at ``--url``, or else the one of this machine."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from qlop.cli import options
from qlop.cli.client import daemon_client
from qlop.cli.client.daemon_client import DaemonReply, Refusal
from qlop.cli.printing.site_zone import SITE_ZONE
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings.setting_text import CA_FILE, TOKEN_FILE, URL

if TYPE_CHECKING:
    from qlop.cli.client.remote_daemon import RemoteDaemon

Url = Annotated[
    str | None,
    typer.Option(
        "--url",
        metavar="URL",
        envvar=URL,
        help="Ask the daemon at this address, such as https://qlop.example.org:9651. The command"
        f" then reads no settings. [default: ${URL}]",
    ),
]
TokenFile = Annotated[
    Path | None,
    typer.Option(
        "--token-file",
        metavar="FILE",
        envvar=TOKEN_FILE,
        help=f"File with a token that can only read. [default: ${TOKEN_FILE}]",
    ),
]
CaFile = Annotated[
    Path | None,
    typer.Option(
        "--ca-file",
        metavar="FILE",
        envvar=CA_FILE,
        help=f"Certificate of the daemon, or of your own CA. [default: ${CA_FILE}]",
    ),
]


@dataclass(frozen=True, slots=True, kw_only=True)
class Remote:
    """The options that name a daemon on another machine."""

    url: Url = None
    token_file: TokenFile = None
    ca_file: CaFile = None


def find(
    remote: Remote, config: Path | None, overrides: list[str] | None, *, fresh: bool = False
) -> Path | RemoteDaemon:
    """Return the daemon at ``--url``, or else the socket of this machine.

    Raises:
        typer.BadParameter: if the options do not fit together.
        CommandError: if the daemon at ``--url`` does not answer, or refuses the token.
    """
    if remote == Remote():
        return options.socket_of(config, overrides)
    if remote.url is None or remote.token_file is None:
        raise typer.BadParameter(
            f"a daemon on another machine needs both --url ({URL}) and --token-file ({TOKEN_FILE})"
        )
    has_own_settings = config not in {None, Path(os.environ.get("QLOP_CONFIG", ""))}
    refuse_with_url({"--fresh": fresh, "--config": has_own_settings, "--set": overrides})
    from qlop.cli.client import remote_daemon

    daemon = remote_daemon.at(remote.url, remote.token_file, remote.ca_file)
    match daemon_client.ask(daemon, "time-zone"):
        case DaemonReply(document={"zone": str() | None as zone}):
            SITE_ZONE.use(zone)
            return daemon
        case Refusal(status=403, message=message):
            raise CommandError(message)
        case Refusal(status=503, message=message):
            raise CommandError(message, remote_daemon.CHECK_URL)
        case _:
            raise CommandError(f"No daemon of qlop answers at {daemon}.", remote_daemon.CHECK_URL)


def refuse_with_url(values: dict[str, object]) -> None:
    """Raise ``typer.BadParameter`` if one of these options of a local command has a value."""
    for option, value in values.items():
        if value:
            raise typer.BadParameter(f"{option} can't be used with --url or {URL}")
