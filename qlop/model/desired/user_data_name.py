"""Name the user data of a VM, as the last part of the name of its source."""

from hashlib import sha256

USER_DATA = "+user-data:"


def with_user_data(build: str, text: str) -> str:
    """Return the name of a source with other user data. An unknown source stays unknown."""
    digest = f"{USER_DATA}{sha256(text.encode()).hexdigest()[:8]}" if text else ""
    return build and build.partition(USER_DATA)[0] + digest
