"""Find where each node of a YAML file begins and ends in its text."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field

import yaml
from yaml import events

from qlop.manifest.yaml.document import LOADER
from qlop.model.value_class import value_class

LINE_END = re.compile(r"\r\n|\r|\n")
_BEFORE_DASH = re.compile(r"(?:\s|#[^\r\n]*|&[^\s]+)*")


@dataclass(slots=True, kw_only=True, eq=False)
class Span:
    """A node from ``start`` to ``end``, with its anchor and without a comment behind it."""

    start: int
    end: int
    event: events.Event
    is_in_flow: bool
    """The node is inside of brackets or braces."""
    entries: list[Entry] = field(default_factory=list)

    @property
    def is_mapping(self) -> bool:
        """Return whether the node is a mapping."""
        return isinstance(self.event, events.MappingStartEvent)

    @property
    def is_alias(self) -> bool:
        """Return whether the node repeats the one with the same ``anchor``."""
        return isinstance(self.event, events.AliasEvent)

    @property
    def is_block(self) -> bool:
        """Return whether the node is a mapping or a list without brackets."""
        return bool(self.entries) and not getattr(self.event, "flow_style", False)

    @property
    def style(self) -> str:
        """Return the quote of a text, or its ``|`` or ``>``. Empty for all other nodes."""
        return getattr(self.event, "style", None) or ""

    @property
    def anchor(self) -> str:
        """Return the name of the anchor, empty if the node has none."""
        return getattr(self.event, "anchor", None) or ""

    def entry(self, step: str | int) -> Entry | None:
        """Return the entry with this key or position."""
        return next((one for one in self.entries if one.step == step), None)

    def walk(self) -> Iterator[Span]:
        """Yield this node and all below it."""
        yield self
        for one in self.entries:
            yield from one.value.walk()


@value_class
class Entry:
    """A key with its value, or an item of a list. ``head`` ends the key or the dash."""

    step: str | int
    start: int
    head: int
    value: Span


def documents(text: str) -> list[Span]:
    """Return the top node of each document.

    Raises:
        YAMLError: if the text is not YAML.
    """
    reader = _Reader(text)
    starts = (one for one in reader.events if isinstance(one, events.DocumentStartEvent))
    return [reader.node(next(reader.events), is_in_flow=False) for _ in starts]


class _Reader:
    def __init__(self, text: str) -> None:
        self._text = text
        self._lines = [0, *(end.end() for end in LINE_END.finditer(text))]
        self.events: Iterator[events.Event] = yaml.parse(LINE_END.sub("\n", text), LOADER)

    def node(self, event: events.Event, *, is_in_flow: bool) -> Span:
        start, end = self._at(event.start_mark), self._at(event.end_mark)
        span = Span(start=start, end=end, event=event, is_in_flow=is_in_flow)
        if span.style in {"|", ">"}:  # The parser includes the empty lines behind such a text.
            span.end = start + len(self._text[start:end].rstrip("\r\n"))
        if not isinstance(event, events.CollectionStartEvent):
            return span
        is_flow, after = bool(event.flow_style), start
        while not isinstance(inner := next(self.events), events.CollectionEndEvent):
            first = value = self.node(inner, is_in_flow=is_flow)
            step: str | int = len(span.entries)
            begin = head = first.start
            if span.is_mapping:
                step, head = getattr(inner, "value", ""), self._text.find(":", first.end) + 1
                value = self.node(next(self.events), is_in_flow=is_flow)
            elif not is_flow and (blank := _BEFORE_DASH.match(self._text, after)):
                begin, head = blank.end(), blank.end() + 1
            span.entries.append(Entry(step=step, start=begin, head=head, value=value))
            after = value.end
        span.end = self._at(inner.end_mark) if is_flow else after
        return span

    def _at(self, mark: object) -> int:
        """Return the position of a mark. Without a final newline, libyaml counts one more line."""
        line, column = getattr(mark, "line", 0), getattr(mark, "column", 0)
        return self._lines[line] + column if line < len(self._lines) else len(self._text)
