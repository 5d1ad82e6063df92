"""Compose messages for people."""

from collections.abc import Iterable, Sequence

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


def misspelled(typed: str, known: Iterable[str]) -> list[str]:
    """Return the known words that one slip of a finger turns into ``typed``.

    Words that only look similar mean something else: ``stop`` and ``setup``, ``net`` and ``new``.
    """
    return [word for word in known if _is_slip(typed.lower(), word.lower())]


def _is_slip(typed: str, word: str) -> bool:
    pairs = enumerate(zip(typed, word, strict=False))
    same = next((index for index, (a, b) in pairs if a != b), min(len(typed), len(word)))
    got, meant, letters = typed[same:], word[same:], len(word.lstrip("-"))
    if got in {meant, meant[1::-1] + meant[2:], word[same - 1 : same] + meant}:
        return True  # Two letters are swapped, or one is doubled.
    return same > 0 and letters > 3 and (got == meant[1:] or got[1:] in {meant, meant[1:]})
