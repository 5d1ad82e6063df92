"""Read the data or the error from an HTTP answer.

Pure. Other answers are never treated as data: the error page of a proxy, the web interface of PVE,
a login page of a network, or an incomplete document.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import lru_cache

import orjson

from qlop.ports import ErrorKind, Json, PortError, PveCall, port_error


@dataclass(frozen=True, slots=True, kw_only=True)
class HttpAnswer:
    """An HTTP answer. ``reason`` is from the status line, ``content_type`` is lower case."""

    status: int
    reason: str
    content_type: str
    body: bytes
    date: datetime | None = None
    """When it was sent, by the clock of the node that answered."""


@lru_cache(maxsize=4)
def date_of(header: str | None) -> datetime | None:
    """Return the time in a ``Date`` header, None if it is missing or invalid."""
    try:
        found = parsedate_to_datetime(header or "")
    except (ValueError, OverflowError):
        return None
    return found if found.tzinfo is not None else None


class NoAnswerError(PortError):
    """PVE did not answer. The kind is ``AMBIGUOUS`` if it may have received a change."""


def data_of(call: PveCall, answer: HttpAnswer, authority: str) -> Json:
    """Return the ``data`` of a successful answer.

    Raises:
        NoAnswerError: if the answer does not come from PVE.
        PortError: if PVE answered with an error.
    """
    if "html" in answer.content_type or answer.body.lstrip()[:1] == b"<":
        problem = (
            "answered with an HTML page: check that this is the API port of PVE, and not a proxy"
        )
        raise _not_pve(call, answer, f"{authority} {problem}")
    if 300 <= answer.status < 400:
        problem = (
            f"answered with a redirection (HTTP {answer.status}): check that it is not a proxy"
        )
        raise _not_pve(call, answer, f"{authority} {problem}")
    document = _document(answer.body)
    if answer.status >= 400:
        raise port_error(
            call,
            status=answer.status,
            reason=_message(document or {}, answer.reason),
            fields=_fields(document or {}),
        )
    if document is None or "data" not in document:
        start = answer.body[:60].decode("utf-8", "replace")
        raise _not_pve(call, answer, f"{authority} did not answer with JSON of PVE: {start!r}")
    return document["data"]


def utf8_reason(reason: str | None) -> str:
    """Return the text of a status line. PVE uses UTF-8, but ``http.client`` reads Latin-1."""
    text = reason or ""
    try:
        return text.encode("latin-1").decode("utf-8")
    except (UnicodeEncodeError, UnicodeDecodeError):
        return text


def _document(body: bytes) -> dict[str, Json] | None:
    try:
        document = orjson.loads(body)
    except orjson.JSONDecodeError:
        return None
    return document if isinstance(document, dict) else None


def _message(document: Mapping[str, Json], reason: str) -> str:
    """Return PVE's error. The status line has only its first line (pve-http-server #6503)."""
    message = document.get("message")
    return message.strip() if isinstance(message, str) and message.strip() else reason


def _fields(document: Mapping[str, Json]) -> Mapping[str, str]:
    errors = document.get("errors")
    if not isinstance(errors, dict):
        return {}
    return {name: str(text).strip() for name, text in errors.items()}


def _not_pve(call: PveCall, answer: HttpAnswer, message: str) -> NoAnswerError:
    kind = ErrorKind.AMBIGUOUS if call.is_mutation else ErrorKind.TRANSIENT
    return NoAnswerError(kind, message, status=answer.status)
