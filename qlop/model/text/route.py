"""Define a route of the daemon as a function from a ``View`` to a document and its text."""

from collections.abc import Callable, Mapping, Sequence

from qlop.model.text.json_value import Plain
from qlop.model.text.line import Line


class NoAnswerError(Exception):
    """The error of a route that has no answer, with the HTTP status and its text.

    Without a text, the daemon says why it is not ready.
    """

    def __init__(self, code: int, text: str = "", *, remedy: str = "") -> None:
        self.code, self.message, self.remedy = code, text.strip(), remedy
        self.text = f"{self.message}; {remedy}\n" if remedy else text


Answer = tuple[Plain, Sequence[Line]]
LateAnswer = tuple[Callable[[], Plain], Sequence[Line] | Callable[[], Sequence[Line]]]
"""An answer with large parts. Each is made only for a request that needs it."""
Handler = Callable[..., Answer | LateAnswer]
"""Receives the view, and the values in the path by name. For a POST also ``sent`` and ``by``."""
Routes = Mapping[str, Handler]
"""The keys are a method and a path: ``GET /dumps/{name}``."""


def made[Part](part: Part | Callable[[], Part]) -> Part:
    """Return the document or the lines of either kind of answer."""
    return part() if callable(part) else part
