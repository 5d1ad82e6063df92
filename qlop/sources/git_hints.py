"""Say what a person can do about the messages of git, ssh and curl after a fetch."""

import contextlib
import re
import subprocess
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from qlop.sources.git_command import GitError

_HINTS: Final = {
    "could not read Username": "Set git.token_file: the server requires a token",
    "Authentication failed": "Check git.token_file and git.user: the server refuses the token",
    "certificate": "Set git.ca_file to the CA certificate of the server, and check the clock of"
    " this machine",
    "No space left": "Free space on the disk of qlop",
    "Could not resolve host": "Check the name in git.url, and the DNS server",
    "not found": "Check git.url, and whether the token or key may read the repository",
    "does not appear to be a git repository": "Check git.url, and whether qlop may read it",
    "couldn't find remote ref": "Check --revision, git.branch or git.tag, or restore it on the server",
}
_REDIRECT: Final = re.compile(r"returned error: 30[12378]")


def hint_for(error: GitError, url: str, copy: Path, key: Path | None = None) -> str:
    """Return the remedy for a failed fetch into the directory ``copy``."""
    text = str(error)
    if "Host key verification failed" in text:
        return (
            f"Add the host key of the server to git.known_hosts: `{_key_scan(url)}`, and compare it"
            " with the one on the server"
        )
    if key is not None and "Permission denied" in text:
        return _key_hint(key)
    if _REDIRECT.search(text):
        moved = "If the repository has moved, write its new address into git.url"
        return moved if url.rstrip("/").endswith(".git") else f"Add .git to git.url. {moved}"
    if is_other_format(error):
        return (
            "The server has changed between SHA-1 and SHA-256, which ends the signed history. If"
            f" that is intended, delete {copy}"
        )
    return next((hint for part, hint in _HINTS.items() if part in text), error.hint)


def is_other_format(error: GitError) -> bool:
    """Return whether the copy has another object format than the server."""
    texts = ("mismatched algorithms", "does not support this repository's object format")
    return any(text in error.output for text in texts)


def _key_hint(key: Path) -> str:
    """Return the remedy for a refused login. ssh skips a key with a passphrase in silence."""
    check = ["ssh-keygen", "-y", "-P", "", "-f", str(key)]
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        done = subprocess.run(check, capture_output=True, timeout=2, check=False)  # noqa: S603
        if done.returncode != 0:
            reason = done.stderr.decode(errors="replace").rpartition(": ")[2].strip()
            return (
                f"ssh can't load the private key {key}: {reason}. The file needs mode 0600, no"
                " passphrase, and a line feed (not CRLF) after each line, also the last"
            )
    return f"Add the public key of {key} to the repository as a deploy key"


def _key_scan(url: str) -> str:
    parts = urlsplit(url if "://" in url else f"ssh://{url.partition(':')[0]}")
    port = f" -p {parts.port}" if parts.port else ""
    return f"ssh-keyscan{port} {parts.hostname}"
