"""The schema of references to secrets."""

import re
from typing import Annotated, override

from pydantic import Field, model_validator

from qlop.manifest.schema.base import ManifestModel
from qlop.manifest.schema.values import field_types, value_formats
from qlop.model.secrets.secret import NAME_PATTERN

SecretName = Annotated[str, field_types.Matching(NAME_PATTERN, "name of a secret")]
HeaderName = Annotated[str, field_types.Matching(r"[A-Za-z][A-Za-z0-9_-]*", "name of a header")]


class SecretUse(ManifestModel):
    """A secret. Write either `secret` or `localSecret`."""

    secret: SecretName | None = Field(
        None, description="Name of an encrypted file: `NAME` for `secrets/NAME.age`."
    )
    local_secret: SecretName | None = Field(
        None, description="Name of a file in `/etc/qlop/secrets` on the machine of qlop."
    )

    @model_validator(mode="before")
    @classmethod
    def _is_mapping(cls, value: object) -> object:
        """Refuse other values without quoting them, because they may be the secret itself."""
        if isinstance(value, dict | cls):
            return value
        hint = "run `qlop secret encrypt NAME`, and use the key `secret: NAME` here"
        message = "expected a mapping; a secret itself is not allowed in a manifest"
        raise value_formats.invalid_value("secret-in-manifest", message, hint)


class Password(SecretUse):
    """The password of the cloud-init user: `secret` or `localSecret`. See [secrets](git.md#secrets)."""

    version: Annotated[int, Field(ge=1)] | None = Field(
        None,
        description="If set, existing guests get the password again only when this number changes."
        " By default they get it when the encrypted file changes.",
    )


class FileSecret(SecretUse):
    """A secret that a guest gets, in a file or a variable: `secret` or `localSecret`."""

    version: Annotated[int, Field(ge=1)] | None = Field(
        None,
        description="If set, guests get the secret again only when this number changes."
        " By default they get it when the encrypted file changes.",
    )


class Header(SecretUse):
    """A header of the request, with exactly one of `value`, `secret` and `localSecret`."""

    name: HeaderName = Field(description="Name of the header, such as `Authorization`.")
    value: Annotated[str, Field(pattern=r"^[ -~]+$")] | None = Field(
        None, description="A value that is not secret."
    )


def _variable_text(value: object) -> str:
    """Return a value that PVE keeps as it is. Messages do not quote it."""
    if not isinstance(value, str):
        raise value_formats.invalid_value("malformed", "expected text", "put the value in quotes")
    if re.search(r"[\x00-\x08\x0a-\x1f\x7f\ud800-\udfff]|[ \t]\Z", value):
        message = "PVE can't store a line break, a control character, or a space at the end"
        raise value_formats.invalid_value(
            "malformed", message, "write the value on one line, without these"
        )
    return value


class Variable(Password):
    """A variable of a container, with exactly one of `value`, `secret` and `localSecret`."""

    value: Annotated[str, field_types.Formatted(_variable_text, (("type", "string"),))] | None = (
        Field(None, description="A value that is not secret. `NAME: text` is short for this.")
    )

    @model_validator(mode="before")
    @classmethod
    @override
    def _is_mapping(cls, value: object) -> object:
        return value if isinstance(value, dict | cls) else {"value": value}


VariableField = Annotated[Variable, field_types.Shorthand("value", as_text=("number", "boolean"))]
