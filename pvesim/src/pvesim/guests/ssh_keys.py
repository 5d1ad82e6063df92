"""Check a list of SSH public keys, one per line.

PVE runs ``ssh-keygen -l`` for each line (pve-common, ``validate_ssh_public_keys``).
"""

import base64
import binascii
import re
from urllib.parse import unquote

from pvesim.messages import ApiError

_LINE = re.compile(
    r"""(?:(?:[^\s"]|"(?:[^"\\]|\\.)*")+ )??"""
    r"((?:ssh-(?:rsa|dss|ed25519)|ecdsa-sha2-nistp(?:256|384|521)|sk-\S+@openssh\.com"
    r"|ssh-\S+-cert-v01@openssh\.com)) ([A-Za-z0-9+/]+={0,3})(?: .*)?"
)


def check(value: str) -> None:
    """Refuse a percent-encoded text that is not a list of public keys.

    Raises:
        ApiError: 500, a line is not a key.
    """
    check_lines(unquote(value))


def check_lines(text: str) -> None:
    """Refuse lines that are not public keys. Empty lines and comments are allowed.

    Raises:
        ApiError: 500, a line is not a key.
    """
    for line in text.split("\n"):
        if line.strip() and not line.startswith("#") and not _is_key(line.strip()):
            raise ApiError("SSH public key validation error")


def _is_key(line: str) -> bool:
    """Return whether a line has a key type, and a whole key of that type."""
    found = _LINE.fullmatch(line)
    if found is None:
        return False
    try:
        blob = base64.b64decode(found[2] + "=" * (-len(found[2]) % 4), validate=True)
    except binascii.Error:
        return False
    kind = found[1].encode()
    if not blob.startswith(len(kind).to_bytes(4, "big") + kind):
        return False
    at = begin = len(kind) + 4
    while at < len(blob):
        at += 4 + int.from_bytes(blob[at : at + 4], "big")
    return at > begin and (at == len(blob) or b"-cert-" in kind)
