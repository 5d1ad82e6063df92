"""A parser with a valid example."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property

import orjson

from qlop.ports import Json

_TOKEN = re.compile(r"[^\W_]+|.", re.DOTALL)


@dataclass(frozen=True)
class Parser:
    """``errors`` are those that its callers expect. It never gets more than ``limit`` characters."""

    parse: Callable[[str], object]
    example: str
    errors: tuple[type[Exception], ...] = ()
    limit: int = 16 * 1024**2

    @cached_property
    def tokens(self) -> tuple[str, ...]:
        """Return the words and the other characters of the example."""
        return tuple(_TOKEN.findall(self.example))

    def feed(self, text: str) -> None:
        try:
            self.parse(text[: self.limit])
        except self.errors:
            return


def as_bytes(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


def of_json(parse: Callable[[Json], object], example: Json, *errors: type[Exception]) -> Parser:
    text = orjson.dumps(example).decode()
    return Parser(lambda t: parse(orjson.loads(t)), text, (orjson.JSONDecodeError, *errors))
