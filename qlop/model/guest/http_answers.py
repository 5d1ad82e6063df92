"""Say why an answer fails an HTTP check. The page itself is never shown: it may have secrets."""

from typing import Final

from qlop.model.guest.health import HttpCheck

PAGE_MAX: Final = 256 * 1024
"""Bytes of a page in which ``contains`` is searched."""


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
