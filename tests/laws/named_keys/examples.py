"""Find each key of the schema in the examples, and edit its value."""

import copy
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

import yaml

from qlop.manifest.schema.documents import KINDS
from qlop.model.desired.manifest_files import SourceTree
from tests.manifest import trees

PRIVATE = "PRIVATE"
ENCRYPTED = f"age-encryption.org/v1\n{PRIVATE}"
FILES = {
    "provision/app/site1.yml": f"- {{hosts: all, name: {PRIVATE}}}\n",
    "provision/app/run1.sh": f"#!/bin/sh\necho {PRIVATE}\n",
    "provision/more/motd": PRIVATE,
    **{f"secrets/key{number}.age": ENCRYPTED for number in (1, 2, 3)},
}
_REMOVED = object()

type Place = tuple[str | int, ...]
type Key = tuple[frozenset[str], str]
"""The keys of a mapping, and one of them. A mapping that the schema uses twice is one."""


@dataclass(frozen=True)
class Use:
    """A key in an example. ``place`` begins with the kind and the name of its document."""

    site: dict
    place: Place
    choices: tuple[object, ...]


def tree_of(site: dict, files: dict[str, str] = FILES) -> SourceTree:
    """Return the manifests of an example, each document in a file of its own."""
    texts = {}
    for title, spec in site.items():
        kind, name = title.split()
        metadata = {"name": name, **spec.get("metadata", {})}
        own = {key: value for key, value in spec.items() if key != "metadata"}
        document = {"apiVersion": "qlop/v1", "kind": kind, "metadata": metadata, "spec": own}
        texts[f"{kind}-{name}.yaml"] = json.dumps(document)
    named = (texts | files).items()
    return SourceTree(root=".", files=tuple(trees.file(text, path) for path, text in named))


@cache
def sites() -> list[dict]:
    written = yaml.safe_load(Path(__file__).with_name("examples.yaml").read_text())
    # JSON ends the sharing of aliases, so that an edit changes one place.
    return [json.loads(json.dumps(_merged(written["site"], own))) for own in written["examples"]]


def _merged(old: object, new: object) -> object:
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {key: _merged(old.get(key), value) for key, value in new.items()}
    return new


@cache
def _schema(kind: str) -> dict:
    return KINDS[kind].model_json_schema()


def _forms(part: dict, kind: str) -> Iterator[dict]:
    """Yield each form that a value may have."""
    if "$ref" in part:
        part = _schema(kind)["$defs"][part["$ref"].rpartition("/")[2]]
    yield part
    for other in (*part.get("anyOf", ()), *part.get("oneOf", ())):
        yield from _forms(other, kind)


def _key(form: dict, name: str) -> Key:
    of_service = {"profiles", "replicas", "vmid", "publish", "guestName"}  # A Profile lacks these.
    names = frozenset(form["properties"])
    return names - of_service if "osUpdates" in names else names, name


def _parts(form: dict) -> Iterator[dict]:
    """Yield the schema of the entries of a list, or of a mapping with free keys."""
    for word in ("items", "additionalProperties"):
        if isinstance(form.get(word), dict):
            yield form[word]


def keys_of_schema() -> dict[str, Key]:
    """Return each key below ``spec``, by the first path to it."""
    paths: dict[Key, str] = {}

    def visit(part: dict, kind: str, path: str) -> None:
        for form in _forms(part, kind):
            for name, below in form.get("properties", {}).items():
                paths.setdefault(_key(form, name), f"{path}.{name}")
                visit(below, kind, f"{path}.{name}")
            for below in _parts(form):
                visit(below, kind, path)

    for kind in sorted(KINDS, key=lambda kind: kind != "Service"):
        visit(_schema(kind)["properties"]["spec"], kind, kind)
    return {path: key for key, path in paths.items()}


@cache
def uses() -> dict[Key, list[Use]]:
    """Return where the examples have each key."""
    by_key: dict[Key, list[Use]] = {}

    def visit(site: dict, value: object, part: dict, place: Place) -> None:
        kind = str(place[0]).split()[0]
        steps = dict(enumerate(value)) if isinstance(value, list) else value
        if not isinstance(steps, dict):
            return
        for form in _forms(part, kind):
            for step, below in steps.items():
                known = form.get("properties", {}).get(step)
                if known is not None:
                    choices = [one for way in _forms(known, kind) for one in way.get("enum", ())]
                    use = Use(site, (*place, step), tuple(choices))
                    by_key.setdefault(_key(form, step), []).append(use)
                for schema in [known] if known is not None else _parts(form):
                    visit(site, below, schema, (*place, step))

    for site in sites():
        for title, spec in site.items():
            visit(site, spec, _schema(title.split()[0])["properties"]["spec"], (title,))
    return by_key


def edits(use: Use) -> Iterator[dict]:
    """Yield sites that differ in a key. Many are invalid. The last ones change more around it."""
    value = _at(use.site, use.place)
    return (site for site in _edits(use, value) if _at(site, use.place) != value)


def _edits(use: Use, value: object) -> Iterator[dict]:
    for other in (*_similar(value), *use.choices, _REMOVED):
        yield with_value(use.site, use.place, other)
    for length in range(len(use.place), 1, -1):
        place = use.place[:length]
        yield with_value(use.site, place, _REMOVED)
        for other in (_at(site, place) for site in sites()):
            if other is not None:
                yield with_value(use.site, place, other)


def _similar(value: object) -> Iterator[object]:
    match value:
        case bool():
            yield not value
        case int():
            yield value + 1
        case str():
            for digit in reversed([*re.finditer(r"[0-7]", value)]):
                for step in (1, 3):
                    yield f"{value[: digit.start()]}{int(digit[0]) + step}{value[digit.end() :]}"
        case [first, *rest]:
            yield from ([other, *rest] for other in _similar(first))
            yield from ([first, *rest, other] for other in _similar(first))
        case dict():
            for name, part in value.items():
                yield from (value | {name: other} for other in _similar(part))


def _at(value, place: Place):
    try:
        for step in place:
            value = value[step]
    except LookupError, TypeError:
        return None
    return value


def with_value(site: dict, place: Place, value: object) -> dict:
    edited = copy.deepcopy(site)
    parent = _at(edited, place[:-1])
    if value is _REMOVED:
        del parent[place[-1]]
    else:
        parent[place[-1]] = value
    return edited
