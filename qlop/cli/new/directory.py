"""Find the directory for a new manifest, and write files there without replacing any."""

import os
from collections.abc import Mapping
from pathlib import Path

from qlop.adapters.settings.settings import Settings
from qlop.cli.printing.terminal import CommandError
from qlop.cli.setup import files

SERVICES = "services"


def root_of(settings: Settings, given: Path | None) -> Path:
    """Return the directory with all manifests. ``given`` may be a folder in it.

    Raises:
        CommandError: if the manifests are in git, and there is no clone.
    """
    here = (given or Path.cwd()).resolve()
    if settings.git is None:
        is_inside = given is None or here.is_relative_to(settings.desired_state.resolve())
        return settings.desired_state if is_inside else here
    top = next((one for one in (here, *here.parents) if (one / ".git").exists()), None)
    if top is None:
        raise CommandError(
            f"The manifests are in a git repository, and {here} is not a clone.",
            "Run this command in your clone, or give its directory after the name.",
        )
    return top / (settings.git.path or "")


def folder_of(root: Path, given: Path | None) -> Path:
    """Return the folder for a service, relative to ``root``."""
    if given is not None and root.resolve() in given.resolve().parents:
        return given.resolve().relative_to(root.resolve())
    return Path(SERVICES if (root / SERVICES).is_dir() else "")


def check_new(*paths: Path) -> None:
    """Raise ``CommandError`` if one of the files exists."""
    for path in paths:
        if os.path.lexists(path):
            raise CommandError(
                f"{path} exists, so nothing was written.", "Choose another name, or move the file."
            )


def write(root: Path, texts: Mapping[str, str]) -> None:
    """Write new files in their order. The user of the daemon can read them."""
    check_new(*(root / path for path in texts))
    before = os.umask(0o022)
    try:
        for path, text in texts.items():
            files.write(root / path, text, files.PUBLIC_MODE)
    finally:
        os.umask(before)
