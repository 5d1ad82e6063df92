"""Write a YAML document, with quotes only where they are needed."""

import functools
import io
import json
import re
import textwrap
from collections.abc import Iterable, Mapping
from typing import override

import yaml

from qlop.manifest.schema.documents import API_VERSION
from qlop.manifest.yaml.positions import Yaml
from qlop.manifest.yaml.scalars import parse_plain

COMMENT_WIDTH = 88
LIST_WIDTH = 72
"""A list of simple values up to this width is written on one line."""
_WORD = re.compile(r"\w{1,50}")


class OneLine(dict[str, Yaml]):
    """A mapping that is written on one line."""


def document_text(
    kind: str, name: str, spec: Mapping[str, Yaml], comments: Iterable[str] = ()
) -> str:
    """Return the text of a document. Each comment is a paragraph above it."""
    head = "".join(f"{line}\n" for comment in comments for line in _comment(comment))
    data: dict[str, Yaml] = {
        "apiVersion": API_VERSION,
        "kind": kind,
        "metadata": {"name": name},
        "spec": dict(spec),
    }
    try:
        return head + "".join(f"{line}\n" for line in _lines(data))
    except _SeveralLinesError:
        return head + dumped(data)


def dumped(data: Yaml) -> str:
    """Return the text that PyYAML writes. ``_lines`` has the same result in a tenth of the time."""
    return yaml.dump(
        data,
        Dumper=_Dumper,
        sort_keys=False,
        allow_unicode=True,
        default_flow_style=False,
        width=2**20,
    )


class _SeveralLinesError(Exception):
    """A value needs several lines."""


def _lines(value: Yaml) -> list[str]:
    lines = []
    if isinstance(value, dict) and not _is_one_line(value):
        for key, item in value.items():
            if not _WORD.fullmatch(key) or _one_line(key) != key:
                raise _SeveralLinesError
            below = _lines(item)
            if _is_one_line(item):
                lines.append(f"{key}: {below[0]}")
            else:
                lines += [f"{key}:", *(f"  {line}" for line in below)]
    elif isinstance(value, list) and not _is_one_line(value):
        for first, *rest in map(_lines, value):
            lines += [f"- {first}", *(f"  {line}" for line in rest)]
    else:
        lines.append(_one_line(value))
    return lines


def _is_one_line(value: Yaml) -> bool:
    if isinstance(value, dict):
        return isinstance(value, OneLine) or value in ({"existing": True}, {})
    return not isinstance(value, list) or (
        all(isinstance(item, str | int | float) for item in value)
        and sum(len(str(item)) + 2 for item in value) <= LIST_WIDTH
    )


def _one_line(value: Yaml) -> str:
    if isinstance(value, OneLine):
        return flow_text(value)
    return str(value) if type(value) is int else _written(json.dumps(value))


@functools.lru_cache(1000)
def _written(value_as_json: str) -> str:
    first, *others = dumped({"key": json.loads(value_as_json)}).removesuffix("\n").split("\n")
    if others:
        raise _SeveralLinesError
    return first.removeprefix("key: ")


def short_text(kind: str, name: str, spec: Mapping[str, Yaml]) -> str:
    """Return the text of a document, with one line for each key of ``spec``."""
    head = (
        f"apiVersion: {API_VERSION}\nkind: {kind}\nmetadata: {flow_text({'name': name})}\nspec:\n"
    )
    return head + "".join(f"  {key}: {flow_text(value)}\n" for key, value in spec.items())


def block_lines(value: Yaml) -> list[str]:
    """Return a mapping or a list with one line for each key or item."""
    try:
        return _lines(value)
    except _SeveralLinesError:
        return dumped(value).removesuffix("\n").split("\n")


def flow_text(value: Yaml) -> str:
    """Return a value on one line."""
    node = _Dumper(io.StringIO(), sort_keys=False).represent_data([value])
    assert isinstance(node, yaml.SequenceNode), "the value is in a list"
    node.flow_style = True  # This also applies to everything in it.
    text: str = yaml.serialize(node, Dumper=_Dumper, allow_unicode=True, width=2**20)
    return text.strip()[1:-1]


def _comment(paragraph: str) -> list[str]:
    printable = "".join(char if char.isprintable() else " " for char in paragraph)
    return textwrap.wrap(
        printable,
        COMMENT_WIDTH,
        initial_indent="# ",
        subsequent_indent="#   ",
        break_long_words=False,
        break_on_hyphens=False,
    )


def _text(dumper: yaml.representer.BaseRepresenter, value: str) -> yaml.ScalarNode:
    style = None
    is_printable = all(map(str.isprintable, value.split("\n")))
    if "\n" in value and is_printable:
        style = "|"
    elif not is_printable or parse_plain(value) != value:
        style = '"'
    return dumper.represent_scalar("tag:yaml.org,2002:str", value, style=style)


def _float(dumper: yaml.representer.BaseRepresenter, value: float) -> yaml.ScalarNode:
    digits = f"{value:.6f}".rstrip("0")
    padded = f"{digits}0" if digits.endswith(".") else digits
    return dumper.represent_scalar("tag:yaml.org,2002:float", padded)


def _list(dumper: yaml.representer.BaseRepresenter, value: list[Yaml]) -> yaml.SequenceNode:
    return dumper.represent_sequence(
        "tag:yaml.org,2002:seq", value, flow_style=_is_one_line(value)
    )


def _mapping(dumper: yaml.representer.BaseRepresenter, value: dict[str, Yaml]) -> yaml.MappingNode:
    node = dumper.represent_mapping("tag:yaml.org,2002:map", value)
    node.flow_style = _is_one_line(value)
    return node


class _Dumper(yaml.SafeDumper):
    """Writes values so that ``manifest.yaml`` reads them back unchanged."""

    yaml_representers = {  # noqa: RUF012 - a setting of PyYAML, never changed
        **yaml.SafeDumper.yaml_representers,
        str: _text,
        float: _float,
        list: _list,
        dict: _mapping,
        OneLine: _mapping,
    }

    @override
    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        del indentless  # A list is indented below its key.
        super().increase_indent(flow, indentless=False)

    @override
    def ignore_aliases(self, data: object) -> bool:
        return True
