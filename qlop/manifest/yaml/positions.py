"""Find the position of a value in its file.

A document has one number for each node, in the order of the text, instead of a tree of nodes. So
ten thousand documents need only a few megabytes. The numbers are searched only if there is a
finding.
"""

from array import array

from qlop.model.messages.finding import Origin

Yaml = bool | int | float | str | list["Yaml"] | dict[str, "Yaml"] | None
"""Any value of a document. All keys are text."""

Path = tuple[str | int, ...]
"""Keys and list positions from the top of a document to a value."""

type Marks = array[int]
"""The packed positions of all nodes, each node before its children and each key before its
value."""

_COLUMN_BITS = 24
"""Enough for every column of a file with the permitted size."""


def pack(line: int, column: int) -> int:
    """Return a position, counted from 0, as one number."""
    return line << _COLUMN_BITS | column


def origin_of(file: str, mark: int) -> Origin:
    """Return a packed position as a place in ``file``."""
    line, column = mark >> _COLUMN_BITS, mark & (1 << _COLUMN_BITS) - 1
    return Origin(file=file, line=line + 1, column=column + 1)


def find_marks(data: Yaml, marks: Marks, path: Path) -> tuple[int, int]:
    """Return the packed positions of the key and of the value at ``path``.

    A list item has no key: both are its own position. If there is no value at ``path``, both are
    the position of the innermost existing key on the way.
    """
    node, at, key = data, 0, marks[0]
    for step in path:
        found = _child(node, at, step)
        if found is None:
            return key, key
        node, at = found
        key = marks[at - 1] if isinstance(step, str) else marks[at]
    return key, marks[at]


def path_text(path: Path) -> str:
    """Return a path as people write it: ``spec.disks[0].size``."""
    text = ""
    for step in path:
        if isinstance(step, int):
            text += f"[{step}]"
        elif text:
            text += f".{step}"
        else:
            text += step
    return text


def _child(node: Yaml, at: int, step: str | int) -> tuple[Yaml, int] | None:
    """Return a child of the node with number ``at``, and the number of the child."""
    at += 1
    if isinstance(node, dict):
        for name, value in node.items():
            if name == step:
                return value, at + 1
            at += 1 + _count(value)
    elif isinstance(node, list):
        for position, value in enumerate(node):
            if position == step:
                return value, at
            at += _count(value)
    return None


def _count(node: Yaml) -> int:
    """Return the number of marks of a node and everything in it."""
    if isinstance(node, dict):
        return 1 + sum(1 + _count(value) for value in node.values())
    if isinstance(node, list):
        return 1 + sum(_count(value) for value in node)
    return 1
