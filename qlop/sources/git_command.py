"""Run the ``git`` program without prompts, hooks, submodules and the configuration of users."""

import os
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

MESSAGE_LENGTH_MAX: Final = 300

_KEPT_VARIABLES: Final = frozenset(
    {"PATH", "http_proxy", "https_proxy", "HTTPS_PROXY", "no_proxy", "NO_PROXY", "SSL_CERT_FILE"}
)
_GENERAL: Final = "Could not read from remote repository"
_NOISE: Final = ("hint:", "warning:", "remote:", "Cloning", "From ")


class GitError(Exception):
    """Git has failed. The message says why, ``hint`` what a person can do."""

    def __init__(
        self, message: str, hint: str = "", *, code: str = "git-failed", output: str = ""
    ) -> None:
        super().__init__(message)
        self.hint, self.code = hint, code
        self.output = output
        """All that git, ssh and the server have said."""


def isolated(configuration: Path) -> dict[str, str]:
    """Return the environment for git with only the settings in the file ``configuration``."""
    kept = {name: value for name, value in os.environ.items() if name in _KEPT_VARIABLES}
    return kept | {
        "GIT_CONFIG_GLOBAL": str(configuration),
        "GIT_CONFIG_NOSYSTEM": "1",
        "HOME": str(configuration.parent),
        **_QUIET,
    }


def of_user() -> dict[str, str]:
    """Return the environment for reading a repository of the user who runs the command."""
    own = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    return own | _QUIET


_QUIET: Final = {
    "GIT_NO_LAZY_FETCH": "1",
    "GIT_NO_REPLACE_OBJECTS": "1",
    "GIT_OPTIONAL_LOCKS": "0",
    "GIT_TERMINAL_PROMPT": "0",
    "LC_ALL": "C.UTF-8",
    "SSH_ASKPASS_REQUIRE": "never",
}


def read(
    arguments: Sequence[str],
    environment: Mapping[str, str],
    *,
    deadline_s: float,
    sent: bytes = b"",
) -> bytes:
    """Return the output of a git command that reads from a local repository.

    Raises:
        GitError: if git fails or takes too long.
    """
    try:
        done = subprocess.run(  # noqa: S603 - no shell
            ["git", *arguments],  # noqa: S607 - found in PATH, like by people
            env=environment,
            input=sent,
            capture_output=True,
            timeout=deadline_s,
            check=False,
        )
    except OSError as error:
        raise not_started(error) from error
    except subprocess.TimeoutExpired:
        raise GitError(f"Git has not finished within {deadline_s:.0f} s.") from None
    if done.returncode != 0:
        raise GitError(reason_in(done.stderr, done.returncode))
    return done.stdout


def not_started(error: OSError) -> GitError:
    """Return the error for a git that has not begun to run."""
    if isinstance(error, FileNotFoundError):
        return GitError("The program git is not installed", "Install it: apt install git")
    return GitError(f"Git can't be started: {error.strerror}")


def reason_in(errors: bytes, status: int | None) -> str:
    """Return the most important line of git's error output."""
    lines = [text.strip() for text in errors.decode("utf-8", "replace").splitlines()]
    useful = [text for text in lines if text and not text.startswith(_NOISE)]
    # Before this general error, ssh or the server has written the reason.
    general = next((at for at, text in enumerate(useful) if _GENERAL in text), 0)
    fatal = [text for text in useful if text.startswith(("fatal:", "error:"))]
    chosen = useful[general - 1 :] if general else (fatal or useful)
    text = chosen[0] if chosen else f"git has ended with status {status}"
    return text.removeprefix("fatal: ").removeprefix("error: ")[:MESSAGE_LENGTH_MAX]
