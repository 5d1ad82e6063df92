"""Read the data or the error from an HTTP answer.

Pure. Other answers are never treated as data: the error page of a proxy, the web interface of PVE,
a login page of a network, or an incomplete document.
"""

from collections.abc import Mapping
from dataclasses import field
from datetime import datetime
from email.utils import parsedate_to_datetime
from functools import lru_cache
from http.client import responses

import orjson

from qlop.model.value_class import value_class
from qlop.ports import ErrorKind, Json, PortError, PveCall, port_error

TOO_LARGE = 413
_NOT_FORWARDED = frozenset({401, 407, 408, 411, 414, 429, 431})
"""A proxy has not accepted the request. Other errors may come after PVE has carried it out: 403 from
a filter for answers, or 404 for a missing error page."""
_WITHOUT_JSON = frozenset({400, 401, 403, 500, 501, 506})
"""The errors that pveproxy itself sends as text (``PVE/APIServer/AnyEvent.pm``)."""
_BETWEEN_NODES = range(595, 600)
_TEXT_REMOVED = (
    "a proxy has removed the text of PVE's error. Upgrade to PVE 8.4 or later, or write the"
    " nodes themselves into api.endpoints"
)


@value_class
class HttpAnswer:
    """An HTTP answer. ``reason`` is from the status line, ``content_type`` is lower case."""

    status: int
    reason: str
    content_type: str
    body: bytes
    date: datetime | None = None
    """When it was sent, by the clock of the node that answered."""
    headers: Mapping[str, str] = field(default_factory=dict, repr=False)
    """The headers by their names in lower case."""


@lru_cache(maxsize=4)
def date_of(header: str | None) -> datetime | None:
    """Return the time in a ``Date`` header, None if it is missing or invalid."""
    try:
        found = parsedate_to_datetime(header or "")
    except ValueError, OverflowError:
        return None
    return found if found.tzinfo is not None else None


class NoAnswerError(PortError):
    """PVE did not answer. The kind is ``AMBIGUOUS`` if it may have received a change."""


class UnsentError(NoAnswerError):
    """The request has certainly not reached PVE, so another endpoint may get it."""


def data_of(call: PveCall, answer: HttpAnswer, authority: str) -> Json:
    """Return the ``data`` of a successful answer.

    Raises:
        NoAnswerError: if the answer does not come from PVE.
        PortError: if PVE answered with an error.
    """
    if "html" in answer.content_type or answer.body.lstrip()[:1] == b"<":
        problem = (
            "answered with an HTML page: check that this is the API port of PVE, or a proxy that"
            f" reaches its node (HTTP {answer.status})"
        )
        raise _not_pve(call, answer, authority, problem)
    if 300 <= answer.status < 400:
        problem = (
            f"answered with a redirection (HTTP {answer.status}): check that it is not a proxy"
        )
        raise _not_pve(call, answer, authority, problem)
    document = _document(answer.body)
    if answer.status >= 400:
        if not _is_error_of_pve(answer, document or {}):
            problem = (
                f"answered with HTTP {answer.status}, which is not from PVE: check the proxy at"
                " this address, and the node behind it"
            )
            raise _not_pve(call, answer, authority, problem)
        raise port_error(
            call,
            status=answer.status,
            reason=_message(document or {}, answer),
            fields=_fields(document or {}),
        )
    if document is None or "data" not in document:
        start = answer.body[:60].decode("utf-8", "replace")
        if start.startswith("{"):  # A cut configuration may begin with a secret variable.
            start = start.partition("=")[0]
        raise _not_pve(call, answer, authority, f"did not answer with JSON of PVE: {start!r}")
    return document["data"]


def _document(body: bytes) -> dict[str, Json] | None:
    try:
        document = orjson.loads(body)
    except orjson.JSONDecodeError:
        return None
    return document if isinstance(document, dict) else None


def _is_error_of_pve(answer: HttpAnswer, document: Mapping[str, Json]) -> bool:
    """Return whether an error has a sign of PVE.

    No sign passes all proxies: nginx replaces the header ``Server``, and Caddy the status line.
    PVE refuses a token without a body, and asks for no other login.
    """
    return (
        "data" in document
        or "pve-api-daemon" in answer.headers.get("server", "")
        or answer.status in _BETWEEN_NODES
        or (answer.status in _WITHOUT_JSON and _has_own_reason(answer))
        or (answer.status == 401 and not answer.body and "www-authenticate" not in answer.headers)
    )


def _has_own_reason(answer: HttpAnswer) -> bool:
    return answer.reason.lower() not in {"", responses.get(answer.status, "").lower()}


def _message(document: Mapping[str, Json], answer: HttpAnswer) -> str:
    """Return PVE's error. Before pve-http-server 5.2.0, only the status line has it."""
    message = document.get("message")
    if isinstance(message, str) and message.strip():
        return message.strip()
    if _has_own_reason(answer):
        return answer.reason
    text = "" if document else answer.body.decode("utf-8", "replace").strip().partition("\n")[0]
    return text or (_TEXT_REMOVED if answer.status == 500 else answer.reason)


def _fields(document: Mapping[str, Json]) -> Mapping[str, str]:
    errors = document.get("errors")
    if not isinstance(errors, dict):
        return {}
    return {name: str(text).strip() for name, text in errors.items()}


def _not_pve(call: PveCall, answer: HttpAnswer, authority: str, problem: str) -> NoAnswerError:
    """Return the error without its status: callers take 501 or 403 for a fact about PVE."""
    if answer.status == TOO_LARGE:
        message = (
            f"the request is too large for the proxy at {authority} (HTTP {TOO_LARGE}). Raise its"
            " limit; in nginx, write `client_max_body_size 0;`"
        )
        return UnsentError(ErrorKind.INVALID, message, status=TOO_LARGE)
    if answer.status in _NOT_FORWARDED:
        return UnsentError(ErrorKind.TRANSIENT, f"{authority} {problem}")
    kind = ErrorKind.AMBIGUOUS if call.is_mutation else ErrorKind.TRANSIENT
    return NoAnswerError(kind, f"{authority} {problem}")
