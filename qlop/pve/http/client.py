"""Call the PVE API with proxmoxer: in threads, with time limits, on several endpoints.

This is the only file that imports proxmoxer, and it undoes some of its effects. proxmoxer has a
timeout of 5 s, returns bodies that are not JSON as data, and follows redirections. It formats
parameters and answers for its log, turns off warnings of urllib3 everywhere, and trusts a CA that
is set in the environment (``REQUESTS_CA_BUNDLE``).

Reads are repeated, changes never. A change is sent once, on a new connection, to the first
endpoint that accepts a connection. If the answer to a change is lost, the error is ``AMBIGUOUS``:
only the state of the cluster shows whether PVE made the change.
"""

import asyncio
import errno
import logging
import os
import random
import threading
import time
import warnings
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from functools import partial
from http.client import HTTPException
from typing import Any

import structlog
import tenacity
from requests import RequestException, Response, Session
from typing_extensions import override
from urllib3.exceptions import HTTPError

from qlop.model.observed.reading import Known
from qlop.model.pauses import grown
from qlop.ports import ErrorKind, Json, Method, PortError, PveApi, PveCall, Scalar
from qlop.pve.calls import read_calls
from qlop.pve.http import no_answer, tls
from qlop.pve.http.answer import HttpAnswer, NoAnswerError, data_of, date_of, utf8_reason
from qlop.pve.http.endpoints import REST_MAX_S, Endpoints
from qlop.pve.http.mask_answer import AnswerMasker
from qlop.pve.http.upload_form import UploadForm
from qlop.pve.parsers import parse_resources
from qlop.settings.connections import ApiSettings

with warnings.catch_warnings():  # The import turns off warnings of urllib3.
    from proxmoxer.backends.https import ProxmoxHTTPApiTokenAuth, ProxmoxHttpSession
    from proxmoxer.core import ProxmoxResource

WORKERS = 8
"""pveproxy and pvedaemon have three workers each, so more threads would only wait."""
CONNECT_TIMEOUT_S = 5.0
READ_ATTEMPTS = 3
READ_RETRY_FIRST_S = 0.25
MUTATION_MARGIN_S = 5.0
"""pveproxy waits 30 s for another node, and then reports that. qlop waits for this report."""
BODY_BYTES_MAX = 16 * 1024 * 1024
"""The list of 10,000 guests has about 4 MiB. Each worker may hold one such answer."""
_CHUNK_BYTES = 1024 * 1024
_STATUS_ROUTE = read_calls.cluster_status().route

CallHook = Callable[[str, Method, int, float], None]
"""Receives route, method, HTTP status (0: no answer) and seconds of each request."""

log = structlog.get_logger(__name__)


class ProxmoxerApi(PveApi):
    """The PVE API of a real cluster. It must be closed.

    If a call is cancelled, its thread continues until its own time limit. So it is unknown whether
    PVE makes a cancelled change.
    """

    def __init__(
        self,
        settings: ApiSettings,
        *,
        on_call: CallHook | None = None,
        jitter: Callable[[], float] = random.random,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        """Prepare the client. Nothing is sent yet.

        Raises:
            OSError: if the CA file can't be read or contains no certificate.
        """
        for name in ("proxmoxer.core", "proxmoxer.backends.https"):
            logging.getLogger(name).disabled = True  # It would log parameters, with their secrets.
        self._timeout_s = settings.timeout.total_seconds()
        self._masker = AnswerMasker(settings.token_secret.get_secret_value())
        self._secret = settings.token_secret
        self._exchanges = _Exchanges(settings)
        self.endpoints = Endpoints(endpoint.authority for endpoint in settings.endpoints)
        self._pool = ThreadPoolExecutor(WORKERS, thread_name_prefix="pve-api")
        self._is_closed = False
        self._on_call = on_call
        self.on_date: Callable[[str, datetime], None] | None = None
        """Receives the endpoint of each answer, and the time of the answer by its clock."""
        self._jitter = jitter
        self._monotonic = monotonic
        self._trial: asyncio.Event | None = None
        """Exists while one call tests an endpoint after an outage. It is set after this call."""

    def close(self) -> None:
        """End all calls and threads."""
        self._is_closed = True
        self._pool.shutdown(wait=False, cancel_futures=True)
        self._exchanges.close()

    @override
    async def call(self, call: PveCall) -> Json:
        if call.is_mutation:
            return await self._attempt(call, self._timeout_s + MUTATION_MARGIN_S)
        attempts = tenacity.AsyncRetrying(
            stop=tenacity.stop_after_attempt(READ_ATTEMPTS),
            wait=self._pause_s,
            retry=tenacity.retry_if_exception(_is_worth_repeating),
            reraise=True,
        )
        try:
            async with asyncio.timeout(READ_ATTEMPTS * self._timeout_s):
                return await attempts(self._attempt, call, self._timeout_s)
        except TimeoutError:
            message = f"{call.route}: no answer within {READ_ATTEMPTS * self._timeout_s:.0f} s"
            raise PortError(ErrorKind.TRANSIENT, message) from None

    def _pause_s(self, state: tenacity.RetryCallState) -> float:
        """Return the time until the next attempt. It grows, and has a random part."""
        pause_s = grown(READ_RETRY_FIRST_S, REST_MAX_S, state.attempt_number - 1)
        return pause_s * (0.5 + self._jitter())

    async def _attempt(self, call: PveCall, timeout_s: float) -> Json:
        """Try one endpoint after the other until one answers."""
        errors: list[PortError] = []
        for authority in await self._candidates():
            result = await self._try(authority, call, timeout_s)
            if not isinstance(result, PortError):
                return result
            if not isinstance(result, NoAnswerError) or result.kind is ErrorKind.AMBIGUOUS:
                raise result
            errors.append(result)
        if errors:
            message = "; ".join(error.message for error in errors)
            raise PortError(errors[-1].kind, message, status=errors[-1].status)
        wait_s = self.endpoints.reopens_in_s(self._monotonic())
        raise _CircuitOpenError(
            ErrorKind.TRANSIENT,
            f"PVE API calls are paused for another {wait_s:.0f} s: {self.endpoints.errors()}",
        )

    async def _candidates(self) -> tuple[str, ...]:
        """Return the endpoints to try.

        If a call is testing an endpoint after an outage, this waits for its result. Otherwise,
        only this call would succeed in the first cycle after the outage.
        """
        found = self.endpoints.candidates(self._monotonic())
        if found or self._trial is None:
            return found
        await self._trial.wait()
        return self.endpoints.candidates(self._monotonic())

    async def _try(self, authority: str, call: PveCall, timeout_s: float) -> Json | PortError:
        """Return the answer of one endpoint. During a test after an outage, other calls wait."""
        trial = asyncio.Event()
        if self.endpoints.claim(authority, self._monotonic(), timeout_s):
            self._trial = trial
        try:
            result = await self._send(authority, call, timeout_s)
            self._note(authority, call, result)
        finally:
            trial.set()
            if self._trial is trial:
                self._trial = None
        return result

    def _note(self, authority: str, call: PveCall, result: Json | PortError) -> None:
        """Note whether the endpoint has answered, and whether it has a quorum. Log changes."""
        now = self._monotonic()
        if isinstance(result, NoAnswerError):
            if self.endpoints.failed(authority, str(result), now):
                errors = self.endpoints.errors()
                log.warning("PVE API does not answer; pausing calls", error=errors)
            return
        if self.endpoints.answered(authority):
            log.info("PVE API answers again", endpoint=authority)
        if call.route == _STATUS_ROUTE and not isinstance(result, PortError):
            status = parse_resources.parse_cluster_status(result)
            if isinstance(status, Known):
                self.endpoints.note_quorum(authority, now, quorate=status.value.quorate)

    async def _send(self, authority: str, call: PveCall, timeout_s: float) -> Json | PortError:
        """Send one request in a thread, and return its answer.

        The time limit does not include the wait for a free thread. Each step of a request has a
        time limit, and the whole answer too, so every thread becomes free again.
        """
        if self._is_closed:  # A request of a command may still be running when the daemon stops.
            raise PortError(ErrorKind.TRANSIENT, "qlop is stopping")
        started = time.monotonic()
        self._masker.add(self._secret.get_secret_value())
        answer = await asyncio.wrap_future(
            self._pool.submit(self._exchanges.exchange, authority, call, timeout_s)
        )
        result = self._result(call, answer, authority)
        if self.on_date is not None and isinstance(answer, HttpAnswer) and answer.date is not None:
            self.on_date(authority, answer.date)
        if self._on_call is not None:
            seconds = time.monotonic() - started
            self._on_call(call.route, call.method, answer.status or 0, seconds)
        return result

    def _result(
        self, call: PveCall, answer: HttpAnswer | NoAnswerError, authority: str
    ) -> Json | PortError:
        """Return the data or the error of an answer, without secrets of qlop.

        This runs outside the thread. Python runs only one thread at a time, so decoding in the
        thread would not be faster.
        """
        self._masker.add(self._secret.get_secret_value())
        try:
            if isinstance(answer, HttpAnswer):
                return self._masker.data(call, answer.body, data_of(call, answer, authority))
        except PortError as error:
            return self._masker.error(call, error)
        return self._masker.error(call, answer)


class _CircuitOpenError(PortError):
    """No request was sent, because all endpoints failed recently."""


def _is_worth_repeating(error: BaseException) -> bool:
    return (
        isinstance(error, PortError)
        and error.kind is ErrorKind.TRANSIENT
        and not isinstance(error, _CircuitOpenError)
    )


class _Exchanges:
    """Sends the requests in the threads. Each thread has one session per endpoint."""

    def __init__(self, settings: ApiSettings) -> None:
        self._context = tls.context_for(settings.ca_file, settings.fingerprints)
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
        send = {
            Method.GET: resource.get,
            Method.POST: resource.post,
            Method.PUT: resource.put,
            Method.DELETE: resource.delete,
        }[call.method]
        extend = partial(session.adapter.extend, timeout_s)
        form = UploadForm(call, call.upload, extend) if call.upload is not None else None
        try:
            if form is not None:
                return session.upload(url, form, timeout_s)
            answer: HttpAnswer = send(**_plain(call.params), **_lists(call.arrays))
        except (RequestException, HTTPError, HTTPException, OSError, ValueError) as error:
            if session.adapter.sent and form is not None and not form.may_be_complete:
                raise no_answer.interrupted(authority, error) from None
            if session.adapter.sent:
                return no_answer.lost(call, authority, error)
            return no_answer.unsent(authority, error)
        return answer

    def close(self) -> None:
        """End all requests, and close all connections."""
        for session in self._sessions:
            session.adapter.abort()
            session.close()

    def _session(self, authority: str) -> "_Session":
        sessions: dict[str, _Session] = self._of_thread.__dict__.setdefault("sessions", {})
        if authority not in sessions:
            session = _Session(tls.TrustingAdapter(self._context, self._pins))
            sessions[authority] = session
            self._sessions.append(session)
        return sessions[authority]


def _plain(params: Mapping[str, Scalar]) -> dict[str, Scalar]:
    """Return the parameters with 0 and 1 for booleans. PVE refuses ``True``."""
    return {
        name: int(value) if isinstance(value, bool) else value for name, value in params.items()
    }


def _lists(arrays: Mapping[str, tuple[str, ...]]) -> dict[str, list[str]]:
    """Return the arrays as lists, because proxmoxer would split other types into words."""
    return {name: [*values] for name, values in arrays.items()}


_AS_SENT: dict[str, Any] = {"allow_redirects": False, "stream": True}
"""A redirection would carry the token to another server."""


class _Session(ProxmoxHttpSession):  # type: ignore[misc] # proxmoxer has no types
    """The connections of one thread to one endpoint."""

    def __init__(self, adapter: tls.TrustingAdapter) -> None:
        super().__init__()
        self.trust_env = False  # Ignore CAs and proxies of the environment, and .netrc.
        self.adapter = adapter
        self.mount("https://", adapter)
        # The cluster is near, so compression would take longer than the transfer.
        self.headers.update({"Accept": "application/json", "Accept-Encoding": "identity"})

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
    ) -> "_Received":
        left_s = max(0.1, self.adapter.deadline - time.monotonic())
        response: Response = super().request(
            method,
            url,
            params=params,
            data=data,
            timeout=(min(CONNECT_TIMEOUT_S, left_s), left_s),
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
            timeout=(CONNECT_TIMEOUT_S, timeout_s),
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
        )


def _chunks(response: Response) -> Iterator[bytes]:
    """Yield the parts of a body, up to a maximum length.

    Compressed bodies are not unpacked: qlop does not ask for them, and they could contain
    gigabytes.
    """
    length = 0
    for chunk in response.raw.stream(_CHUNK_BYTES, decode_content=False):
        length += len(chunk)
        if length > BODY_BYTES_MAX:
            raise OSError(errno.EMSGSIZE, os.strerror(errno.EMSGSIZE))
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
    def loads(response: "_Received") -> HttpAnswer:
        """Return the raw answer. proxmoxer also uses this class as the serializer."""
        return response.answer
