"""Return the script that sends a request through each route of a balancer, and parse its output."""

import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from http import HTTPStatus

from qlop.model.features.balancer import (
    ANSWER_HEADER,
    CONFIG_FILE,
    OWN_ADDRESS,
    REQUEST_NOTE,
    REQUEST_S,
    RequestResult,
    RouteAnswer,
    RouteRequest,
)
from qlop.model.ids import ServiceName

START = "# Requests"

_HEAD = (
    r"GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: qlop\r\nAccept: */*\r\nConnection: close\r\n\r\n"
)
_KEPT = f"^HTTP/1[.][01] [2-5][0-9][0-9]|^{ANSWER_HEADER}|Ended [0-9]+$"
"""Nothing else of an answer leaves the guest, because it may have patient data."""
_LINE = re.compile(r"^(answer|certificate) ([a-z0-9-]{1,63}) (.{0,200})$", re.MULTILINE)
_STATUS = re.compile(r"HTTP/1\.[01] ([0-9]{3})")
_TIMED_OUT = "Ended 124"
_FOR_SOME_CLIENTS = {HTTPStatus.UNAUTHORIZED, HTTPStatus.TOO_MANY_REQUESTS}
_WRONG_ADDRESS = {HTTPStatus.BAD_REQUEST, HTTPStatus.MISDIRECTED_REQUEST}


def script(requests: Iterable[RouteRequest]) -> str:
    """Return a script that sends all requests at the same time, if the configuration admits them."""
    jobs = "".join(f"{{ {job}; }} &\n" for one in requests for job in _jobs(one))
    return f"grep -qF '{REQUEST_NOTE}' {CONFIG_FILE} || exit 0\necho '{START}'\n{jobs}wait"


def _jobs(request: RouteRequest) -> Iterator[str]:
    name, target = request.service, f"{OWN_ADDRESS}:{request.listen}"
    if request.protocol == "tcp":
        yield f"timeout {REQUEST_S} socat -t 0.5 - TCP:{target} < /dev/null > /dev/null 2>&1"
        return
    address = f"TCP:{target}"
    if request.protocol == "https":
        # The guest may not know the CA of the site. So only the name in the certificate counts.
        address = f"OPENSSL:{target},verify=0,snihost={request.host}"
        check = (
            "openssl",
            "x509",
            "-in",
            request.certificate,
            "-noout",
            "-checkhost",
            request.host,
        )
        yield f"echo certificate {name} $({shlex.join(check)} 2> /dev/null | grep -o NOT)"
    job = _get(request, address, request.path)
    if request.path != "/":  # A site may hide the path of its health check from clients.
        job += f"; echo $a | grep -q '^HTTP/1.. 4.. Ended' && {_get(request, address, '/')}"
    yield f"{job}; echo answer {name} $a"


def _get(request: RouteRequest, address: str, path: str) -> str:
    head = shlex.join(("printf", _HEAD, path, request.host))
    send = f"timeout {REQUEST_S} socat -t 9 - {address},shut-none,readbytes=32768 2> /dev/null"
    return f"a=$({head} | {{ {send}; echo Ended $?; }} | grep -aioE '{_KEPT}' | head -n 3)"


def parse_answers(
    output: str, requests: Iterable[RouteRequest], connections: Mapping[ServiceName, int]
) -> dict[ServiceName, RouteAnswer]:
    """Return the result of each request that was sent.

    Args:
        output: what the script has printed.
        requests: its requests.
        connections: how many connections the servers of each service have got meanwhile.
    """
    lines = {(kind, name): text for kind, name, text in _LINE.findall(output)}
    found = {}
    for one in requests:
        if one.protocol == "tcp":
            if (count := connections.get(one.service, -1)) >= 0:  # A reload resets the numbers.
                result = RequestResult.WORKS if count else _refusal(one)
                found[one.service] = RouteAnswer(result=result)
        elif lines.get(("certificate", one.service)) == "NOT":
            found[one.service] = RouteAnswer(result=RequestResult.WRONG_CERTIFICATE)
        elif (text := lines.get(("answer", one.service))) is not None:
            found[one.service] = _answer(one, text)
    return found


def _answer(request: RouteRequest, text: str) -> RouteAnswer:
    if (line := _STATUS.match(text)) is None:
        is_late = _TIMED_OUT in text
        return RouteAnswer(result=RequestResult.NO_ANSWER if is_late else _refusal(request))
    status = int(line[1])
    is_error = status >= HTTPStatus.INTERNAL_SERVER_ERROR
    if ANSWER_HEADER.lower() not in text.lower():
        result = RequestResult.REFUSED if is_error else _refusal(request, status)
    elif request.expected[0] <= status <= request.expected[1]:
        result = RequestResult.WORKS
    elif status in _WRONG_ADDRESS:
        result = RequestResult.NOT_UNDERSTOOD if request.has_own_host else RequestResult.UNKNOWN
    else:
        result = RequestResult.SERVER_ERROR if is_error else RequestResult.WORKS
    return RouteAnswer(result=result, status=status)


def _refusal(request: RouteRequest, status: int = 0) -> RequestResult:
    """Return the result of a request that reached no server. Those of users may still do so."""
    is_meant = 0 < status < HTTPStatus.BAD_REQUEST or status in _FOR_SOME_CLIENTS
    return RequestResult.UNKNOWN if is_meant or request.selects_clients else RequestResult.REFUSED
