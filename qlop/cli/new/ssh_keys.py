"""Find the public SSH keys of the person who runs the command."""

import os
import re
from pathlib import Path

import typer

from qlop.cli import terminal
from qlop.cli.setup.dialog import Dialog
from qlop.cli.terminal import CommandError
from qlop.manifest.checks.ssh_keys import is_whole
from qlop.manifest.schema.values.pve_limits import SSH_KEY_PATTERN

NONE = "none"
_FILES = ("id_ed25519.pub", "id_ecdsa.pub", "id_rsa.pub", "id_ed25519_sk.pub", "id_ecdsa_sk.pub")
_CHARS_MAX = 64 * 1024


def choose_ssh_keys(given: str, dialog: Dialog) -> list[str]:
    """Return the keys in the file ``given``, else the user's own, else those that a person names.

    Raises:
        CommandError: if ``given`` has no public key.
    """
    if given:
        return _keys_of(given)
    homes = dict.fromkeys((f"~{os.environ.get('SUDO_USER', '')}", "~"))
    for file in (f"{home}/.ssh/{name}" for home in homes for name in _FILES):
        if os.access(os.path.expanduser(file), os.R_OK):  # noqa: PTH111 - no exceptions
            terminal.show_note(f"The SSH key is from {file}.")
            return _keys_of(file)
    while dialog.can_ask:
        try:
            return _keys_of(typer.prompt("Your public SSH key, or its file", default=NONE))
        except CommandError as error:
            terminal.show_error(str(error), error.remedy)
    return []


def _keys_of(given: str) -> list[str]:
    """Return the keys in a text or a file. Errors show neither, because it may be a private key."""
    if given == NONE:
        return []
    text, remedy = given, "Give a file that ends with .pub, or its line: ssh-ed25519 AAAA…"
    if not re.fullmatch(SSH_KEY_PATTERN, given.strip()):
        try:
            with Path(given).expanduser().open(encoding="utf-8", errors="replace") as file:
                text = file.read(_CHARS_MAX)
        except (OSError, RuntimeError) as error:
            reason = getattr(error, "strerror", "unknown user")
            raise CommandError(
                f"The file of the SSH key can't be read: {reason}", remedy
            ) from None
    lines = [line.strip() for line in text.splitlines()]
    keys = [line for line in lines if re.fullmatch(SSH_KEY_PATTERN, line)]
    if not keys:
        raise CommandError("This file has no public SSH key.", remedy)
    if not all(map(is_whole, keys)):
        raise CommandError("The SSH key is incomplete, so PVE would refuse it.", remedy)
    return keys
