"""``qlop mcp``: a server for AI assistants."""

from typing import Annotated

import typer

from qlop.cli.client.find_daemon import CaFile, TokenFile
from qlop.cli.printing.terminal import CommandError
from qlop.cli.settings.setting_text import URL

Url = Annotated[
    str, typer.Option("--url", metavar="URL", envvar=URL, help="Address of the daemon's page.")
]


def mcp(
    *, token_file: TokenFile, url: Url = "http://127.0.0.1:9650", ca_file: CaFile = None
) -> int:
    """Let an AI assistant read status, plan, explanations and history (Model Context Protocol).

    The assistant starts this command, and talks to it on standard input and output. The answers
    do not contain the notes of guests.
    """
    from qlop.cli.client import daemon_access

    assert token_file is not None, "the option has no default"
    url, tls = daemon_access.checked_url(url), daemon_access.tls(ca_file)
    daemon_access.token(token_file)
    try:
        from qlop.cli.assistant import mcp_server
    except ImportError as error:
        raise CommandError(
            f"this command needs the optional extra qlop[mcp]: {error}",
            "in a clone of qlop's repository, run `scripts/setup --mcp` and use its .venv/bin/qlop",
        ) from None
    mcp_server.serve(mcp_server.Tools(url=url, token_file=token_file, tls=tls))
    return 0
