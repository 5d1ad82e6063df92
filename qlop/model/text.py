"""Compose messages for people."""

from collections.abc import Sequence

NAMES_SHOWN_MAX = 4
"""If a line has more guests than this, the rest is only counted."""


def names_text(names: Sequence[str]) -> str:
    """Return the names in one line. If there are many, only the first ones and a count."""
    if len(names) <= NAMES_SHOWN_MAX:
        return ", ".join(names)
    return f"{', '.join(names[: NAMES_SHOWN_MAX - 1])} and {len(names) - NAMES_SHOWN_MAX + 1} more"


def sentence(text: str) -> str:
    """Return ``text`` with a full stop at its end, unless it has a punctuation mark there."""
    return text if text.endswith((".", "!", "?")) else f"{text}."


def after_colon(text: str) -> str:
    """Return a sentence for use after a colon: with a small first letter, except for ``PVE``."""
    return text if text[1:2].isupper() else text[:1].lower() + text[1:]
