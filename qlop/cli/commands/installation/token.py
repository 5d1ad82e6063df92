"""``qlop token NAME``: create a token for requests to the daemon over the network."""

import os
import secrets
from typing import Annotated

import typer

from qlop.cli import options, terminal
from qlop.cli.terminal import CommandError
from qlop.system import paths
from qlop.text.line import line
from qlop.web import tokens
from qlop.web.authorization import Right

TOKEN_BYTES = 24
MODE = 0o644
"""The file only contains a hash. The daemon's user must be able to read it."""
_VERBS = frozenset(
    {"add", "create", "delete", "help", "list", "ls", "new", "remove", "revoke", "rm", "show"}
)
"""People guess these subcommands. A first token would lock the page."""

Name = Annotated[
    str, typer.Argument(help="Name of the person or program. `qlop history` shows it.")
]
Operate = Annotated[
    bool,
    typer.Option(
        "--operate",
        help="Let the token also give orders, such as approvals. Without this option, it"
        " can only read.",
    ),
]


def token(
    name: Name,
    *,
    operate: Operate = False,
    config: options.Config = None,
    overrides: options.Overrides = None,
) -> int:
    """Create a token for a person or program. It is shown only once.

    The token gives access to qlop's web page and its HTTP API. To withdraw the token, delete its
    file.

    After you have created the first token, every request needs a token, also a request from this
    machine. Only the metrics and the health check of the daemon stay open. To allow requests
    without a token again, delete the directory of the tokens and restart qlop.
    """
    if tokens.NAME.fullmatch(name) is None:
        raise typer.BadParameter(f"the name {name} may contain only letters, digits and . _ -")
    directory = options.path_of("web.tokens", config, overrides) or paths.TOKENS
    if name.lower() in _VERBS:
        raise CommandError(
            f"`qlop token NAME` creates a token for the person NAME. It has no command `{name}`",
            f"To list the tokens: ls {directory}\nTo withdraw one, delete its file there.",
        )
    text = secrets.token_hex(TOKEN_BYTES)
    right = Right.OPERATE if operate else Right.READ
    try:
        directory.mkdir(parents=True, exist_ok=True)
        file = os.open(directory / name, os.O_WRONLY | os.O_CREAT | os.O_EXCL, MODE)
    except FileExistsError:
        raise CommandError(
            f"{name} already has a token", f"remove {directory / name} to withdraw it"
        ) from None
    with os.fdopen(file, "w", encoding="ascii") as stream:
        os.fchmod(file, MODE)
        stream.write(tokens.line_of(text, right))
    terminal.say(text)
    terminal.show_on_stderr(
        [line(f"{name} may {right.value}. Withdraw the token: rm {directory / name}")]
    )
    return 0
