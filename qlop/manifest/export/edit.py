"""Change values in the text of a manifest. Comments, order and layout stay.

Each edit replaces the smallest part of the text, in the style that this part has. The file is then
read again. If it does not have the expected values, a plainer style is tried.
"""

import difflib
import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from enum import Enum

from qlop.manifest.export import comments
from qlop.manifest.export.comments import line_end, line_start
from qlop.manifest.export.text import block_lines, flow_text
from qlop.manifest.yaml import spans
from qlop.manifest.yaml.document import parse_file
from qlop.manifest.yaml.paths import value_at
from qlop.manifest.yaml.positions import Path, Yaml, path_text
from qlop.manifest.yaml.spans import LINE_END, Entry, Span
from qlop.model.desired.manifest_files import SourceFile, decoded

_TEXT_HEAD = re.compile(r"[|>][+-]?([1-9]?)[+-]?")
_COMMENT = re.compile(r"[ \t]+#[^\r\n]*")


class Verb(Enum):
    """What an edit does at its path."""

    PUT = "put"
    INSERT = "insert"
    """Add an item to a list."""
    REMOVE = "remove"


@dataclass(frozen=True, slots=True)
class Edit:
    """One change of a document."""

    verb: Verb
    path: Path
    value: Yaml = None

    def applied(self, data: Yaml) -> Yaml:
        """Return a copy of ``data`` with this change. Missing mappings are created."""
        step, *rest = self.path
        inner = self.value
        if rest:
            inner = Edit(self.verb, tuple(rest), self.value).applied(value_at(data, (step,)))
        is_gone = self.verb is Verb.REMOVE and not rest
        if isinstance(step, str):
            found = {**(data if isinstance(data, dict) else {}), step: inner}
            return {key: one for key, one in found.items() if key != step or not is_gone}
        assert isinstance(data, list), "only an existing list has positions"
        after = step + (self.verb is not Verb.INSERT or bool(rest))
        return [*data[:step], *([] if is_gone else [inner]), *data[after:]]


class EditError(Exception):
    """The layout of a file does not allow an edit."""


def edited(content: bytes, kind: str | None, name: str | None, edits: Iterable[Edit]) -> bytes:
    """Return a valid file after the edits of one of its documents. Settings have no kind or name.

    Raises:
        EditError: if an edit would change other values too.
    """
    text, mark, encoding = decoded(content)
    file = _File(text, kind, name)
    for edit in edits:
        file.apply(edit)
    return mark + file.text.encode(encoding)


def _values(text: str) -> list[Yaml] | None:
    content = text.encode()
    parsed = parse_file(SourceFile(path="", content=content, size_bytes=len(content)))
    return None if parsed.findings else [one.data for one in parsed.documents]


class _File:
    def __init__(self, text: str, kind: str | None, name: str | None) -> None:
        self.text, self._all = text, _values(text) or []
        ends = LINE_END.findall(text)
        self._newline = max(("\n", "\r\n", "\r"), key=ends.count)
        names = [
            (value_at(one, ("kind",)), value_at(one, ("metadata", "name"))) for one in self._all
        ]
        if (kind, name) not in names:
            raise EditError(f"The file has no {kind} {name}.")
        self._number = names.index((kind, name))

    def apply(self, edit: Edit) -> None:
        data = self._all[self._number]
        edit = _with_present_tags(edit, value_at(data, edit.path))
        expected = [edit.applied(one) if one is data else one for one in self._all]
        while (unshared := self._without_alias(edit)) is not None:
            self.text = unshared
        self._reorder(edit)
        if isinstance(edit.value, list) and self._all == expected:
            return
        if steps := self._by_item(edit):
            for step in steps:
                self.apply(step)
            return
        if edit.verb is Verb.REMOVE and isinstance(edit.path[-1], int):
            self._take(self._without_comments(edit.path), self._all)
        if self._write(edit, expected):
            return
        if not (self._take(self._with_closed_text(), self._all) and self._write(edit, expected)):
            raise EditError(f"qlop can't edit {path_text(edit.path)} in the layout of this file.")

    def _write(self, edit: Edit, expected: list[Yaml]) -> bool:
        texts = (self._written(edit, is_plain=is_plain) for is_plain in (False, True))
        return any(self._take(text, expected) for text in texts)

    def _take(self, text: str, expected: list[Yaml]) -> bool:
        """Continue with a text if it has the expected values. Return whether it has them."""
        if is_right := _values(text) == expected:
            self.text, self._all = text, expected
        return is_right

    def _without_comments(self, path: Path) -> str:
        """Return the text without the lines of comments around an item of a list."""
        text, item = self.text, self._way(self._root(), path)[-1]
        if item.value.is_in_flow:
            return text
        own = text[item.start : line_end(self.text, item.value.end)]
        return text[: comments.start_of(text, item)] + own + text[comments.end_of(text, item) :]

    def _with_closed_text(self) -> str:
        """Return the file with ``|-`` for its last text, so that a new line adds no newline to it."""
        *_, last = self._root().walk()
        head = _TEXT_HEAD.search(self.text, last.start, line_end(self.text, last.start))
        if head is None or last.style not in {"|", ">"}:
            return self.text
        return self._spliced(*head.span(), f"{last.style}-{head[1]}")

    def _reorder(self, edit: Edit) -> None:
        """Give the items that stay in a list their new order, each with its comments."""
        text, data = self.text, self._all[self._number]
        old, new = value_at(data, edit.path), edit.value
        if not (edit.verb is Verb.PUT and isinstance(old, list) and isinstance(new, list)):
            return
        node = self._way(self._root(), edit.path)[-1].value
        places = [place for place, one in enumerate(old) if one in new]
        sources = sorted(places, key=lambda place: new.index(old[place]))
        if places == sources or not node.is_block:
            return
        parts = [
            slice(comments.start_of(text, one), comments.end_of(text, one)) for one in node.entries
        ]
        items = [*old]
        for place, source in reversed([*zip(places, sources, strict=True)]):
            text = (
                text[: parts[place].start] + self.text[parts[source]] + text[parts[place].stop :]
            )
            items[place] = old[source]
        moved = replace(edit, value=items).applied(data)
        self._take(text, [moved if one is data else one for one in self._all])

    def _root(self) -> Span:
        return [one for one in spans.documents(self.text) if one.is_mapping][self._number]

    def _way(self, root: Span, path: Path) -> list[Entry]:
        """Return the entries on a path, as far as they exist."""
        found: list[Entry] = []
        for step in path:
            if (entry := (found[-1].value if found else root).entry(step)) is None:
                break
            found.append(entry)
        return found

    def _without_alias(self, edit: Edit) -> str | None:
        """Return the text with the value in place of an alias that the edit affects, else None."""
        root = self._root()
        way = self._way(root, edit.path[:-1] if edit.verb is Verb.INSERT else edit.path)
        changed = [one.value for one in way]
        replaced = [*changed[-1].walk()] if len(way) == len(edit.path) else []
        anchors = {one.anchor for one in (*changed, *replaced) if not one.is_alias}
        for path, node in _paths(root, ()):
            if node.is_alias and (node.anchor in anchors or node in changed):
                value = flow_text(value_at(self._all[self._number], path))
                return self._spliced(node.start, node.end, value)
        return None

    def _by_item(self, edit: Edit) -> list[Edit]:
        """Return the edits of single items that give a list its new value. The others stay."""
        old, new = value_at(self._all[self._number], edit.path), edit.value
        if not (edit.verb is Verb.PUT and isinstance(old, list) and isinstance(new, list) and new):
            return []
        matcher = difflib.SequenceMatcher(None, [*map(repr, old)], [*map(repr, new)], False)
        found = []
        for kind, first, end, new_first, new_end in reversed(matcher.get_opcodes()):
            if kind != "equal":
                added = reversed(new[new_first:new_end])
                found += [Edit(Verb.INSERT, (*edit.path, end), one) for one in added]
                found += [Edit(Verb.REMOVE, (*edit.path, first))] * (end - first)
        return found

    def _written(self, edit: Edit, *, is_plain: bool) -> str:
        root = self._root()
        way = self._way(root, edit.path[:-1] if edit.verb is Verb.INSERT else edit.path)
        node, rest = way[-1].value, edit.path[len(way) :]
        if edit.verb is Verb.REMOVE:
            parent = way[-2].value
            if len(parent.entries) > 1:
                return self._removed(parent, way[-1])
            return self._replaced(way[-2], {} if parent.is_mapping else [], is_plain=True)
        if rest and node.entries:
            value = Edit(Verb.PUT, rest[1:], edit.value).applied({}) if rest[1:] else edit.value
            return self._added(node, rest[0], value, is_plain=is_plain)
        whole = value_at(edit.applied(self._all[self._number]), edit.path[: len(way)])
        return self._replaced(way[-1], whole, is_plain=is_plain)

    def _replaced(self, entry: Entry, value: Yaml, *, is_plain: bool) -> str:
        node, inline = entry.value, _inline(value, entry.value)
        if node.is_block:
            last = line_end(self.text, node.end)
            above = self.text[entry.head : node.entries[0].start].rstrip()
            kept = re.sub(r"^\s*&\S+", "", above)
            return f"{self.text[: entry.head]} {inline}{kept}{self.text[last:]}"
        is_literal = node.style in {"|", ">"}
        if not is_literal and (node.is_in_flow or is_plain or "\n" not in str(value)):
            return self._spliced(node.start, node.end, inline)
        after = node.start if is_literal else node.end
        comment = _COMMENT.search(self.text, after, line_end(self.text, after))
        lines = [inline]
        if isinstance(value, str) and not is_plain:
            lines = _literal(value, self._text_indent(entry)) or lines
        if comment:
            lines[0] += comment[0]
        return self._spliced(node.start, line_end(self.text, node.end), "\n".join(lines))

    def _text_indent(self, entry: Entry) -> int:
        """Return the indentation for the lines of a text: the one that it has, or two more."""
        node = entry.value
        first = re.search(r"[\r\n]( +)\S", self.text[node.start : node.end])
        return len(first[1]) if first and node.style in {"|", ">"} else self._column(entry) + 2

    def _added(self, parent: Span, step: str | int, value: Yaml, *, is_plain: bool) -> str:
        position = step if isinstance(step, int) else len(parent.entries)
        near = parent.entries[max(position - 1, 0)]
        head = f"{step}: " if parent.is_mapping else ""
        inline = flow_text(value) if head else _inline(value, near.value)
        starts_line = not self.text[line_start(self.text, near.start) : near.start].strip()
        indent = "\n" + " " * self._column(near)
        if not parent.is_block:
            if not position:
                return self._spliced(near.start, near.start, f"{inline}, ")
            is_alone = starts_line and not _COMMENT.search(
                self.text, near.value.end, line_end(self.text, near.value.end)
            )
            gap = indent if is_alone else " "
            return self._spliced(near.value.end, near.value.end, f",{gap}{head}{inline}")
        lines = [f"{head or '- '}{inline}"]
        if not is_plain and (parent.is_mapping or near.value.is_block):
            lines = block_lines({str(step): value} if parent.is_mapping else [value])
        if not position:
            at = comments.start_of(self.text, near)
            return self._spliced(at, at, indent.join([*lines, ""]))
        at = comments.end_of(self.text, near)
        return self._spliced(at, at, "".join(indent + one if one else "\n" for one in lines))

    def _removed(self, parent: Span, entry: Entry) -> str:
        position = parent.entries.index(entry)
        first, last = line_start(self.text, entry.start), line_end(self.text, entry.value.end)
        before, behind = self.text[first : entry.start], self.text[entry.value.end : last]
        if not before.strip() and (parent.is_block or re.fullmatch(r"\s*,?\s*(#.*)?", behind)):
            newline = 2 if self.text.endswith("\r\n", 0, first) else 1
            return self._spliced(first - newline, last, "")
        if parent.is_block:  # The first key behind a dash.
            following = parent.entries[1].start
            has_comment = "#" in self.text[last:following]
            return self._spliced(entry.start - has_comment, last if has_comment else following, "")
        comma = re.compile(r"\s*,[ \t]*(?=[^\s#])|\s*,").match(self.text, entry.value.end)
        if comma is not None:
            return self._spliced(entry.start, comma.end(), "")
        previous = parent.entries[position - 1].value.end
        has_comment = "#" in self.text[previous : entry.start]
        return self._spliced(entry.start if has_comment else previous, entry.value.end, "")

    def _spliced(self, start: int, end: int, text: str) -> str:
        return self.text[:start] + text.replace("\n", self._newline) + self.text[end:]

    def _column(self, entry: Entry) -> int:
        return entry.start - line_start(self.text, entry.start)


def _with_present_tags(edit: Edit, old: Yaml) -> Edit:
    """Return an edit of tags that keeps their order and their capitals. Neither is compared."""
    if edit.path[-1] != "tags" or not (isinstance(old, list) and isinstance(edit.value, list)):
        return edit
    before, after = ({str(one).lower(): one for one in tags} for tags in (old, edit.value))
    names = [name for name in before | after if name in after]
    if [*before] == sorted(before):
        names.sort()
    return replace(edit, value=[before.get(name, after[name]) for name in names])


def _paths(node: Span, above: Path) -> Iterator[tuple[Path, Span]]:
    yield above, node
    for one in node.entries:
        yield from _paths(one.value, (*above, one.step))


def _inline(value: Yaml, like: Span) -> str:
    """Return a value on one line, with the quotes that another one has."""
    if isinstance(value, str) and value.isprintable():
        if like.style == '"':
            return json.dumps(value, ensure_ascii=False)
        if like.style == "'":
            return "'" + value.replace("'", "''") + "'"
        if not like.is_in_flow:
            return block_lines({"key": value})[0].removeprefix("key: ")
    return flow_text(value)


def _literal(value: str, indent: int) -> list[str]:
    """Return a text as a block, or nothing if it has special characters."""
    lines = value.removesuffix("\n").split("\n")
    if not value or not all(map(str.isprintable, lines)):
        return []
    head = "|" if value.endswith("\n") else "|-"
    return [head, *(line and " " * indent + line for line in lines)]
