"""Read one setting as text, without a check of any setting.

Commands that ask the daemon use this. Their user may not be allowed to read the API token, and
they should start quickly.
"""

import os
from pathlib import Path

from qlop import paths
from qlop.cli.settings import settings_yaml
from qlop.manifest.yaml.paths import value_at
from qlop.model.finding import Finding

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
    source = settings_yaml.read(file)
    if isinstance(source, Finding):
        return None
    found = value_at(settings_yaml.parse(source).values, tuple(path.split(".")))
    return str(found) if found is not None else None
