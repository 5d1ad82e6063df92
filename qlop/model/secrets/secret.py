"""Describe references to secrets. The desired state, plans and the journal never have a value."""

import re
from collections.abc import Mapping
from enum import Enum
from typing import Final, override

from qlop.model.value_class import value_class

NAME_PATTERN: Final = r"[a-z0-9][a-z0-9._-]{0,62}"
DIRECTORY: Final = "secrets"
"""The directory of the encrypted files, in the directory of the manifests."""
PASSWORD_OPTION: Final = "cipassword"  # noqa: S105 - the name of an option
ROOT_PASSWORD: Final = "password"  # noqa: S105 - the name of a parameter
"""PVE accepts it only at the creation of a container."""

_FILE = re.compile(rf"{DIRECTORY}/({NAME_PATTERN})\.age")
_REFERENCE = re.compile(rf"(secret|localSecret):({NAME_PATTERN})@\w+")
_PLACEHOLDER = re.compile(rf"\{{{_REFERENCE.pattern}\}}")


class SecretKind(Enum):
    """Where a secret is stored. The values are the keys in a manifest."""

    ENCRYPTED = "secret"
    """An encrypted file among the manifests."""
    LOCAL = "localSecret"
    """A file or systemd credential on the machine of qlop."""


@value_class
class SecretRef:
    """A secret that a manifest uses."""

    kind: SecretKind
    name: str
    has_lines: bool = False
    """The value may have several lines, because it is written to a file."""

    @override
    def __str__(self) -> str:
        return f"{self.kind.value}:{self.name}"


def option_value(secret: SecretRef, version: str) -> str:
    """Return the text that stands for a secret in the options of a guest: ``secret:admin@3``."""
    return f"{secret}@{version}"


def in_option(value: object) -> SecretRef | None:
    """Return the secret in the result of ``option_value``, None for any other value."""
    found = _REFERENCE.fullmatch(value) if isinstance(value, str) else None
    return SecretRef(kind=SecretKind(found[1]), name=found[2]) if found else None


def filled_in(content: str, values: Mapping[SecretRef, str]) -> str:
    """Return the text of a file with these values instead of ``{secret:admin@3}``."""
    by_name = {(secret.kind.value, secret.name): value for secret, value in values.items()}
    return _PLACEHOLDER.sub(lambda found: by_name.get((found[1], found[2]), found[0]), content)


def file_of(name: str) -> str:
    """Return the path of an encrypted secret, relative to the manifests."""
    return f"{DIRECTORY}/{name}.age"


def name_of_file(path: str) -> str | None:
    """Return the name of the secret at ``path``, None if this is another file."""
    found = _FILE.fullmatch(path)
    return found[1] if found else None
