"""Compare the facts of today's code with the record, and apply ``corrections.yaml``."""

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
    """A fact of the record that today's code does not give."""

    story: str
    step: str
    name: str
    recorded: str
    today: str

    @property
    def place(self) -> str:
        return f"{self.story} / {self.step} / {self.name}"

    def __str__(self) -> str:
        return f"{self.place}\n    released: {self.recorded}\n    today: {self.today}"


@dataclass(frozen=True, kw_only=True)
class Exemption:
    """Allows the facts at some places to have one other value."""

    pattern: str
    value: str

    def allows(self, difference: Difference) -> bool:
        expression = ".*".join(map(re.escape, self.pattern.split("*")))
        return difference.today == self.value and bool(re.fullmatch(expression, difference.place))


def entries() -> list[dict]:
    return checked(yaml.safe_load(Path(__file__).with_name("corrections.yaml").read_text()))


def checked(listed: list[dict]) -> list[dict]:
    for entry in listed:
        assert entry.get("concerns"), f"Say what users it concerns: {entry}"
        assert entry.get("gain"), f"Say what users gain: {entry}"
        assert entry.get("step"), f"Say what users do at the upgrade: {entry}"
    return listed


def exemptions() -> list[Exemption]:
    return [
        Exemption(pattern=pattern, value=str(value))
        for entry in entries()
        for pattern, value in entry.get("places", {}).items()
    ]


def differences(story: str, today: Steps) -> Iterator[Difference]:
    """Yield each recorded fact that has changed or is gone. New facts are no differences."""
    for step, facts in records.read(story).items():
        for name, value in facts.items():
            found = today.get(step, {}).get(name, MISSING)
            if found != value:
                yield Difference(story=story, step=step, name=name, recorded=value, today=found)
