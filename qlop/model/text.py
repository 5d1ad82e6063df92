"""Compose messages for people."""

from collections.abc import Sequence

NAMES_SHOWN_MAX = 4
"""If a line has more guests than this, the rest is only counted."""


def names_text(names: Sequence[str]) -> str:
    """Return the names in one line. If there are many, only the first ones and a count."""
    return first_names(names, NAMES_SHOWN_MAX - (len(names) > NAMES_SHOWN_MAX))


def first_names(names: Sequence[str], shown: int) -> str:
    """Return the first ``shown`` names in one line, and the number of the others."""
    more = f" and {len(names) - shown} more" if len(names) > shown else ""
    return ", ".join(names[:shown]) + more


def sentence(text: str) -> str:
    """Return ``text`` with a full stop at its end, unless it has a punctuation mark there."""
    return text if text.endswith((".", "!", "?")) else f"{text}."


def after_colon(text: str) -> str:
    """Return a sentence for use after a colon: with a small first letter, except for ``PVE``."""
    return text if text[1:2].isupper() else text[:1].lower() + text[1:]
