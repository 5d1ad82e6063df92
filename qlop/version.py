"""The version of qlop with its build and its commit.

``qlop --version`` must answer at once, so this module imports almost nothing and runs no git.
"""

import os

from qlop import __version__

_BUILT_FILE = "built_version.txt"  # hatch_build.py puts it into each wheel.
_ARCHIVED_COMMIT = "$Format:%H$"  # `git archive` fills this in: see .gitattributes.
_PACKAGE = os.path.dirname(os.path.abspath(__file__))


def full_version() -> str:
    """Return the version of the running code, also after its files were replaced.

    That is ``1.0.0+20270105143000.g1a2b3c4d`` in a package, and ``1.0.0+g1a2b3c4d`` in a checkout.
    """
    return _RUNNING


def source_commit(source: str) -> str:
    """Return the commit of the source directory ``source``, or ``""`` if that is unknown."""
    found = _checked_out(source) or _ARCHIVED_COMMIT
    return found[:8] if len(found) >= 40 and not found.strip("0123456789abcdef") else ""


def _checked_out(source: str) -> str:
    git = os.path.join(source, ".git")
    if pointer := _read(git):  # In a worktree or a submodule, .git is a file.
        git = os.path.join(source, pointer.removeprefix("gitdir: "))
    head = _read(git, "HEAD")
    if not head.startswith("ref: "):
        return head
    ref = head.removeprefix("ref: ")
    git = os.path.join(git, _read(git, "commondir"))
    packed = (line.partition(" ") for line in _read(git, "packed-refs").splitlines())
    return _read(git, ref) or next((commit for commit, _, name in packed if name == ref), "")


def _read(*path: str) -> str:
    try:
        with open(os.path.join(*path), "rb") as file:
            return os.fsdecode(file.read()).strip()
    except OSError, ValueError:
        return ""


def _of_source() -> str:
    commit = source_commit(os.path.dirname(_PACKAGE))
    return f"{__version__}+g{commit}" if commit else __version__


_RUNNING = _read(_PACKAGE, _BUILT_FILE) or _of_source()
