"""Find the secret of a token and fingerprints in pasted text.

People paste the secret alone, its row in the table of ``pveum``, the whole table, or JSON.
"""

import re

_PASTED_SECRET = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
"""PVE creates a UUID (``generate_token`` in ``PVE/API2/User.pm``)."""
_FINGERPRINT = re.compile(r"(?:[0-9A-F]{2}:){31}[0-9A-F]{2}", re.IGNORECASE)


def secret_in(text: str) -> str:
    """Return the secret, also if it contains spaces. Empty if there is none."""
    found = _PASTED_SECRET.search(text) or _PASTED_SECRET.search(re.sub(r"\s", "", text))
    return found[0] if found is not None else ""


def fingerprints_in(text: str) -> frozenset[str]:
    """Return all SHA-256 fingerprints, in capitals."""
    return frozenset(found.upper() for found in _FINGERPRINT.findall(text))
