"""Keep the report of a gateway in a file, which qlop reads through the guest agent."""

import json
import os
import sys
import time
from collections import deque
from pathlib import Path
from typing import Any

FOLDER = Path("/var/lib/qlop-guest")

EVENTS_KEPT = 500
"""qlop reads the whole file each time. The journal of the guest has all events."""

START_S = 60.0
"""How long a program may take until it works."""

BYTES_MAX = 1024**2

_FORM = {
    "at": int,
    "error": str,
    "events": {"run": str, "number": int, "at": int, "event": str},
    "peers": {"key": str, "name": str, "has_access": bool, "seen_at": int, "client": str},
    "causes": {"address": str, "rule": int, "path": str, "field": str, "count": int},
}
"""The values that programs read again: the type of each, or the fields of the rows of a list."""


class Report:
    """The report of a running program. Events of earlier runs stay in it."""

    def __init__(self, name: str) -> None:
        self._path = FOLDER / f"{name}.json"
        self.previous = read(name)
        self._events = deque(self.previous.get("events", ()), maxlen=EVENTS_KEPT)
        self._run, self._number = os.urandom(6).hex(), 0

    def add_event(self, event: str, **facts: object) -> None:
        """Add an event. Its number lets qlop notice events that it has missed."""
        self._number += 1
        head = {"run": self._run, "number": self._number, "at": int(time.time()), "event": event}
        self._events.append(head | facts)
        log(json.dumps(head | facts))

    def save(self, error: str, **facts: object) -> None:
        """Replace the file. A full disk does not stop the program: qlop notices the old report."""
        document = {"at": time.time(), "error": error[:300], "events": [*self._events], **facts}
        new = self._path.with_suffix(".new")
        try:
            FOLDER.mkdir(parents=True, exist_ok=True)
            new.touch(mode=0o600)
            new.write_text(json.dumps(document), encoding="ascii")
            new.replace(self._path)
        except OSError as failure:
            log(f"The report can't be saved: {failure}")


def read(name: str) -> dict[str, Any]:
    """Return the last report of a program. It is empty if the file is missing or damaged."""
    try:
        with (FOLDER / f"{name}.json").open("rb") as stream:
            return parse(stream.read(BYTES_MAX))
    except OSError:
        return {}


def parse(text: bytes) -> dict[str, Any]:
    """Return the valid parts of a report. Another part would stop the program at each start."""
    try:
        found = dict(json.loads(text))
    except (ValueError, TypeError, RecursionError):
        return {}
    valid: dict[str, Any] = {}
    for name, form in _FORM.items():
        value = found.get(name)
        if isinstance(form, dict) and isinstance(value, list):
            valid[name] = [row for row in value if _fits(row, form)]
        elif isinstance(form, type) and _fits(value, form):
            valid[name] = value
    return valid


def _fits(value: object, form: object) -> bool:
    if isinstance(form, dict):
        return isinstance(value, dict) and all(_fits(value.get(key), form[key]) for key in form)
    if form is int:
        return isinstance(value, int | float) and 0 <= value < 2**53
    return type(value) is form


def await_start(name: str, period_s: float) -> str:
    """Wait until a program works. Return its error if it does not, else an empty text."""
    deadline, error = time.monotonic() + START_S, f"qlop-{name}.service does not run"
    while error and time.monotonic() < deadline:
        found = read(name)
        if abs(time.time() - found.get("at", 0)) <= 2 * period_s:
            error = found.get("error", error)
        time.sleep(0.1)
    return error


def log(text: str) -> None:
    """Write a line to the journal of the guest."""
    sys.stderr.write(f"{text}\n")
