"""Compare the facts of today's code with a record, and apply ``corrections.yaml``."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.released import records
from tests.released.script import Steps

MISSING = "missing"


@dataclass(frozen=True, kw_only=True)
class Difference:
    """A fact of a record that today's code does not give."""

    release: str
    story: str
    step: str
    name: str
    recorded: str
    today: str

    @property
    def place(self) -> str:
        return f"{self.story} / {self.step} / {self.name}"

    def __str__(self) -> str:
        return f"{self.place}\n    {self.release}: {self.recorded}\n    today: {self.today}"


@dataclass(frozen=True, kw_only=True)
class Exemption:
    """Allows the facts of a release at some places to have one other value."""

    release: str
    pattern: str
    value: str

    def allows(self, difference: Difference) -> bool:
        expression = ".*".join(map(re.escape, self.pattern.split("*")))
        if self.release != difference.release or not re.fullmatch(expression, difference.place):
            return False
        if not self.value.startswith("as "):
            return difference.today == self.value
        other = records.read(self.value.removeprefix("as "), difference.story)
        return difference.today == other[difference.step].get(difference.name, MISSING)


def entries() -> list[dict]:
    return yaml.safe_load(Path(__file__).with_name("corrections.yaml").read_text())


def exemptions() -> list[Exemption]:
    return [
        Exemption(release=release, pattern=pattern, value=str(value))
        for entry in entries()
        for release, places in entry.get("differs from", {}).items()
        for pattern, value in places.items()
    ]


def differences(release: str, story: str, today: Steps) -> Iterator[Difference]:
    """Yield each recorded fact that has changed or is gone. New facts are no differences."""
    for step, facts in records.read(release, story).items():
        for name, value in facts.items():
            found = today.get(step, {}).get(name, MISSING)
            if found != value:
                yield Difference(
                    release=release, story=story, step=step, name=name, recorded=value, today=found
                )
