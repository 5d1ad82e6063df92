"""Tell a server that refuses a push from one that is out of order."""

import re
from pathlib import Path
from typing import Final

from qlop.adapters.settings.git import GitSettings
from qlop.model.desired.manifest_edit import WriteError
from qlop.model.desired.own_branch import OwnBranch
from qlop.model.messages.remedy import Remedy, command
from qlop.model.messages.text import sentence
from qlop.sources.git_command import MESSAGE_LENGTH_MAX, GitError

_OUTAGE: Final = re.compile(
    r"internal (server |api )?(error|unreachable|connection error)|returned error: (5\d\d|429)"
    r"|no space left|disk quota|try again later|temporarily|but expected"
    r"|incorrect old value|\(failure\)",
    re.IGNORECASE,
)
_NO_RIGHT: Final = re.compile(
    r"permission denied|permission to \S+ denied|insufficient permission|read[- ]only"
    r"|write access|not authorized|not allowed to (upload|push code to this project)"
    r"|authentication failed|could not read username|(returned error:|HTTP) 40[13]"
    r"|unable to create temporary object directory|unable to migrate objects",
    re.IGNORECASE,
)
_MOVED: Final = "returned error: 301"
_LASTING: Final = {
    "archived": "The repository is archived. Unarchive it, or write another one into git.url.",
    _MOVED: "The repository has moved. Write its new address into git.url.",
    "ssh key has expired": "Create a new key for git.key_file, and add it to the git server.",
    "project you were looking for could not be found": "Check git.url, and whether qlop's key or"
    " token has access to the repository.",
}
"""What a person can do about refusals that more rights for qlop would not end."""
_LOCK: Final = re.compile(r"'([\w./ -]+\.lock)': File exists")
_IN_THE_WAY: Final = re.compile(r"'refs/heads/([\w./-]+)' exists; cannot create")
_REJECTED: Final = re.compile(r"\[remote rejected\].*?\((.*)\)")
_DECORATION: Final = re.compile(
    r"^((remote|error|fatal|gitea|forgejo|gitlab): *|[-=* ]+)*", re.IGNORECASE
)


def is_rejected(error: GitError) -> bool:
    """Return whether a rule of the server has refused a push. It may not hold for other branches."""
    rejected = _REJECTED.search(error.output)
    if rejected is None or "checked out" in rejected[1]:
        return False
    return not (_OUTAGE.search(error.output) or _LOCK.search(error.output))


def explained(
    error: GitError, git: GitSettings, verb: str = "push to", branch: str = ""
) -> WriteError:
    """Return why a fetch or a push has failed, in the words of the server."""
    said = error.output.replace(git.url, "")
    rejected = _REJECTED.search(said)
    reason = _without_token(
        _reason(error.output) or (rejected[1] if rejected else str(error)), git
    )
    reason = "".join(filter(str.isprintable, reason))[:MESSAGE_LENGTH_MAX]
    target = f"branch {branch}" if branch else git.ref_text
    message = sentence(f"The daemon can't {verb} the {target}: {reason}")
    if lock := _LOCK.search(error.output):
        hint = f"If no git command is running on the server, delete {lock[1]} there."
        return WriteError(message, hint, is_refusal=False)
    if _OUTAGE.search(said):
        return WriteError(message, error.hint, is_refusal=False)
    if _MOVED in said and error.hint:
        return WriteError(message, sentence(error.hint), is_refusal=True)
    for words, hint in _LASTING.items():
        if words in said.lower():
            return WriteError(message, hint, is_refusal=True)
    if rejected and "checked out" in rejected[1]:
        message = f"The {git.ref_text} is checked out in {git.url}, so git accepts no push to it."
        hint = "Set git.url to a bare repository, or name this folder in desired_state instead."
    elif other := _IN_THE_WAY.search(said):
        hint = f"Rename or delete the branch {other[1]} on the git server."
    elif rejected and not _NO_RIGHT.search(said):
        hint = "Remove the reason that the server gives, or turn keep.write off."
    elif _NO_RIGHT.search(said) or "couldn't find remote ref" in said:
        hint = sentence(error.hint) if error.hint else _access_hint(git)
    else:
        return WriteError(message, error.hint, is_refusal=False)
    return WriteError(message, hint, is_refusal=True)


def of_a_person(branch: str) -> WriteError:
    """Return the error for a branch that qlop must not overwrite."""
    message = f"The branch {branch} has a commit of a person, so qlop does not change it."
    return WriteError(
        message,
        "Delete that branch, after its merge if it is still open and needed.",
        is_refusal=True,
    )


def taken(branch: OwnBranch) -> WriteError:
    """Return the error for a second edit of a service."""
    message = "Another edit of this service waits for its merge."
    return WriteError(message, f"First {branch.merge_text}.", is_refusal=True)


def _without_token(text: str, git: GitSettings) -> str:
    return text.replace(git.token.get_secret_value(), "…") if git.token else text


def _access_hint(git: GitSettings) -> str:
    if Path(git.url).is_absolute():
        owner = command("chown", "-R", f"--reference={git.url}", git.url)
        return Remedy("Give all files of the repository to its owner: run ", owner, " as root.")
    if git.is_ssh:
        return "On the git server, give qlop's deploy key write access to the repository."
    return "Give qlop a token that may write to the repository (git.token)."


def _reason(output: str) -> str:
    """Return the lines of the server. Over SSH, they come before git's own error."""
    before, ssh_error, _ = output.partition("fatal: Could not read from remote repository")
    if ssh_error:
        lines = before.splitlines()
    else:
        lines = [line for line in output.splitlines() if line.startswith("remote:")]
    texts = (_DECORATION.sub("", line).strip() for line in lines)
    return " ".join(filter(None, texts))
