"""Send requests to PVE with proxmoxer, in threads.

This is the only file that imports proxmoxer, and it undoes some of its effects. proxmoxer has a
timeout of 5 s, returns bodies that are not JSON as data, and follows redirections. It formats
parameters and answers for its log, turns off warnings of urllib3 everywhere, and trusts a CA that
is set in the environment (``REQUESTS_CA_BUNDLE``).
"""

import asyncio
import logging
import math
import secrets
import ssl
import time
import warnings
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from http.client import HTTPException
from typing import Any, override

from requests import PreparedRequest, Request, Response, Session
from urllib3 import HTTPResponse
from urllib3.exceptions import HTTPError

from qlop.adapters.pve.http import no_answer, wire
from qlop.adapters.pve.http.adapter import TrustingAdapter
from qlop.adapters.pve.http.answer import HttpAnswer, NoAnswerError, date_of
from qlop.adapters.settings.connections import ApiSettings
from qlop.ports import Method, PveCall, Upload

# Write the form of an upload as a stream (``PVE/APIServer/AnyEvent.pm``).
#
# PVE needs the length first, ``content`` before the file, and ``Content-Disposition`` as the first
# header of each part. It discards an upload that does not end with the closing boundary.

_FORWARDED_BYTES_PER_S = 2 << 20
_FORWARDING_MAX_S = 3600


class UploadForm:
    """A body for requests. Before each part, ``on_part`` gets the extra seconds that it may take."""

    def __init__(self, call: PveCall, file: Upload, on_part: Callable[[float], None]) -> None:
        boundary = secrets.token_hex(16)
        start = f"--{boundary}\r\nContent-Disposition: form-data; name="
        self._head = (
            f'{start}"content"\r\n\r\n{call.params["content"]}\r\n'
            f'{start}"filename"; filename="{call.params["filename"]}"\r\n'
            "Content-Type: application/octet-stream\r\n\r\n"
        ).encode()
        self._end = f"\r\n--{boundary}--\r\n".encode()
        self._file, self._on_part = file, on_part
        self.headers = {"Content-Type": f"multipart/form-data; boundary={boundary}"}
        self.may_be_complete = False
        self.forwarding_s = min(file.size // _FORWARDED_BYTES_PER_S, _FORWARDING_MAX_S)
        """A proxy may store the whole file before it sends the file to the node."""

    def __len__(self) -> int:
        return len(self._head) + self._file.size + len(self._end)

    def __iter__(self) -> Iterator[bytes]:
        yield self._head
        for part in self._file.parts():
            self._on_part(0)
            yield part
        self._on_part(self.forwarding_s)
        self.may_be_complete = True
        yield self._end


with warnings.catch_warnings():  # The import turns off warnings of urllib3.
    from proxmoxer.backends.https import ProxmoxHTTPApiTokenAuth, ProxmoxHttpSession
    from proxmoxer.core import ProxmoxResource

_CHUNK_BYTES = 1024 * 1024
_SILENCE_S = 300.0
"""A busy backup server may pause a download for a long time."""
_FAILURES = (HTTPError, HTTPException, OSError, ValueError)
"""The errors of requests are of the class ``OSError``."""


class Exchanges:
    """Sends the requests in threads. Each request has a session for itself."""

    def __init__(self, settings: ApiSettings, context: ssl.SSLContext, workers: int) -> None:
        for name in ("proxmoxer.core", "proxmoxer.backends.https"):
            logging.getLogger(name).disabled = True  # It would log parameters, with their secrets.
        self._settings = settings
        self._context = context
        self._threads = ThreadPoolExecutor(workers, thread_name_prefix="pve-api")
        self._sessions: list[_Session] = []
        self._idle: dict[str, list[_Session]] = defaultdict(list)
        """The last session of an endpoint is used first: PVE closes idle connections after 5 s."""

    async def exchange(
        self, authority: str, call: PveCall, timeout_s: float
    ) -> HttpAnswer | NoAnswerError:
        """Send ``call`` to ``authority``, and return the answer or the error."""
        idle = self._idle[authority]
        if not idle:
            idle.append(_Session(self._settings, self._context, authority))
            self._sessions.append(idle[-1])
        session = idle.pop()
        session.adapter.is_aborted = False
        running = self._threads.submit(session.exchange, call, timeout_s)
        running.add_done_callback(lambda _: idle.append(session))
        try:
            return await asyncio.wrap_future(running)
        except asyncio.CancelledError:
            # Otherwise reads from a node that hangs would keep the threads from other calls.
            if call.method is Method.GET and not running.done():
                session.adapter.abort()
            raise

    @contextmanager
    def download(self, authority: str, call: PveCall) -> Iterator[HttpAnswer | Download]:
        """Yield the file that ``call`` asks for, or another answer. At the end, PVE ends its task.

        Raises:
            NoAnswerError: if there is no answer.
        """
        with _Session(self._settings, self._context, authority) as session:
            try:
                response = session.ask(call, _SILENCE_S)
                content_type = response.headers.get("Content-Type", "").lower()
                is_file = content_type.startswith("application/octet-stream")
                refusal = None if is_file and response.status == 200 else _answer(response)
            except _FAILURES as error:
                raise session.failure(call, error) from None
            with closing(response):
                yield refusal or Download(response, authority, call)

    def close(self) -> None:
        """End all requests and threads, and close all connections."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        for session in self._sessions:
            session.adapter.abort()
            session.close()


class Download:
    """A file that PVE sends.

    It has no length, and ends with the connection (``response_stream`` in ``AnyEvent.pm``). So the
    caller must check that it is complete.
    """

    def __init__(self, response: HTTPResponse, authority: str, call: PveCall) -> None:
        self._response = response
        self._authority = authority
        self._call = call

    def read(self, count: int) -> bytes:
        """Return up to ``count`` bytes, or none at the end.

        Raises:
            NoAnswerError: if the connection fails.
        """
        try:
            return self._response.read(count, decode_content=False)
        except _FAILURES as error:
            raise no_answer.lost(self._call, self._authority, error) from None


class _Session(ProxmoxHttpSession):  # type: ignore[misc] # proxmoxer has no types
    """One connection to one endpoint."""

    def __init__(self, settings: ApiSettings, context: ssl.SSLContext, authority: str) -> None:
        super().__init__()
        self._settings = settings
        self._authority = authority
        self._timeout_s = math.inf
        self.trust_env = False  # Do not look for CAs and proxies in the environment.
        self.adapter = TrustingAdapter(context, settings)
        self.mount("https://", self.adapter)

    def exchange(self, call: PveCall, timeout_s: float) -> HttpAnswer | NoAnswerError:
        """Send ``call``, and return the whole answer or the error. This blocks."""

        def extend(extra_s: float) -> None:
            self.adapter.extend(timeout_s + extra_s)

        self.adapter.deadline = time.monotonic() + timeout_s
        form = UploadForm(call, call.upload, extend) if call.upload is not None else None
        try:
            return _answer(self.ask(call, timeout_s, form))
        except _FAILURES as error:
            if self.adapter.sent and form is not None and not form.may_be_complete:
                raise no_answer.interrupted(self._authority, error) from None
            return self.failure(call, error)

    def ask(self, call: PveCall, timeout_s: float, form: UploadForm | None = None) -> HTTPResponse:
        """Send ``call``, and return the start of the answer. A change gets a new connection.

        The server may close an old connection while qlop sends the request. Then it would be
        unknown whether PVE has received the change.
        """
        self._timeout_s = max(0.1, timeout_s)
        self.adapter.sent = False
        if call.is_mutation:
            self.adapter.close()

        user, _, token = self._settings.token_id.partition("!")
        secret = self._settings.token_secret.get_secret_value()
        if not (self._settings.token_id + secret).isprintable():
            raise ValueError("the API token contains a control character")
        self.auth = ProxmoxHTTPApiTokenAuth(user, token, secret, verify_ssl=True)

        url = f"https://{self._authority}/api2/json{call.path}"
        if form is not None:  # proxmoxer would need a file, or all of it in memory.
            return Session.request(self, "POST", url, data=form, headers=form.headers).raw
        resource = ProxmoxResource(base_url=url, session=self, serializer=_Received)
        response: Response = getattr(resource, call.method.name.lower())(**wire.parameters(call))
        return response.raw

    def failure(self, call: PveCall, error: Exception) -> NoAnswerError:
        """Return the error of a request, which says whether it was sent."""
        if self.adapter.sent:
            return no_answer.lost(call, self._authority, error)
        return no_answer.unsent(self._authority, error)

    @override
    def request(self, method: str, url: str, **options: Any) -> _Received:
        return _Received(super().request(method, url, **options))

    @override
    def prepare_request(self, request: Request) -> PreparedRequest:
        """Add the headers and the token. There are no cookies or hooks to merge, and no .netrc."""
        request.headers = {**wire.HEADERS, **request.headers}
        request.auth = self.auth
        return request.prepare()

    @override
    def send(self, request: PreparedRequest, **_: object) -> Response:
        """Send one request. Its base class would also keep cookies, and read redirections.

        A redirection would carry the token to another server, and its body has no limit.
        """
        timeout = (min(wire.CONNECT_TIMEOUT_S, self._timeout_s), self._timeout_s)
        return self.adapter.send(request, timeout=timeout)


def _answer(response: HTTPResponse) -> HttpAnswer:
    headers = {name.lower(): value for name, value in response.headers.itermerged()}
    with closing(response):
        return HttpAnswer(
            status=response.status,
            reason=response.reason or "",
            content_type=headers.get("content-type", "").lower(),
            body=b"".join(_chunks(response)),
            date=date_of(headers.get("date")),
            headers=headers,
        )


def _chunks(response: HTTPResponse) -> Iterator[bytes]:
    """Yield the parts of a body, up to a maximum length.

    Compressed bodies are not unpacked: qlop does not ask for them, and they could contain
    gigabytes.
    """
    length = 0
    for chunk in response.stream(_CHUNK_BYTES, decode_content=False):
        length += len(chunk)
        wire.check_length(length)
        yield chunk


class _Received:
    """An answer for proxmoxer. It returns the raw answer if this seems to be a success.

    proxmoxer formats ``content`` for its log in every call, so this is empty.
    """

    status_code = 200
    content = ""

    def __init__(self, response: Response) -> None:
        self.response = response

    @staticmethod
    def loads(received: _Received) -> Response:
        """Return the raw answer. proxmoxer also uses this class as the serializer."""
        return received.response
