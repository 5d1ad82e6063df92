"""Change one section of the settings file, and let the service use it."""

import re
from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

import yaml

from qlop.cli.printing import terminal
from qlop.cli.settings import settings_yaml
from qlop.cli.setup import files, unit
from qlop.manifest.export import edit
from qlop.manifest.yaml.positions import Yaml
from qlop.model.desired.manifest_files import SourceFile


def put(config: Path, name: str, values: Mapping[str, Yaml]) -> None:
    """Set these values, and remove those that are None. The other settings and the comments stay."""
    content = config.read_bytes()
    before = _values(content)
    old = before.get(name)
    old = old if isinstance(old, dict) else {}
    values = {key: value for key, value in values.items() if old.get(key) != value}
    if not values:
        return
    removed = {key for key, value in values.items() if value is None}
    section = {key: value for key, value in {**old, **values}.items() if key not in removed}
    wanted = {**before, name: section}
    text = _edited(content.decode(errors="replace"), name, values)
    if _values(text.encode()) != wanted:
        text = _text(wanted)
        copy = files.keep_copy(config, datetime.now(UTC))
        terminal.say(f"The old settings, with their comments, are in {copy}.")
    files.rewrite(config.resolve(), text)


def _edited(text: str, name: str, values: Mapping[str, Yaml]) -> str:
    """Return the file with the values in its section, empty if its layout allows no edit."""
    text = f"{text}\n" if not text.endswith("\n") else text
    new = _text({name: values})
    # Only this section is edited, because the others may have YAML that manifests don't allow.
    section = re.search(rf"^({name}:.*\n)(?:[ #\r].*\n|\n)*", text, re.MULTILINE)
    if section is None:
        return text + new
    if not _values(section[0].encode()):  # All its keys are commented out.
        return text[: section.end(1)] + new.partition("\n")[2] + text[section.end(1) :]
    edits = []
    for key, value in values.items():
        verb = edit.Verb.REMOVE if value is None else edit.Verb.PUT
        edits.append(edit.Edit(verb, (name, key), value))
    try:
        changed = edit.edited(section[0].encode(), None, None, edits).decode()
    except edit.EditError:
        return ""
    return text[: section.start()] + changed + text[section.end() :]


def restart(installation: unit.Installation) -> None:
    """Restart the service if it runs."""
    if unit.obstacle(installation):
        terminal.say("If the daemon is running, restart it now.")
    else:
        unit.prepare(installation)
        unit.run("systemctl", "try-restart", "qlop")


def _text(values: Mapping[str, object]) -> str:
    return yaml.safe_dump(values, sort_keys=False, allow_unicode=True)


def _values(content: bytes) -> dict[str, object]:
    source = SourceFile(path="", content=content, size_bytes=len(content))
    return {**settings_yaml.parse(source).values}
