"""Find out whether a git command is still changing the files of a directory."""

from contextlib import suppress
from pathlib import Path
from typing import Final

POINTER_BYTES_MAX = 4096
"""A ``.git`` file contains one path."""

_UNFINISHED: Final = {
    "index.lock": "a git command is running",
    "BISECT_LOG": "`git bisect` is not finished",
    "rebase-merge": "`git rebase` is not finished",
    "rebase-apply": "`git rebase` or `git am` is not finished",
    "MERGE_HEAD": "`git merge` is not finished",
    "CHERRY_PICK_HEAD": "`git cherry-pick` is not finished",
    "REVERT_HEAD": "`git revert` is not finished",
}


def unfinished_work(root: Path) -> str:
    """Return the unfinished git command on ``root`` and the file that shows it, empty if none.

    A lock that a killed git has left counts too. qlop can't see the difference.
    """
    directory = _git_directory(root)
    for name, meaning in _UNFINISHED.items():
        if directory is not None and (directory / name).exists():
            return f"The manifests may still change: {meaning} ({directory / name} exists)"
    return ""


def holds_lock(root: Path) -> bool:
    """Return whether a git command is changing the work tree of ``root`` now."""
    directory = _git_directory(root)
    return directory is not None and (directory / "index.lock").exists()


def _git_directory(root: Path) -> Path | None:
    """Return the directory with the index of ``root``'s work tree, None if there is none."""
    with suppress(OSError):
        for parent in (resolved := root.resolve(), *resolved.parents):
            found = parent / ".git"
            if found.is_dir():
                return found
            if found.is_file():  # `git worktree`, or a submodule.
                with found.open("rb") as stream:
                    text = stream.read(POINTER_BYTES_MAX).decode("utf-8", "replace")
                if text.startswith("gitdir: "):
                    return parent / text.removeprefix("gitdir: ").strip()
    return None
