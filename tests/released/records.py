"""Read and write the record of one story.

A record has one line for each fact and value, with the numbers of the steps in which it was seen.
"""

import functools
import hashlib
import json
from pathlib import Path

from tests.released.script import Steps

RECORDS = Path(__file__).with_name("records")


def release() -> str:
    """Return the version of the last release, which has written the record."""
    (folder,) = RECORDS.iterdir()
    return folder.name


def as_numbers(version: str) -> tuple[int, ...]:
    return tuple(map(int, version.split(".")))


def file_of(version: str, story: str) -> Path:
    return RECORDS / version / f"{story}.txt"


@functools.cache
def read(story: str) -> Steps:
    file = file_of(release(), story)
    assert file.exists(), f"{release()} has not played {story}. Run scripts/record-release."
    return steps_in(file.read_text())


def text_of(steps: Steps, commit: str) -> str:
    seen: dict[tuple[str, str], list[int]] = {}
    for number, facts in enumerate(steps.values()):
        for fact in facts.items():
            seen.setdefault(fact, []).append(number)
    lines = [json.dumps({"commit": commit, "steps": list(steps)})]
    for (name, value), numbers in sorted(seen.items()):
        lines.append(f"{name}\t{value}\t{' '.join(map(str, numbers))}")
    content = "\n".join(lines) + "\n"
    return f"{_seal(content)}\n{content}"


def steps_in(text: str) -> Steps:
    seal, _, content = text.partition("\n")
    assert seal == _seal(content), "This record was edited. Run scripts/record-release instead."
    head, *lines = content.splitlines()
    titles = json.loads(head)["steps"]
    steps: Steps = {title: {} for title in titles}
    for line in lines:
        name, value, numbers = line.split("\t")
        for number in numbers.split():
            steps[titles[int(number)]][name] = value
    return steps


def _seal(content: str) -> str:
    return f"# Do not edit. sha256 {hashlib.sha256(content.encode()).hexdigest()}"
