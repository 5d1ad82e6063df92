"""Read the secrets on this machine that manifests may use.

They have a directory and a prefix of their own, so that a manifest can't name the API token.
"""

import contextlib
import os
import re
from pathlib import Path
from typing import Final

from qlop.model.secret import NAME_PATTERN
from qlop.secrets import secret_file
from qlop.secrets.secret_file import FoundSecret, SecretFile

CREDENTIAL_PREFIX: Final = "secret_"
"""``LoadCredential=secret:DIRECTORY`` gives this prefix to the name of each file."""


def read_local_secrets(directory: Path) -> dict[str, FoundSecret]:
    """Return the files in ``directory`` and the systemd credentials by name. Credentials win."""
    credentials = os.environ.get("CREDENTIALS_DIRECTORY")
    passed = _read(Path(credentials), CREDENTIAL_PREFIX) if credentials else {}
    return read_directory(directory) | passed


def read_directory(directory: Path) -> dict[str, FoundSecret]:
    """Return the secrets in ``directory`` by name. The result is empty if it can't be listed."""
    return _read(directory, "")


def _read(directory: Path, prefix: str) -> dict[str, FoundSecret]:
    found = {}
    with contextlib.suppress(OSError):
        for path in directory.iterdir():
            if (named := re.fullmatch(f"{prefix}({NAME_PATTERN})", path.name)) and path.is_file():
                file = SecretFile(
                    path=path, name="the secret", is_credential=bool(prefix), has_lines=True
                )
                found[named[1]] = secret_file.read(file)
    return found
