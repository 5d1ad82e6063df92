"""Say why an answer fails an HTTP check. The page itself is never shown: it may have secrets."""

import re
from collections.abc import Mapping
from typing import Final

from qlop.model.guest.health import HttpCheck

PAGE_MAX: Final = 256 * 1024
"""Bytes of a page in which ``contains`` is searched."""
TITLE_END: Final = "</title>"
"""A check with this text gets the title of the page in its answer."""
_TITLE = re.compile(r"<title[^<>]{0,200}>([^<]{1,500})</title>", re.IGNORECASE)
_TITLE_MAX = 100
_FROM_CACHE = re.compile(rb"(?<![a-z])(?:hit|stale|updating)(?![a-z-])")


def is_file(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether the headers, in lower case, are those of a static file or an empty page.

    A date or ranges alone are not enough: wikis send a date, and caches offer ranges of each page.
    Caddy sends an empty page for a site that it does not know.
    """
    if headers.get(b"content-length") == b"0":
        return True
    return b"last-modified" in headers and headers.get(b"accept-ranges") == b"bytes"


def is_cached(headers: Mapping[bytes, bytes]) -> bool:
    """Return whether a cache says that it has answered. It goes on when the application is dead."""
    states = (value for name, value in headers.items() if b"cache" in name)
    return bool(headers.get(b"age", b"").lstrip(b"0")) or any(map(_FROM_CACHE.search, states))


def title_in(page: str) -> str:
    """Return the longest line of a page's title, as its source has it. Empty if none is usable."""
    found = _TITLE.search(page)
    title = max((part.strip() for part in found[1].splitlines()), key=len) if found else ""
    return title[:_TITLE_MAX].rstrip() if title.isprintable() else ""


def wrong_status(check: HttpCheck, status: int) -> str:
    """Return what is wrong with a status. Empty if the check accepts it."""
    if check.lowest <= status <= check.highest:
        return ""
    is_one = check.lowest == check.highest
    expected = f"{check.lowest}" if is_one else f"{check.lowest} to {check.highest}"
    return f"{check.path} answers {status}, not {expected}"


def missing_text(check: HttpCheck, *, is_cut: bool = False) -> str:
    """Return the message for a page without the text. ``is_cut``: only its beginning was read."""
    where = f" in its first {PAGE_MAX // 1024} KiB" if is_cut else ""
    text = check.contains if len(check.contains) <= 60 else f"{check.contains[:57]}..."
    return f"{check.path} does not contain {text!r}{where}"
