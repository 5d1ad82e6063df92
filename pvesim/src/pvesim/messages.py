"""Define requests, responses and errors of the simulated API.

``SimRequest`` and ``SimResponse`` are decoded HTTP messages. ``http.proxy`` converts them from and
to bytes, ``lab`` from and to Python values.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import override

import orjson

from pvesim.outside import Json

Row = dict[str, Json]
"""One object in an answer."""


@dataclass(slots=True, kw_only=True)  # Not frozen: each call makes one, and that is slow.
class SimRequest:
    """An API call as the proxy of a node receives it.

    ``path`` is the decoded path below ``/api2/json``. ``params`` are the decoded query and body.
    ``node`` is the contacted node (empty: the first node that is up). ``waited_s`` is how long the
    call has already waited for a lock. ``upload`` is the content of an uploaded file.
    """

    method: str
    path: str
    params: Mapping[str, Json] = field(default_factory=dict)
    authorization: str | None = None
    node: str = ""
    waited_s: float = 0.0
    upload: bytes = b""


@dataclass(slots=True, kw_only=True)
class SimResponse:
    """The answer of a node.

    ``delay_s`` is the simulated time until the answer. ``encoded`` is the JSON text of ``data``,
    for large lists. ``blocked`` means that there is no answer yet, because the call waits for a
    lock: repeat it a little later with a higher ``waited_s``. ``empty`` answers have no body (401,
    595). ``lost`` answers never reach the client, although the call was carried out. ``half``
    answers are cut in the middle of the body. ``hops`` are the ``Connection`` headers of the
    daemons that passed the answer on. ``file`` is the name of an answer that is a file, and
    ``content`` its text. A stream has ``content`` too, but no length: it ends with the connection.
    """

    status: int = 200
    reason: str = "OK"
    data: Json = None
    encoded: bytes | None = None
    errors: Mapping[str, str] | None = None
    message: str | None = None
    extra: Mapping[str, Json] = field(default_factory=dict)
    delay_s: float = 0.0
    blocked: bool = False
    empty: bool = False
    lost: bool = False
    half: bool = False
    hops: tuple[str, ...] = ()
    file: str = ""
    content: bytes = b""
    is_stream: bool = False

    def body(self) -> bytes:
        """Return the body of the HTTP answer."""
        if self.empty or self.file or self.is_stream:
            return self.content
        head: Row = dict(self.extra)
        if self.errors is not None:
            head["errors"] = dict(self.errors)
        if self.message is not None:
            head["message"] = self.message
        if self.encoded is None:
            head["data"] = self.data
            return orjson.dumps(head)
        if not head:
            return b'{"data":' + self.encoded + b"}"
        return orjson.dumps(head)[:-1] + b',"data":' + self.encoded + b"}"

    def value(self) -> Json:
        """Return ``data`` as a client decodes it. Each call returns a new copy."""
        data: Json = orjson.loads(
            self.encoded if self.encoded is not None else orjson.dumps(self.data)
        )
        return data


def extjs(response: SimResponse) -> SimResponse:
    """Return the answer in the format ``extjs``: always status 200, with a field ``success``."""
    if response.status == 200:
        return replace(response, extra={**response.extra, "success": 1})
    status: Json = str(response.status) if response.errors else response.status
    return replace(
        response,
        status=200,
        reason="OK",
        empty=False,
        extra={**response.extra, "success": 0, "status": status},
    )


class PvesimError(Exception):
    """The simulator can't do what was requested. The message is for users."""


class ScriptError(PvesimError, ValueError):
    """A command of ``pvesim do`` is unknown, or names something that does not exist."""


class ApiError(Exception):
    """An API call fails with an error status.

    ``text`` is the text of a Perl ``die``. PVE puts its first line into the reason phrase, and all
    of it, with a newline, into ``message``. Some errors of the server itself are ``bare`` (without
    the newline) or ``empty`` (without a JSON body).
    """

    def __init__(
        self,
        text: str,
        *,
        status: int = 500,
        errors: Mapping[str, str] | None = None,
        delay_s: float = 0.0,
        empty: bool = False,
        bare: bool = False,
    ) -> None:
        super().__init__(text)
        self.text = text
        self.status = status
        self.errors = errors
        self.delay_s = delay_s
        self.empty = empty
        self.bare = bare

    @override
    def __str__(self) -> str:
        return self.text

    def response(self) -> SimResponse:
        """Return the answer for this error."""
        message = self.text.rstrip("\n")
        if not self.bare:
            message += "\n"
        return SimResponse(
            status=self.status,
            reason=self.text.split("\n", 1)[0],
            errors=self.errors,
            message=None if self.empty else message,
            delay_s=self.delay_s,
            empty=self.empty,
        )


def bad_parameters(errors: Mapping[str, str]) -> ApiError:
    """Return the error for invalid parameters."""
    return ApiError("Parameter verification failed.", status=400, errors=errors)


class TaskError(Exception):
    """A task fails. The text becomes its exit status."""


class LockWait(Exception):  # noqa: N818 - not an error: the call is repeated
    """The call waits for a lock that is held."""
