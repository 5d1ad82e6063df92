"""Build the value of a document from YAML events, and refuse what people probably did not mean.

Events are better than nodes here. The size of an alias is known before it is expanded, numbers can
be read as they are written, and only the values and one position for each node stay in memory.
"""

import sys
from array import array
from collections.abc import Callable
from dataclasses import dataclass, field

from yaml import events

from qlop.manifest.yaml.positions import Marks, Path, Yaml, origin_of, pack
from qlop.manifest.yaml.scalars import BooleanWord, Refused, parse_plain
from qlop.model.value_class import value_class

MAX_DEPTH = 24
"""Levels of nesting. The schema needs eight."""

MAX_NODES = 50_000
"""Nodes of a document with expanded aliases. A YAML bomb has billions."""

MAX_PROBLEMS = 200
"""Problems of a document. With more, it is not a manifest."""

_ONLY_TEXT = (["container", "env"], ["container", "entrypoint"])
"""Programs get the values below these keys as they are written: ``1.10``, ``022``, ``no``."""

_INTERNED_LENGTH = 64
"""Text up to this length is stored only once, even if it occurs often."""


@value_class
class Problem:
    """A problem in a document. ``at`` is its packed position."""

    code: str
    message: str
    hint: str
    path: Path
    at: int


class DocumentRefusedError(Exception):
    """The rest of a document is not read, because of ``problem``."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem.message)
        self.problem = problem


@dataclass(slots=True, kw_only=True)
class _Anchor:
    """The value of an anchor. ``marks`` is None while the value is being built."""

    value: Yaml
    marks: Marks | None


@dataclass(slots=True)
class TreeBuilder:
    """Builds one document. ``marks`` always match the value built so far.

    ``above`` is the number of lines in the file before the text that the parser reads. ``last`` is
    the last line of this text, because libyaml may count one more at the end.
    """

    next_event: Callable[[], events.Event]
    above: int
    last: int
    marks: Marks = field(default_factory=lambda: array("Q"))
    problems: list[Problem] = field(default_factory=list)
    has_words: bool = False
    _anchors: dict[str, _Anchor] = field(default_factory=dict)
    _path: list[str | int] = field(default_factory=list)

    def build(self, event: events.Event) -> Yaml:
        """Return the value that begins with ``event``.

        Raises:
            DocumentRefusedError: if the value is too deep or too large, or contains itself.
        """
        if isinstance(event, events.AliasEvent):
            return self._alias(event)
        start = len(self.marks)
        if start >= MAX_NODES:
            raise DocumentRefusedError(self._too_large(event))
        self.marks.append(self.at(event))
        anchor = getattr(event, "anchor", None)
        if anchor is not None:
            self._anchors[anchor] = _Anchor(value=None, marks=None)
        self._refuse_tag(event)
        value = self._value(event)
        if anchor is not None:
            self._anchors[anchor] = _Anchor(value=value, marks=self.marks[start:])
        return value

    def at(self, event: events.Event) -> int:
        """Return the packed position at which ``event`` begins."""
        start = event.start_mark
        assert start is not None, "the parser marks every event"
        return pack(min(start.line, self.last) + self.above, start.column)

    def _value(self, event: events.Event) -> Yaml:
        if isinstance(event, events.ScalarEvent):
            return self._scalar(event)
        if len(self._path) >= MAX_DEPTH:
            message = f"nested more than {MAX_DEPTH} levels deep"
            raise DocumentRefusedError(self._problem("too-deep", message, "", event))
        return (
            self._sequence() if isinstance(event, events.SequenceStartEvent) else self._mapping()
        )

    def _sequence(self) -> Yaml:
        items: list[Yaml] = []
        while not isinstance(event := self.next_event(), events.SequenceEndEvent):
            self._path.append(len(items))
            items.append(self.build(event))
            self._path.pop()
        return items

    def _mapping(self) -> Yaml:
        found: dict[str, Yaml] = {}
        positions: dict[str, int] = {}
        while not isinstance(event := self.next_event(), events.MappingEndEvent):
            start = len(self.marks)
            key = self._key(event)
            self.marks.append(self.at(event))
            self._path.append(key or "")
            if key in positions:
                line = origin_of("", positions[key]).line
                message = f"duplicate key {key}; the first one is on line {line}"
                self._report("duplicate-key", message, "keep one of the two", event)
            value = self.build(self.next_event())
            self._path.pop()
            if key is None or key in positions:
                del self.marks[start:]
            else:
                found[key] = value
                positions[key] = self.marks[start]
        return found

    def _key(self, event: events.Event) -> str | None:
        if not isinstance(event, events.ScalarEvent):
            message = "expected a word as key"
            raise DocumentRefusedError(
                self._problem("complex-key", message, "write `key: value`", event)
            )
        if event.value == "<<" and event.implicit[0]:
            self._report(
                "merge-key",
                "merge keys (<<) are not supported",
                "put the common part into a Profile, and add it to spec.profiles",
                event,
            )
            return None
        self._refuse_tag(event)
        return sys.intern(event.value)

    def _scalar(self, event: events.ScalarEvent) -> Yaml:
        text = event.value
        if not event.implicit[0]:  # quoted, a block, or tagged
            return sys.intern(text) if len(text) <= _INTERNED_LENGTH else text
        value = parse_plain(text)
        if value is not None and self._path[-3:-1] in _ONLY_TEXT:
            return text
        if isinstance(value, Refused) and value.code == "ambiguous-boolean":
            self.has_words = True  # The schema may allow only one meaning.
            return BooleanWord(text)
        if isinstance(value, Refused):
            self._report(value.code, value.message, value.hint, event)
            return text
        if value is None:
            hint = 'write the value, or remove the key ("" is empty text)'
            self._report("empty-value", "the value is missing", hint, event)
        return sys.intern(value) if isinstance(value, str) else value

    def _alias(self, event: events.AliasEvent) -> Yaml:
        anchor = self._anchors.get(event.anchor or "")
        if anchor is None:
            self.marks.append(self.at(event))
            # A password in a note may begin with * or !, so no message repeats the text.
            message = "this * refers to an anchor that is not defined above it in this document"
            hint = "define the anchor with &; put text that begins with * in quotes"
            self._report("unknown-anchor", message, hint, event)
            return None
        if anchor.marks is None:
            message = f"*{event.anchor} refers to a value that contains it"
            raise DocumentRefusedError(self._problem("recursive-alias", message, "", event))
        if len(self.marks) + len(anchor.marks) > MAX_NODES:
            raise DocumentRefusedError(self._too_large(event))
        self.marks.extend(anchor.marks)
        return anchor.value

    def _refuse_tag(self, event: events.Event) -> None:
        if getattr(event, "tag", None) is not None:
            hint = "remove the tag; put text in quotes if it begins with ! or looks like a number"
            self._report("tag", "this ! begins a YAML tag, which is not supported", hint, event)

    def _too_large(self, event: events.Event) -> Problem:
        message = f"more than {MAX_NODES} values in one document, aliases expanded"
        hint = "write several documents, and a Profile instead of aliases"
        return self._problem("too-large", message, hint, event)

    def _report(self, code: str, message: str, hint: str, event: events.Event) -> None:
        if len(self.problems) >= MAX_PROBLEMS:
            message = f"more than {MAX_PROBLEMS} problems in one document; the rest is not read"
            raise DocumentRefusedError(self._problem("too-many-problems", message, "", event))
        self.problems.append(self._problem(code, message, hint, event))

    def _problem(self, code: str, message: str, hint: str, event: events.Event) -> Problem:
        path, at = tuple(self._path), self.at(event)
        return Problem(code=code, message=message, hint=hint, path=path, at=at)
