"""Read the YAML of the settings file.

The reader of the manifests comes first, because it explains errors better. But the settings may
use all of YAML 1.1, also merge keys and tags. So PyYAML reads a file that this reader refuses.
"""

from dataclasses import field, replace
from pathlib import Path

import yaml

from qlop.manifest.yaml.build_tree import MAX_NODES
from qlop.manifest.yaml.document import Document, parse_file
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceFile, decoded
from qlop.model.messages.finding import Finding, Severity
from qlop.model.value_class import value_class

BYTES_MAX = 256 * 1024
"""A larger file is not a settings file."""

_DIGITS_MAX = 64
_VALID_YAML = frozenset({"merge-key", "tag", "ambiguous-number"})
_FINAL = frozenset({"too-deep", "too-large", "recursive-alias", "merge-conflict"})
_HINTS = {
    "merge-key": "write a mapping after <<, or the alias of one",
    "not-text": "remove the character, or save the file as UTF-8",
}


@value_class
class SettingsYaml:
    """The values in a settings file. ``document`` has their positions, if they are known."""

    values: dict[str, Yaml] = field(default_factory=dict)
    document: Document | None = None
    errors: tuple[Finding, ...] = ()
    warnings: tuple[Finding, ...] = ()


def read(file: Path) -> SourceFile | Finding:
    """Return the settings file, or why it can't be read."""
    try:
        with file.open("rb") as stream:
            content = stream.read(BYTES_MAX + 1)
    except OSError as error:
        message = f"{file}: the settings can't be read: {error.strerror}"
        is_missing = isinstance(error, FileNotFoundError)
        hint = "Correct the path, or run `qlop setup`." if is_missing else ""
        return Finding.error("settings-unreadable", message, hint=hint)
    if len(content) > BYTES_MAX:
        return Finding.error("settings-too-large", f"{file}: the settings are larger than 256 KiB")
    return SourceFile(path=str(file), content=content, size_bytes=len(content))


def parse(file: SourceFile) -> SettingsYaml:
    """Return the values and findings of a settings file. A key without a value has its default."""
    parsed = parse_file(file)
    document = parsed.documents[-1] if parsed.documents else None
    values = document.data if document is not None else {}
    errors = [_reworded(one) for one in parsed.findings if one.code != "empty-value"]
    warnings = []
    if errors and not {one.code for one in errors} & _FINAL:
        if (found := _as_yaml_1_1(file)) is None:
            errors = [one for one in errors if one.code not in _VALID_YAML] or errors
        else:
            numbers = (one for one in errors if one.code == "ambiguous-number")
            warnings = [replace(one, severity=Severity.WARNING) for one in numbers]
            values, errors = found, []
    if document is not None and len(parsed.documents) > 1:
        message = "the settings must be one document: remove the line ---"
        errors.append(Finding.error("settings-shape", message, origin=document.key_origin(())))
    return SettingsYaml(
        values={key: _as_text(value) for key, value in values.items() if value is not None},
        document=document,
        errors=tuple(errors),
        warnings=tuple(warnings),
    )


def _as_text(node: Yaml) -> Yaml:
    """Return a value in which words like ``no`` are plain text. No setting is a boolean."""
    if isinstance(node, dict):
        return {key: _as_text(value) for key, value in node.items()}
    if isinstance(node, list):
        return [*map(_as_text, node)]
    return str(node) if isinstance(node, str) else node


def _as_yaml_1_1(file: SourceFile) -> dict[str, Yaml] | None:
    """Return the settings as PyYAML reads them, None if they are not valid there either."""
    try:
        text, _, _ = decoded(file.content)
        node = yaml.compose(text, Loader=yaml.SafeLoader)
        if node is None:
            return {}
        found = yaml.SafeLoader("").construct_document(node) if _is_sound(node) else None
    except Exception:  # noqa: BLE001 - for a tag with a wrong value, PyYAML raises any error
        return None
    return {str(key): value for key, value in found.items()} if isinstance(found, dict) else None


def _is_sound(top: yaml.Node) -> bool:
    """Return whether a document has no duplicate keys, and is small with its aliases expanded."""
    nodes = [top]
    for node in nodes:  # The list grows meanwhile.
        if isinstance(node, yaml.MappingNode):
            if len({key.value for key, _ in node.value}) < len(node.value):
                return False
            nodes += (value for _, value in node.value)
        elif isinstance(node, yaml.SequenceNode):
            nodes += node.value
        elif node.tag.endswith((":int", ":float")) and len(node.value) > _DIGITS_MAX:
            return False
        if len(nodes) > MAX_NODES:
            return False
    return True


def _reworded(finding: Finding) -> Finding:
    """Return a finding of the manifests' reader without words that only fit manifests."""
    message = {
        "not-a-mapping": "the settings must be a mapping, with `api:` and others",
        "merge-key": "the merge key (<<) is not valid",
    }.get(finding.code, finding.message)
    return replace(finding, message=message, hint=_HINTS.get(finding.code, finding.hint))
