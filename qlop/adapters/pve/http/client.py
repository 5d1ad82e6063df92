"""Call the PVE API: with time limits, on several endpoints.

Reads are repeated, changes never. A change is sent once, on a new connection, to the first
endpoint that accepts a connection. If the answer to a change is lost, the error is ``AMBIGUOUS``:
only the state of the cluster shows whether PVE made the change.

A node without quorum still answers, but with old data. So with several endpoints, the client asks
for the status before its first read. If a node reports no quorum, the other endpoints are asked, and
the reads that this node has answered meanwhile are repeated on a node with a quorum.
If the first endpoint is silent, this first question soon goes to the others too.
"""

import asyncio
import math
import random
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from typing import TYPE_CHECKING, override

import structlog
import tenacity

from qlop.adapters.pve.calls import read_calls
from qlop.adapters.pve.http import call_log, tls
from qlop.adapters.pve.http.answer import (
    TOO_LARGE,
    HttpAnswer,
    NoAnswerError,
    UnsentError,
    data_of,
)
from qlop.adapters.pve.http.endpoints import REST_MAX_S, Endpoints
from qlop.adapters.pve.http.mask_answer import AnswerMasker
from qlop.adapters.pve.node_health import (
    NodeReply,
    reply_of,
    reply_to_status,
    true_quorum,
    without_quorum,
)
from qlop.adapters.pve.parsers import parse_resources
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.system import progress
from qlop.model.reading import Known
from qlop.model.times.pauses import grown
from qlop.ports import ErrorKind, Json, Method, PortError, PveApi, PveCall

if TYPE_CHECKING:
    from qlop.adapters.pve.http.session import Exchanges

WORKERS = 8
"""pveproxy and pvedaemon have three workers each, so more calls at once would only wait."""
READ_ATTEMPTS = 3
READ_RETRY_FIRST_S = 0.25
MUTATION_MARGIN_S = 5.0
"""pveproxy waits 30 s for another node, and then reports that. qlop waits for this report."""
NODE_NAME_S = 10.0
"""How long an upload waits for an endpoint to name its node."""
OTHER_STATUS_S = 5.0
"""How long each other endpoint gets for its status, after one has shown no quorum."""
OWN_STATUS_S = 4.5
"""A node without pve-cluster answers after three seconds."""
SEARCH_PAUSE_S = 5.0
HEAD_START_S = 1.0
"""How long a new client asks only its first endpoint, which may be a dead node."""
_STATUS_ROUTE = read_calls.cluster_status().route
_HA_STATUS = PveCall(method=Method.GET, route="/cluster/ha/status/current")

CallHook = Callable[[str, Method, int, float], None]
"""Receives route, method, HTTP status (0: no answer) and seconds of each request."""

log = structlog.get_logger(__name__)


class ProxmoxerApi(PveApi):
    """The PVE API of a real cluster. It must be closed.

    If a change is cancelled, its thread continues until its own time limit. So it is unknown whether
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
        self._timeout_s = settings.timeout.total_seconds()
        self._masker = AnswerMasker(settings.token_secret.get_secret_value())
        self._secret = settings.token_secret
        self._settings = settings
        self._context = tls.context_for(settings.ca_file, settings.fingerprints)
        self._exchanges: Exchanges | None = None
        self.endpoints = Endpoints(endpoint.authority for endpoint in settings.endpoints)
        self._turns: tuple[asyncio.AbstractEventLoop, asyncio.Semaphore] | None = None
        self._is_closed = False
        self._on_call = on_call
        self.on_date: Callable[[str, datetime], None] | None = None
        """Receives the endpoint of each answer, and the time of the answer by its clock."""
        self.on_simulator: Callable[[], None] = lambda: None
        """Is called for each answer with the header of pvesim."""
        self._jitter = jitter
        self._monotonic = monotonic
        self._trial: asyncio.Event | None = None
        """Exists while one call tests an endpoint after an outage. It is set after this call."""
        self._has_choice = len(settings.endpoints) > 1
        self._was_status_asked = False
        self._searched_at = -math.inf
        self._doubted: set[str] = set()
        """The endpoints whose other answers have shown no quorum, whatever their status says."""
        self._has_quorum = False
        """Whether the last search found an endpoint with a quorum."""
        self._searches: set[asyncio.Event] = set()
        """One event for each search that is running. It is set at the end."""
        self._first_search: asyncio.Event | None = None
        self._late: set[asyncio.Task[tuple[str, Json | PortError]]] = set()
        """Questions that another endpoint has overtaken. They go on, so that a failure is noted."""

    def close(self) -> None:
        """End all calls and threads."""
        self._is_closed = True
        if self._exchanges is not None:
            self._exchanges.close()

    @override
    async def call(self, call: PveCall) -> Json:
        with progress.waiting():
            return await self._call_in_time(call)

    async def _call_in_time(self, call: PveCall) -> Json:
        if call.is_mutation:
            return await self._attempt(call, self._timeout_s + MUTATION_MARGIN_S)
        if call.asks_outside:
            return await self._attempt(call, self._timeout_s)
        if call.endpoint_of:
            return await self._status_of_node(call)
        try:
            async with asyncio.timeout(READ_ATTEMPTS * self._timeout_s):
                return await self._repeated(call)
        except TimeoutError:
            message = f"{call.route}: no answer within {READ_ATTEMPTS * self._timeout_s:.0f} s"
            raise PortError(ErrorKind.TRANSIENT, message) from None

    @contextmanager
    def download(self, call: PveCall) -> Iterator[Callable[[int], bytes]]:
        """Yield a function that reads the next bytes of a file. It blocks, so only commands use it.

        The call goes to the endpoint that answered last, and is not repeated.

        Raises:
            PortError: if PVE refuses the call, or the connection fails.
        """
        authority = next(iter(self.endpoints.candidates(self._monotonic())), None)
        if authority is None:
            raise PortError(ErrorKind.TRANSIENT, self.endpoints.errors())
        with (
            call_log.logged(authority, call) as attempt,
            self._sessions().download(authority, call) as answer,
        ):
            if isinstance(answer, HttpAnswer):
                attempt.status = answer.status
                result = self._result(call, answer, authority)
                if isinstance(result, PortError):
                    raise result
                raise PortError(ErrorKind.INVALID, f"{authority} did not answer with a file")
            attempt.status = 200
            yield answer.read

    async def _status_of_node(self, call: PveCall) -> Json:
        """Ask a node's own endpoint. If that is not known yet, the answers of all show it."""
        asked = self.endpoints.of_node(call.endpoint_of) or self.endpoints.of_node("")
        results = await asyncio.gather(*(self._try(each, call, OWN_STATUS_S) for each in asked))
        for authority, result in zip(asked, results, strict=True):
            if authority not in self.endpoints.of_node(call.endpoint_of):
                continue
            if isinstance(result, PortError):
                raise result
            return result
        raise PortError(ErrorKind.TRANSIENT, f"no endpoint of {call.endpoint_of} answers")

    async def _repeated(self, call: PveCall) -> Json:
        """Try a read several times. The pause between attempts grows, and has a random part."""
        attempts = tenacity.AsyncRetrying(
            stop=tenacity.stop_after_attempt(READ_ATTEMPTS),
            wait=lambda state: self._pause_s(state.attempt_number - 1),
            retry=tenacity.retry_if_exception(_is_worth_repeating),
            reraise=True,
        )
        return await attempts(self._attempt, call, self._timeout_s)

    def _pause_s(self, earlier_pauses: int) -> float:
        return grown(READ_RETRY_FIRST_S, REST_MAX_S, earlier_pauses) * (0.5 + self._jitter())

    async def _attempt(self, call: PveCall, timeout_s: float) -> Json:
        """Send the call, to an endpoint with a quorum if there is one."""
        if self._first_search is not None:
            await self._first_search.wait()
        if not self._has_choice:
            _, result = await self._first_answer(call, timeout_s)
        elif call.route == _STATUS_ROUTE:
            result = await self._search_quorum()
        elif call.is_mutation or call.asks_outside:
            await self._end_of_searches()
            _, result = await self._first_answer(call, timeout_s)
            await self._check_endpoint(result)  # The call itself is never repeated.
        else:
            if not self._was_status_asked:
                await self._search_quorum()
            authority, result = await self._first_answer(call, timeout_s)
            await self._end_of_searches()
            await self._check_endpoint(result)
            if self._has_quorum and self.endpoints.is_unfit(authority):
                _, result = await self._first_answer(call, timeout_s)
        if isinstance(result, PortError):
            raise result
        return result

    async def _check_endpoint(self, result: Json | PortError) -> None:
        """Ask for the status after the failure of a service. It may be that of another node."""
        is_recent = self._monotonic() - self._searched_at < SEARCH_PAUSE_S
        if reply_of(result) not in {NodeReply.WORKS, NodeReply.REFUSES} and not is_recent:
            with suppress(PortError):
                await self._search_quorum()

    async def _search_quorum(self) -> Json | PortError:
        """Return the status of an endpoint with a quorum, or else the first answer."""
        call, ended = read_calls.cluster_status(), asyncio.Event()
        self._searches.add(ended)
        self._searched_at = self._monotonic()
        was_answered, self._was_status_asked = self._was_status_asked, True
        try:
            if self._first_search is None:
                self._first_search = ended
                first, status = await self._first_status(call)
            else:
                first, status = await self._first_answer(call, self._timeout_s)
            was_answered = True
            # A token that has never worked is probably wrong, and each refusal takes seconds.
            is_denied = isinstance(status, PortError) and status.kind is ErrorKind.DENIED
            if self._has_quorum or not is_denied:
                self._has_quorum = not self.endpoints.is_unfit(first)
                others = () if self._has_quorum else self.endpoints.candidates(self._monotonic())
                for other in (one for one in others if one != first):
                    found = await self._try(other, call, min(self._timeout_s, OTHER_STATUS_S))
                    if _is_quorate(found):
                        self._has_quorum = True
                        return found
            return status
        finally:
            self._was_status_asked = was_answered
            self._searches.remove(ended)
            ended.set()

    async def _first_status(self, call: PveCall) -> tuple[str, Json | PortError]:
        """Return the first answer. If it is late, an endpoint with a quorum may overtake it."""

        async def ask(authority: str) -> tuple[str, Json | PortError]:
            return authority, await self._try(authority, call, self._timeout_s)

        others = self.endpoints.candidates(self._monotonic())[1:]
        in_turn = asyncio.create_task(self._first_answer(call, self._timeout_s))
        asked = {in_turn}
        try:
            _, waiting = await asyncio.wait(asked, timeout=HEAD_START_S)
            if waiting:
                waiting = asked = asked | {asyncio.create_task(ask(one)) for one in others}
            while not in_turn.done():
                done, waiting = await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    if _is_quorate(task.result()[1]):
                        return task.result()
            return in_turn.result()
        finally:
            self._late |= asked
            for task in asked:
                task.add_done_callback(self._forget)

    def _forget(self, task: asyncio.Task[tuple[str, Json | PortError]]) -> None:
        self._late.discard(task)
        with suppress(PortError, asyncio.CancelledError):
            task.result()

    async def _end_of_searches(self) -> None:
        for ended in [*self._searches]:
            await ended.wait()

    async def _first_answer(self, call: PveCall, timeout_s: float) -> tuple[str, Json | PortError]:
        """Try one endpoint after the other. Return the first one that answers, and its answer.

        Raises:
            PortError: if none answers.
        """
        errors: list[PortError] = []
        candidates = await self._candidates()
        if call.upload is not None and len(candidates) > 1:
            candidates = await self._node_first(str(call.at["node"]), candidates)
        for authority in candidates:
            result = await self._try(authority, call, timeout_s)
            if not isinstance(result, NoAnswerError):
                return authority, result
            if result.kind is ErrorKind.AMBIGUOUS:
                raise result
            if call.asks_outside and not isinstance(result, UnsentError):
                raise result
            errors.append(result)
        if errors:
            message = "; ".join(error.message for error in errors)
            main = next((one for one in errors if one.status == TOO_LARGE), errors[-1])
            raise PortError(main.kind, message, status=main.status)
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

    async def _node_first(self, node: str, candidates: tuple[str, ...]) -> tuple[str, ...]:
        """Return the endpoints for an upload. That of ``node`` is first, if it has a quorum.

        Another node must first reach ``node`` over SSH. If that takes five seconds, pveproxy closes
        the connection and deletes the file (``upload`` in ``PVE/API2/Storage/Status.pm``).
        """
        for authority in candidates:
            result = await self._send(authority, read_calls.cluster_status(), NODE_NAME_S)
            if isinstance(result, PortError):
                continue
            found = parse_resources.parse_cluster_status(result)
            if (
                isinstance(found, Known)
                and found.value.quorate
                and found.value.answered_by == node
            ):
                return (authority, *(one for one in candidates if one != authority))
        return candidates

    async def _try(self, authority: str, call: PveCall, timeout_s: float) -> Json | PortError:
        """Return the answer of one endpoint. During a test after an outage, other calls wait."""
        trial = asyncio.Event()
        if self.endpoints.claim(authority, self._monotonic(), timeout_s):
            self._trial = trial
        try:
            result = await self._send(authority, call, timeout_s)
            if call.route == _STATUS_ROUTE and (authority in self._doubted or call.endpoint_of):
                result = await self._verified(authority, result)
            self._note(authority, call, result)
        finally:
            trial.set()
            if self._trial is trial:
                self._trial = None
        return result

    async def _verified(self, authority: str, status: Json | PortError) -> Json | PortError:
        """Return the status of the cluster, without a quorum that the node has lost."""
        if isinstance(status, PortError) or not _is_quorate(status):
            return status
        has_quorum = true_quorum(await self._send(authority, _HA_STATUS, OTHER_STATUS_S))
        if has_quorum is False:
            self._doubted.add(authority)
            return without_quorum(status)
        if has_quorum:
            self._doubted.discard(authority)
        return status

    def _note(self, authority: str, call: PveCall, result: Json | PortError) -> None:
        """Note whether the endpoint has answered, and whether it has a quorum. Log changes."""
        now = self._monotonic()
        if isinstance(result, NoAnswerError):
            if _blames_endpoint(call, result) and self.endpoints.failed(
                authority, str(result), now
            ):
                errors = self.endpoints.errors()
                log.warning("PVE API does not answer; pausing calls", error=errors)
            return
        quorum = true_quorum(result) if call.route == _HA_STATUS.route else None
        if reply_of(result) is NodeReply.NO_QUORUM or quorum is False:
            self._doubted.add(authority)
        if call.route == _STATUS_ROUTE:
            self.endpoints.note_quorum(authority, now, quorate=_is_quorate(result))
        if call.route == _STATUS_ROUTE and not isinstance(result, PortError):
            status = parse_resources.parse_cluster_status(result)
            if isinstance(status, Known):
                self.endpoints.note_nodes(
                    authority, status.value.answered_by, status.value.addresses
                )
        is_chosen = call.upload is None and not call.endpoint_of
        is_preferred = is_chosen and not self.endpoints.is_unfit(authority)
        if self.endpoints.answered(authority, is_preferred=is_preferred):
            log.info("PVE API answers again", endpoint=authority)

    async def _send(self, authority: str, call: PveCall, timeout_s: float) -> Json | PortError:
        """Send one request, and return its answer.

        The time limit does not include the wait for a turn. The whole answer has a time limit, so
        every turn ends.
        """
        started = time.monotonic()
        async with self._turn():
            if self._is_closed:  # A request of a command may still run when the daemon stops.
                raise PortError(ErrorKind.TRANSIENT, "qlop is stopping")
            self._masker.add(self._secret.get_secret_value())
            with call_log.logged(authority, call) as attempt:
                answer = await self._sessions().exchange(authority, call, timeout_s)
                result = self._result(call, answer, authority)
                attempt.status = answer.status
                if isinstance(result, PortError):
                    attempt.error = result
        if isinstance(answer, HttpAnswer) and "x-pvesim" in answer.headers:
            self.on_simulator()
        if self.on_date is not None and isinstance(answer, HttpAnswer) and answer.date is not None:
            self.on_date(authority, answer.date)
        if self._on_call is not None:
            seconds = time.monotonic() - started
            self._on_call(call.route, call.method, answer.status or 0, seconds)
        return result

    def _turn(self) -> asyncio.Semaphore:
        """Return the limit of calls at the same time. A command may run one loop after another."""
        loop = asyncio.get_running_loop()
        if self._turns is None or self._turns[0] is not loop:
            self._turns = loop, asyncio.Semaphore(WORKERS)
        return self._turns[1]

    def _sessions(self) -> Exchanges:
        """Return the sender. Commands that make no call save the time for its import."""
        if self._exchanges is None:
            from qlop.adapters.pve.http.session import Exchanges  # noqa: PLC0415

            self._exchanges = Exchanges(self._settings, self._context, WORKERS)
        return self._exchanges

    def _result(
        self, call: PveCall, answer: HttpAnswer | NoAnswerError, authority: str
    ) -> Json | PortError:
        """Return the data or the error of an answer, without secrets of qlop."""
        self._masker.add(self._secret.get_secret_value())
        try:
            if isinstance(answer, HttpAnswer):
                return self._masker.data(call, answer.body, data_of(call, answer, authority))
        except PortError as error:
            return self._masker.error(call, error)
        return self._masker.error(call, answer)


class _CircuitOpenError(PortError):
    """No request was sent, because all endpoints failed recently."""


def _is_quorate(answer: Json | PortError) -> bool:
    return reply_to_status(answer) is NodeReply.WORKS


def _blames_endpoint(call: PveCall, error: NoAnswerError) -> bool:
    """Return whether other calls to the same endpoint would probably fail too."""
    return error.status != TOO_LARGE if isinstance(error, UnsentError) else not call.asks_outside


def _is_worth_repeating(error: BaseException) -> bool:
    is_transient = isinstance(error, PortError) and error.kind is ErrorKind.TRANSIENT
    if isinstance(error, PortError) and reply_of(error) is NodeReply.NO_CLUSTER_FILES:
        return False  # Each try takes three seconds.
    return is_transient and not isinstance(error, _CircuitOpenError)
