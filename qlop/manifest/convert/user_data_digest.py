"""Compute a digest of user data that ignores line ends, trailing spaces and comments."""

import re
from contextlib import suppress
from hashlib import sha256

import yaml


def meaning_of(text: str) -> str:
    """Return the digest, empty without a text. Comments in files that the text writes do count."""
    plain = "".join(f"{line.rstrip()}\n" for line in text.strip().split("\n"))
    head, _, body = plain.partition("\n")
    if head.startswith("#!"):
        commands, here, documents = body.partition("<<")
        body = re.sub(r"(?m)^[ \t]*(#.*)?\n", "", commands) + here + documents
    elif head.startswith("#cloud-config"):
        with suppress(yaml.YAMLError):
            body = repr(
                [(type(one).__name__, _value(one)) for one in yaml.scan(body, yaml.SafeLoader)]
            )
    return sha256(f"{head}\n{body}".encode()).hexdigest()[:16] if text else ""


def _value(token: yaml.Token) -> tuple[object, object]:
    return getattr(token, "value", None), getattr(token, "plain", None)
