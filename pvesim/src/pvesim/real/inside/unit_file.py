"""Read the unit files of systemd, with their drop-ins and templates."""

import os
import re
import shlex
from collections.abc import Mapping
from pathlib import Path

LOCAL = Path("/etc/systemd/system")
ENABLED = LOCAL / "multi-user.target.wants"
FOLDERS = (LOCAL, Path("/run/systemd/system"), Path("/lib/systemd/system"))
_SUFFIXES = (".service", ".timer", ".socket", ".target", ".path")


def full_name(name: str) -> str:
    """Return the name of a unit with its suffix."""
    name = name if name.endswith(_SUFFIXES) else f"{name}.service"
    return "ssh.service" if name == "sshd.service" else name


class UnitFile:
    """The settings of a unit, as its files have them now. ``path`` is None without a file."""

    def __init__(self, name: str) -> None:
        names = (name, re.sub(r"@.*\.", "@.", name))
        candidates = [folder / one for one in names for folder in FOLDERS]
        self.path = next((path for path in candidates if path.exists()), None)
        self.is_masked = self.path is not None and self.path.is_char_device()
        drop_ins = {
            file.name: file
            for path in reversed(candidates)
            for file in Path(f"{path}.d").glob("*.conf")
        }
        files = [self.path, *(drop_ins[key] for key in sorted(drop_ins))] if self.path else []
        self.text = "\n".join(file.read_text(encoding="utf-8") for file in files)
        instance = name.partition("@")[2].rpartition(".")[0]
        marks = {"%i": instance, "%I": instance, "%n": name, "%t": "/run", "%%": "%"}
        self._values: dict[str, list[str]] = {}
        text = re.sub("%.", lambda mark: marks.get(mark[0], mark[0]), self.text)
        for key, value in _assignments(text):
            self._values[key] = [*self.values(key), value] if value else []

    def values(self, key: str) -> list[str]:
        """Return all values of a setting."""
        return self._values.get(key, [])

    def value(self, key: str, default: str = "") -> str:
        """Return the last value of a setting."""
        return [default, *self.values(key)][-1]

    def seconds(self, key: str, default: float) -> float:
        """Return a setting that is a time span."""
        found = re.fullmatch(r"([\d.]+)(ms|s|min|)", self.value(key))
        return float(found[1]) * {"ms": 0.001, "min": 60}.get(found[2], 1) if found else default

    def meets_conditions(self) -> bool:
        """Return whether the files exist on which the start depends."""
        return all(
            Path(path.lstrip("!")).exists() != path.startswith("!")
            for path in self.values("ConditionPathExists")
        ) and all(
            path.is_file() and path.stat().st_size
            for path in map(Path, self.values("ConditionFileNotEmpty"))
        )

    def environment(self) -> dict[str, str]:
        """Return the environment of the unit's programs."""
        found = {"PATH": os.environ["PATH"]}
        for line in self.values("Environment"):
            found.update(word.partition("=")[::2] for word in shlex.split(line))
        for name in self.values("EnvironmentFile"):
            path = Path(name.lstrip("-"))
            if path.exists() or not name.startswith("-"):
                pairs = _assignments(path.read_text(encoding="utf-8"))
                found.update((key, " ".join(shlex.split(value))) for key, value in pairs)
        return found


def command(line: str, environment: Mapping[str, str]) -> list[str]:
    """Return the words of an ``Exec`` line, with the values of its variables."""
    words = []
    for word in shlex.split(line.lstrip("-+!")):
        if re.fullmatch(r"\$\w+", word):
            words += shlex.split(environment.get(word[1:], ""))
        else:
            words.append(
                re.sub(r"\$(\$)|\$\{(\w+)\}", lambda at: at[1] or environment.get(at[2], ""), word)
            )
    return words


def _assignments(text: str) -> list[tuple[str, str]]:
    return re.findall(r"(?m)^[ \t]*(\w+)[ \t]*=[ \t]*(.*?)[ \t]*$", text.replace("\\\n", " "))
