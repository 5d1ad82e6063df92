"""Read one setting as text, without a check of any setting.

Commands that ask the daemon use this. Their user may not be allowed to read the API token, and
they should start quickly.
"""

import functools
import os
from pathlib import Path

from qlop.adapters.system import paths

ENVIRONMENT_PREFIX = "QLOP_"
REMOTE_VARIABLES = URL, TOKEN_FILE, CA_FILE = "QLOP_URL", "QLOP_TOKEN_FILE", "QLOP_CA_FILE"
"""These are no settings. They name a daemon on another machine."""


def variable_of(path: str) -> str:
    """Return the environment variable of the setting at ``path``."""
    return ENVIRONMENT_PREFIX + path.replace(".", "_").upper()


def find(path: str, file: Path | None, overrides: dict[str, str]) -> str | None:
    """Return the text of the setting at the dotted ``path``; None if it is not set.

    ``overrides`` win over the environment, and the environment wins over the file, as in
    ``settings_file``.
    """
    if path in overrides:
        return overrides[path]
    text = os.environ.get(variable_of(path))
    return text if text is not None else _in_file(path, file or paths.SETTINGS)


def is_unusable(file: Path) -> bool:
    """Return whether a file that the user has named can't say which daemon is meant.

    The default daemon may manage another cluster. Only the default file need not be readable.
    """
    try:
        if file.is_fifo():  # It can be read only once.
            return False
        with file.open("rb") as stream:
            content = stream.read(1024 * 1024)
    except OSError as error:
        return not (isinstance(error, PermissionError) and file == paths.SETTINGS)
    names_daemon = any(_may_have(f"{key}:", content) for key in ("journal", "socket", "orders"))
    return names_daemon and not _values(file, content)


def _in_file(path: str, file: Path) -> str | None:
    try:
        content = file.read_bytes()
    except OSError:
        return None
    if not _may_have(path.partition(".")[0], content):
        return None
    found = _values(file, content)
    for name in path.split("."):
        found = found.get(name) if isinstance(found, dict) else None
    return str(found) if found is not None else None


def _may_have(key: str, content: bytes) -> bool:
    """Return False if a file certainly lacks ``key``. This saves the import of PyYAML."""
    if b"\\" in content or b"\0" in content:  # Escapes and UTF-16 have other bytes for a key.
        return True
    return any(key.encode() in line and line.lstrip()[:1] != b"#" for line in content.splitlines())


@functools.lru_cache(1)
def _values(file: Path, content: bytes) -> object:
    """Return the values in the file. The full reader is imported only if PyYAML refuses it."""
    import yaml

    try:
        return yaml.safe_load(content)
    except Exception:  # noqa: BLE001 - for a tag with a wrong value, PyYAML raises any error
        from qlop.cli.settings import settings_yaml
        from qlop.model.messages.finding import Finding

        source = settings_yaml.read(file)
        return None if isinstance(source, Finding) else settings_yaml.parse(source).values
