"""Put a digest of the user data into the name of a source: ``template:base+user-data:1a2b3c4d``."""

import re
from hashlib import sha256

_DIGEST = re.compile(r"\+user-data:([0-9a-f]{8})")


def split_user_data(build: str) -> tuple[str, str]:
    """Return a name without its user data, and the digest of that. It is empty without any."""
    found = _DIGEST.search(build)
    return _DIGEST.sub("", build), found[1] if found else ""


def with_user_data(build: str, text: str) -> str:
    """Return a name with other user data. The version of a template stays at its end."""
    rest = split_user_data(build)[0]
    if not rest or not text:
        return rest
    name, at, version = rest.partition("@") if rest.startswith("template:") else (rest, "", "")
    return f"{name}+user-data:{sha256(text.encode()).hexdigest()[:8]}{at}{version}"
