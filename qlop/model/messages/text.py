"""Compose messages for people."""

import re
from collections.abc import Iterable, Sequence
from itertools import takewhile

from qlop.model.times.local_time import before_time

VALUE_LENGTH_MAX = 60
"""Longer values, such as keys and notes, lose their end. JSON has the full value."""
TITLE_LENGTH_MAX = 140
NAMES_SHOWN_MAX = 4
"""If a line has more guests than this, the rest is only counted."""


def names_text(names: Sequence[str]) -> str:
    """Return the names in one line. If there are many, only the first ones and a count."""
    return first_names(names, NAMES_SHOWN_MAX - (len(names) > NAMES_SHOWN_MAX))


def first_names(names: Sequence[str], shown: int) -> str:
    """Return the first ``shown`` names in one line, and the number of the others."""
    more = f" and {len(names) - shown} more" if len(names) > shown else ""
    return ", ".join(names[:shown]) + more


def short(value: str, length_max: int = VALUE_LENGTH_MAX) -> str:
    """Return ``value`` on one line. A long value loses its end."""
    text = "\\n".join(value.splitlines())
    if len(text) <= length_max:
        return text
    # A part of a time would stay in UTC, and not say so.
    return f"{text[: before_time(text, length_max)]}…"


def short_pair(old: str, new: str) -> tuple[str, str]:
    """Return both values in short form. If they differ only late, leave out their beginning."""
    same = sum(1 for _ in takewhile(bool, map(str.__eq__, old, new, strict=False)))
    if max(len(old), len(new)) <= VALUE_LENGTH_MAX or same < VALUE_LENGTH_MAX // 2:
        return short(old), short(new)
    start = same - VALUE_LENGTH_MAX // 4
    return short(f"…{old[start:]}"), short(f"…{new[start:]}")


def title_of(text: str) -> str:
    """Return the first sentence of any text, short enough for the subject of a mail."""
    return sentence(short(text.partition(". ")[0], TITLE_LENGTH_MAX))


def sentence(text: str) -> str:
    """Return ``text`` with a full stop at its end, unless it has a punctuation mark there."""
    return text if text.endswith((".", "!", "?")) else f"{text}."


def with_name(guest: str, text: str) -> str:
    """Replace a leading "the guest" by its name, for use in a message about another guest."""
    return re.sub(r"^[Tt]h(e|is) guest (?!agent)", lambda _: f"{guest} ", text)


def not_ready_text(guest: str, why: str) -> str:
    """Return why another guest is not ready, as a clause that begins with its name."""
    text = with_name(guest, after_colon(why))
    return text if text.startswith(f"{guest} ") else f"{guest} is not ready: {text}"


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
