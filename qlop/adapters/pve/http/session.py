"""Send changes and guest commands to PVE with proxmoxer, in threads.

This is the only file that imports proxmoxer, and it undoes some of its effects. proxmoxer has a
timeout of 5 s, returns bodies that are not JSON as data, and follows redirections. It formats
parameters and answers for its log, turns off warnings of urllib3 everywhere, and trusts a CA that
is set in the environment (``REQUESTS_CA_BUNDLE``).
"""

import logging
import secrets
import ssl
import threading
import time
import warnings
from collections.abc import Callable, Iterator
from http.client import HTTPException
from typing import Any, override

from requests import ConnectTimeout, RequestException, Response, Session
from urllib3.exceptions import HTTPError

from qlop.adapters.pve.http import no_answer, wire
from qlop.adapters.pve.http.adapter import TrustingAdapter
from qlop.adapters.pve.http.answer import HttpAnswer, NoAnswerError, date_of, utf8_reason
from qlop.adapters.settings.connections import ApiSettings
from qlop.ports import PveCall, Upload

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


# Send changes and guest commands to PVE with proxmoxer, in threads.

with warnings.catch_warnings():  # The import turns off warnings of urllib3.
    from proxmoxer.backends.https import ProxmoxHTTPApiTokenAuth, ProxmoxHttpSession
    from proxmoxer.core import ProxmoxResource

_CHUNK_BYTES = 1024 * 1024


class Exchanges:
    """Sends the requests in the threads. Each thread has one session per endpoint."""

    def __init__(self, settings: ApiSettings, context: ssl.SSLContext) -> None:
        for name in ("proxmoxer.core", "proxmoxer.backends.https"):
            logging.getLogger(name).disabled = True  # It would log parameters, with their secrets.
        self._context = context
        self._pins = settings.fingerprints
        self._token_id, self._secret = settings.token_id, settings.token_secret
        self._of_thread = threading.local()
        self._sessions: list[_Session] = []

    def exchange(
        self, authority: str, call: PveCall, timeout_s: float
    ) -> HttpAnswer | NoAnswerError:
        """Send ``call`` to ``authority``, and return the answer or the error."""
        session = self._session(authority)
        user, _, token = self._token_id.partition("!")
        secret = self._secret.get_secret_value()
        session.auth = ProxmoxHTTPApiTokenAuth(user, token, secret, verify_ssl=True)
        session.begin(call, time.monotonic() + timeout_s)
        url = f"https://{authority}/api2/json{call.path}"
        resource = ProxmoxResource(base_url=url, session=session, serializer=_Received)
        send = getattr(resource, call.method.name.lower())

        def extend(extra_s: float) -> None:
            session.adapter.extend(timeout_s + extra_s)

        form = UploadForm(call, call.upload, extend) if call.upload is not None else None
        try:
            if form is not None:
                return session.upload(url, form, timeout_s)
            answer: HttpAnswer = send(**wire.parameters(call))
        except (RequestException, HTTPError, HTTPException, OSError, ValueError) as error:
            if session.adapter.sent and form is not None and not form.may_be_complete:
                raise no_answer.interrupted(authority, error) from None
            if session.adapter.sent:
                return no_answer.lost(call, authority, error)
            is_late = isinstance(error, ConnectTimeout)
            return no_answer.unsent(
                authority, no_answer.ConnectTimeoutError() if is_late else error
            )
        return answer

    def close(self) -> None:
        """End all requests, and close all connections."""
        for session in self._sessions:
            session.adapter.abort()
            session.close()

    def _session(self, authority: str) -> _Session:
        sessions: dict[str, _Session] = self._of_thread.__dict__.setdefault("sessions", {})
        if authority not in sessions:
            session = _Session(TrustingAdapter(self._context, self._pins))
            sessions[authority] = session
            self._sessions.append(session)
        return sessions[authority]


_AS_SENT: dict[str, Any] = {"allow_redirects": False, "stream": True}
"""A redirection would carry the token to another server."""


class _Session(ProxmoxHttpSession):  # type: ignore[misc] # proxmoxer has no types
    """The connections of one thread to one endpoint."""

    def __init__(self, adapter: TrustingAdapter) -> None:
        super().__init__()
        self.trust_env = False  # Ignore CAs and proxies of the environment, and .netrc.
        self.adapter = adapter
        self.mount("https://", adapter)
        self.headers.update(wire.HEADERS)

    def begin(self, call: PveCall, deadline: float) -> None:
        """Prepare one request. A change gets a new connection.

        The server may close an old connection while qlop sends the request. Then it would be
        unknown whether PVE has received the change.
        """
        self.adapter.deadline = deadline
        self.adapter.sent = False
        if call.is_mutation:
            self.adapter.forget_connections()

    @override
    def request(
        self, method: str, url: str, data: object = None, params: object = None, **_: object
    ) -> _Received:
        left_s = max(0.1, self.adapter.deadline - time.monotonic())
        response: Response = super().request(
            method,
            url,
            params=params,
            data=data,
            timeout=(min(wire.CONNECT_TIMEOUT_S, left_s), left_s),
            **_AS_SENT,
        )
        return _Received(_answer(response))

    def upload(self, url: str, form: UploadForm, timeout_s: float) -> HttpAnswer:
        """Send a form as a stream. proxmoxer would need a file, or all of it in memory."""
        response = Session.request(
            self,
            "POST",
            url,
            data=form,
            headers=form.headers,
            timeout=(wire.CONNECT_TIMEOUT_S, timeout_s),
            **_AS_SENT,
        )
        return _answer(response)


def _answer(response: Response) -> HttpAnswer:
    with response:
        return HttpAnswer(
            status=response.status_code,
            reason=utf8_reason(response.reason),
            content_type=response.headers.get("Content-Type", "").lower(),
            body=b"".join(_chunks(response)),
            date=date_of(response.headers.get("Date")),
            headers=dict(response.headers.lower_items()),
        )


def _chunks(response: Response) -> Iterator[bytes]:
    """Yield the parts of a body, up to a maximum length.

    Compressed bodies are not unpacked: qlop does not ask for them, and they could contain
    gigabytes.
    """
    length = 0
    for chunk in response.raw.stream(_CHUNK_BYTES, decode_content=False):
        length += len(chunk)
        wire.check_length(length)
        yield chunk


class _Received:
    """An answer for proxmoxer. It returns the raw answer if this seems to be a success.

    proxmoxer formats ``content`` for its log in every call, so this is empty.
    """

    status_code = 200
    content = ""

    def __init__(self, answer: HttpAnswer) -> None:
        self.answer = answer

    @staticmethod
    def loads(response: _Received) -> HttpAnswer:
        """Return the raw answer. proxmoxer also uses this class as the serializer."""
        return response.answer
