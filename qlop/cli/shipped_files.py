"""Find the files that come with qlop, such as its systemd unit."""

from pathlib import Path

import qlop
from qlop.cli.printing.terminal import CommandError


def shipped_file(name: str) -> Path:
    """Return a file in the installed package, or in the source directory.

    Raises:
        CommandError: if it is missing.
    """
    package = Path(qlop.__file__).parent
    for directory in (package, package.parent):
        if (directory / name).is_file():
            return directory / name
    raise CommandError(f"This installation of qlop does not contain {name}.", "Install it again.")
