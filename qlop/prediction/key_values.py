"""Find the keys that differ between two documents, with values that everybody may read."""

import json
import re
from collections.abc import Iterator

from qlop.manifest.yaml.positions import Yaml
from qlop.model.messages.text import VALUE_LENGTH_MAX
from qlop.model.plan.change_text import HIDDEN_NOTES
from qlop.model.secrets.masking import MASK, Masker

_PRIVATE = re.compile(
    r"(^|\.)(description|comment|content|userData|env|vars|value|args|entrypoint|lxc|haproxy"
    r"|command|query|check|sshKeys|loadTest\.script)($|[.\[])"
)
"""The keys with notes, with the content of a file, or with free text that may have a password."""
_PRIVATE_IN_URL = re.compile(r"(?<=\?)\S+|(?<=//)[^/\s]+(?=@)")
_NAMING_KEYS = ("slot", "name", "path", "source", "node")
"""The keys that tell the entries of a list apart."""


def differences(old: Yaml, new: Yaml, key: str = "") -> Iterator[tuple[str, str, str]]:
    """Yield each key below ``key`` with its old and its new value. A missing value is empty."""
    if old == new:
        return
    texts = _text(old, key), _text(new, key)
    is_short_whole = None in (old, new) and len("".join(texts)) <= VALUE_LENGTH_MAX
    parts = [] if is_short_whole else _parts(old, new)
    for step, old_part, new_part in parts:
        yield from differences(old_part, new_part, f"{key}{step}".removeprefix("."))
    if not parts:
        yield key, *texts


def _parts(old: Yaml, new: Yaml) -> list[tuple[str, Yaml, Yaml]]:
    """Return the steps into two mappings, or two lists of mappings. Other values have none."""
    before = type(new)() if old is None else old
    after = type(old)() if new is None else new
    if isinstance(before, dict) and isinstance(after, dict):
        return [(f".{name}", before.get(name), after.get(name)) for name in after | before]
    if not (isinstance(before, list) and isinstance(after, list)):
        return []
    if not any(isinstance(entry, dict) for entry in (*before, *after)):
        return []
    for naming_key in _NAMING_KEYS:
        old_entries = _named(before, naming_key)
        new_entries = _named(after, naming_key)
        are_named = (len(old_entries), len(new_entries)) == (len(before), len(after))
        if are_named and old_entries != new_entries:  # Equal entries are in another order.
            return _parts(old_entries, new_entries)
    old_places = dict(enumerate(before))
    new_places = dict(enumerate(after))
    return [(f"[{at}]", old_places.get(at), new_places.get(at)) for at in old_places | new_places]


def _named(entries: list[Yaml], key: str) -> dict[str, Yaml]:
    mappings = (entry for entry in entries if isinstance(entry, dict))
    return {str(entry[key]): entry for entry in mappings if key in entry}


def _text(value: Yaml, key: str) -> str:
    """Return a value in the short form of YAML, without its private parts."""
    if value is None:
        return ""
    if isinstance(value, dict):
        pairs = (f"{name}: {_text(part, f'{key}.{name}')}" for name, part in value.items())
        return f"{{{', '.join(pairs)}}}"
    if _PRIVATE.search(key):
        return HIDDEN_NOTES
    if isinstance(value, list):
        return f"[{', '.join(_text(entry, key) for entry in value)}]"
    if not (isinstance(value, str) and value):
        return json.dumps(value)
    if "\n" in value:
        return HIDDEN_NOTES
    return Masker().masked(_PRIVATE_IN_URL.sub(MASK, value))
