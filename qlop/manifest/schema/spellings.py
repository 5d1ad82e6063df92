"""Let the schema decide what ``yes`` and ``"2"`` mean.

If the schema accepts only one meaning of such a value, that one counts. If it accepts both, quoted
text stays text, and an unquoted ``yes`` is refused.
"""

from collections.abc import Callable, Iterator, Mapping

from pydantic_core import ErrorDetails

from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Path, Yaml
from qlop.manifest.yaml.scalars import BooleanWord, other_meaning

Errors = list[tuple[Path, ErrorDetails]]
"""The errors of the schema, each with the path of its value."""

_OUT_OF_RANGE = frozenset({"greater_than", "greater_than_equal", "less_than", "less_than_equal"})
"""Errors of a number in a place where a number fits."""


def with_settled_spellings(
    data: dict[str, Yaml], errors_of: Callable[[Yaml], Errors], *, has_words: bool
) -> tuple[dict[str, Yaml], Errors, dict[Path, BooleanWord]]:
    """Return the document with the meanings that fit, its errors, and the ambiguous words."""
    errors = errors_of(data)
    words = dict(_words(data, ())) if has_words else {}
    refused = {path for path, _ in errors}
    meanings: dict[Path, Yaml] = {
        path: meaning
        for path in refused | words.keys()
        if isinstance(text := value_at(data, path), str)
        and (meaning := other_meaning(text)) is not None
    }
    if not meanings:
        return data, errors, {}
    others = errors_of(_replaced(data, (), meanings))
    unfit = {path for path, error in others if error["type"] not in _OUT_OF_RANGE}
    ambiguous = {
        path: word
        for path, word in words.items()
        if path not in refused and not any(path[: n + 1] in unfit for n in range(len(path)))
    }
    chosen: dict[Path, Yaml] = {path: str(word) for path, word in words.items()}
    chosen |= {path: meanings[path] for path in meanings.keys() & (refused - unfit)}
    found = {key: _replaced(value, (key,), chosen) for key, value in data.items()}
    return found, errors_of(found), ambiguous


def _words(node: Yaml, at: Path) -> Iterator[tuple[Path, BooleanWord]]:
    if isinstance(node, BooleanWord):
        yield at, node
    elif isinstance(node, dict):
        for key, value in node.items():
            yield from _words(value, (*at, key))
    elif isinstance(node, list):
        for position, value in enumerate(node):
            yield from _words(value, (*at, position))


def _replaced(node: Yaml, at: Path, values: Mapping[Path, Yaml]) -> Yaml:
    """Return a copy with other values. An alias may have the same value in another place."""
    if isinstance(node, dict):
        return {key: _replaced(value, (*at, key), values) for key, value in node.items()}
    if isinstance(node, list):
        return [_replaced(value, (*at, position), values) for position, value in enumerate(node)]
    return values.get(at, node)
