"""Mask secrets in text, in every encoding in which they can appear.

A server that refuses a request often repeats it: the original header, a percent-encoded
parameter, or the header in base64.
"""

import re
from base64 import b64encode
from collections.abc import Iterable
from urllib.parse import quote, quote_plus

MASK = "***"

PARTIAL_SECRET_MIN = 8
"""Shortest beginning of a secret that is masked. A message can end in the middle of a secret."""

_SECRET_NAME = re.compile(
    r"(?:^|[_.-])(?:api_?key|authorization|ci_?password|cookie|credentials?|passphrase|passwd|"
    r"password|private_?key|secret|ticket|token|csrf\w{0,64})$",
    re.IGNORECASE,
)
_VARIABLE = re.compile(r"(environment(?:\.runtime| variable) ?[=:] ?\w+=).*")
_LOOKS_SECRET = (
    (_VARIABLE, rf"\1{MASK}"),
    # The header of a token, and of a ticket.
    (re.compile(r"(PVEAPIToken[= ])\S+?(?=[\s'\",;)\]}]|$)"), rf"\1{MASK}"),
    (re.compile(r"(PVEAuthCookie=)[^\s;'\"]+"), rf"\1{MASK}"),
    (re.compile(r"(PVE:[\w.@!-]+:[0-9A-F]{8}::)[\w+/=]+"), rf"\1{MASK}"),
    # A token id with its value.
    (re.compile(r"((?<=[\w.-])@[\w.-]+![\w.-]+[=:])[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}"),
     rf"\1{MASK}"),
    # A password in a form or a dictionary.
    (re.compile(r"((?:ci)?password['\"]?\s*[=:]\s*['\"]?)[^\s&'\",}]+", re.IGNORECASE), rf"\1{MASK}"),
    (re.compile(r"-----BEGIN [A-Z ]*PRIVATE KEY-----.*?(?:-----END [A-Z ]*PRIVATE KEY-----|\Z)",
                re.DOTALL), MASK),
)  # fmt: skip
"""Each pattern begins with fixed text. Otherwise a long word would take quadratic time."""

_URL = re.compile(r"((?:https?://|Location: )[^\s?]*)(\?\S*)?")


def is_secret_name(name: str) -> bool:
    """Return whether the value with this name is a secret (``token_secret``, not ``token_id``)."""
    return _SECRET_NAME.search(name) is not None


def without_queries(text: str) -> str:
    """Return ``text`` without the queries of its URLs, which may be secret."""
    return _URL.sub(lambda url: f"{url[1]}?{MASK}" if url[2] else url[0], text)


def without_variables(text: str) -> str:
    """Return ``text`` without the values of a container's variables, which LXC's errors repeat."""
    return _VARIABLE.sub(rf"\1{MASK}", text)


def spellings(secret: str) -> tuple[str, ...]:
    """Return all encodings of ``secret`` that a text may contain, the longest first.

    The base64 form of a longer text depends on the position of the secret in it, so there are
    three forms. Characters that depend on the text around the secret are left out.
    """
    if not secret:
        return ()
    raw = secret.encode()
    found = {secret, secret.upper(), secret.lower(), quote(secret, safe=""), quote_plus(secret)}
    found.add(quote(quote(secret, safe=""), safe=""))
    for before in range(3):
        text = b64encode(b"\0" * before + raw).decode().rstrip("=")
        first = (before * 8 + 5) // 6
        last = (before + len(raw)) * 8 // 6
        found.add(text[first:last])
        found.add(text[first:last].replace("+", "-").replace("/", "_"))
    return tuple(sorted(found - {""}, key=lambda form: (-len(form), form)))


class Masker:
    """Masks known secrets, and text that looks like a secret. Empty secrets are ignored."""

    def __init__(self, secrets: Iterable[str] = ()) -> None:
        self._known = tuple({form: None for secret in secrets for form in spellings(secret)})
        self._bytes = tuple(form.encode() for form in self._known)
        starts = sorted({re.escape(form[:PARTIAL_SECRET_MIN]) for form in self._known})
        self._starts = re.compile("|".join(starts)) if starts else None

    def is_in(self, body: bytes) -> bool:
        """Return whether ``body`` contains a known secret. This is fast even for many MiB."""
        return any(form in body for form in self._bytes)

    def masked(self, text: str) -> str:
        """Return ``text`` with each secret replaced by a mask."""
        text = self._without_known(text)
        for pattern, mask in _LOOKS_SECRET:
            if pattern.search(text):  # Faster than a ``sub`` that finds nothing.
                text = pattern.sub(mask, text)
        return text

    def _without_known(self, text: str) -> str:
        if self._starts is None:
            return text
        kept: list[str] = []
        start = 0
        while found := self._starts.search(text, start):
            kept += (text[start : found.start()], MASK)
            matching = (_matching(form, text, found.start()) for form in self._known)
            start = found.start() + max(matching)
        return "".join((*kept, text[start:]))


def _matching(form: str, text: str, start: int) -> int:
    """Return how many characters of ``form`` match ``text`` from ``start`` on."""
    length = 0
    for expected, found in zip(form, text[start : start + len(form)], strict=False):
        if expected != found:
            break
        length += 1
    return length
