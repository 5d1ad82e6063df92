"""Separate the facts of a message from its words.

Facts are names, numbers, paths, changed values, impacts and commands. They are behaviour, and go
into the transcript of a story. The words around them go into ``sentences.expect``.
"""

import re
from collections.abc import Callable, Collection

from qlop.model.guest.impact import Impact

_VALUE = r"\[[^\]]*\]|[^\s;()]*[^\s;(),:.]"
_IMPACTS = "|".join(impact.name.lower().replace("_", " ") for impact in Impact)
_TOKEN = re.compile(
    rf"""(?P<fact>
        `[^`]+`
      | (?:{_VALUE})\ ->\ (?:{_VALUE})
      | \d{{4}}-\d\d-\d\d\ \d\d:\d\d(?::\d\d)?(?:\ [A-Z]{{3,4}}\b)?
      | (?<=impact:\ )(?-x:{_IMPACTS})
    ) | [\w/](?:[\w/@!.:=+{{}}-]*[\w/}}])?%?""",
    re.VERBOSE,
)
_NO_WORD = re.compile(r"[\d/@_=.]")
_ORDINARY_WORDS = frozenset({"files", "local", "new", "old", "other", "qlop"})
"""Stories have guests and storages with these names, but most messages mean the word."""

_SENTENCE_END = re.compile(r"(?<=[.?]) (?=[A-Z#(]|qlop)")
_CLAUSE_END = re.compile(r"[:;] (?![^(]*\))")
_CHANGES = re.compile(r"\([^()]* -> [^()]*\)")
_SEVERAL = re.compile(r"#(?:,? #| \(#\))+")


def facts(message: str, names: Collection[str]) -> list[str]:
    """Return each fact of a message once. ``names`` are those of guests and storages."""
    return [
        *dict.fromkeys(found[0] for found in filter(_is_fact(names), _TOKEN.finditer(message)))
    ]


def sentences(message: str, names: Collection[str]) -> set[str]:
    """Return the sentences of a message, with ``#`` for its facts.

    A line without a full stop, such as an action with its reason, is split into its clauses.
    """
    is_fact = _is_fact(names)
    words = _TOKEN.sub(
        lambda found: "#" if is_fact(found) else found[0], _CHANGES.sub("(#)", message)
    )
    return {
        part
        for sentence in _SENTENCE_END.split(_SEVERAL.sub("#", words))
        for part in ([sentence] if sentence.endswith(".") else _CLAUSE_END.split(sentence))
        if re.search(r"\w", part)
    }


def _is_fact(names: Collection[str]) -> Callable[[re.Match[str]], bool]:
    return lambda found: (
        bool(found["fact"] or _NO_WORD.search(found[0]))
        or (found[0] in names and found[0] not in _ORDINARY_WORDS)
    )
