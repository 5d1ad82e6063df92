"""Read one setting as text, without a check of any setting.

Commands that ask the daemon use this. Their user may not be allowed to read the API token, and
they should start quickly.
"""

import os
from pathlib import Path

import yaml

from qlop import paths

ENVIRONMENT_PREFIX = "QLOP_"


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


def _in_file(path: str, file: Path) -> str | None:
    found = _values(file)
    for name in path.split("."):
        found = found.get(name) if isinstance(found, dict) else None
    return str(found) if found is not None else None


def _values(file: Path) -> object:
    """Return the content of the file. The full reader is imported only if PyYAML refuses it."""
    try:
        return yaml.safe_load(file.read_bytes())
    except OSError:
        return None
    except Exception:  # noqa: BLE001 - for a tag with a wrong value, PyYAML raises any error
        from qlop.cli.settings import settings_yaml
        from qlop.model.finding import Finding

        source = settings_yaml.read(file)
        return None if isinstance(source, Finding) else settings_yaml.parse(source).values
