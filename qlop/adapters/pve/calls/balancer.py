"""Return the commands that read, change and test the HAProxy in a guest. Pure."""

import csv
import re
import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from http import HTTPStatus
from ipaddress import ip_address

from qlop.model.action.action import SetServers
from qlop.model.features.balancer import (
    ANSWER_HEADER,
    CONFIG_FILE,
    OWN_ADDRESS,
    REPLICA,
    REQUEST_NOTE,
    REQUEST_S,
    RESERVE,
    SOCKET,
    STATE_FILE,
    ObservedBalancer,
    RequestResult,
    RouteAnswer,
    RouteRequest,
    Server,
    Slot,
    digest_of,
    state_file,
)
from qlop.model.ids import ServiceName
from qlop.model.reading import Absent, Known, Reading, Unknown
from qlop.ports import CommandResult

# Return the commands that read and change the HAProxy in a guest, and parse their output. Pure.


_SEND = f"socat -t 3 - UNIX-CONNECT:{SOCKET}"
_SERVERS = "show stat -1 4 -1"
_NOT_RUNNING = 3
_CHECKS_S = 6
"""The time in which the checks of HAProxy find a closed port, also one that is set after a reload."""
_READ = f'sha256sum {STATE_FILE}; echo "$1" | {_SEND} || exit {_NOT_RUNNING}'
_NEW = f"{STATE_FILE}.new"
_WRITE = (
    # The file comes first: a reload in between then has the same effect as the commands.
    f'printf %s "$2" > {_NEW} && sync {_NEW} && mv -f {_NEW} {STATE_FILE} || exit 1\n'
    f'printf %s "$3" | {_SEND} > /dev/null\n{_READ}'
)
_SLOT = re.compile(rf"([a-z][a-z0-9-]*)/{REPLICA}([0-9]{{1,4}})")
_CERTIFICATE = re.compile(
    r"^Filename: (\S+)\n(?:.+\n){0,9}?notBefore: (.+)\nnotAfter: (.+)$", re.MULTILINE
)


def read_command(
    certificates: Iterable[str] = (), requests: Sequence[RouteRequest] = ()
) -> tuple[str, ...]:
    """Return a command that prints the servers and certificates, and sends the test requests."""
    script = f"{_READ}\n{requests_script(requests)}" if requests else _READ
    if any(one.protocol == "tcp" for one in requests):
        script += f"\necho '{_SERVERS}' | {_SEND} || true"
    asked = (_SERVERS, *(f"show ssl cert {path}" for path in certificates))
    return "sh", "-c", script, "qlop", ";".join(asked)


def write_command(action: SetServers) -> tuple[str, ...]:
    """Return a command that saves the servers, changes them without a reload, and prints them."""
    # After `prompt`, HAProxy reads several lines. One line would be limited to 16 KiB.
    lines = "".join(f"{line}\n" for line in ("prompt", *_changes(action), "quit"))
    return "sh", "-c", _WRITE, "qlop", _SERVERS, state_file(action.servers), lines


def _changes(action: SetServers) -> Iterator[str]:
    """Yield the commands for the socket. Servers join before others leave."""
    for one in sorted(action.servers, key=lambda server: server.is_drained):
        for slot in (RESERVE, REPLICA):
            command = f"set server {one.service}/{slot}{one.index}"
            yield f"{command} addr {one.address} port {one.port}"
            # Running requests continue in `maint`. `drain` would still accept some new ones.
            yield f"{command} state {'maint' if one.is_drained and slot == REPLICA else 'ready'}"
    for service, index in action.removed:
        for slot in (REPLICA, RESERVE):
            yield f"set server {service}/{slot}{index} state maint"


def parse_balancer(
    result: CommandResult, requests: Sequence[RouteRequest] = ()
) -> Reading[ObservedBalancer]:
    """Return what either command has printed. ``Absent``: HAProxy does not run."""
    if result.status == _NOT_RUNNING:
        return Absent()
    state, were_sent, later = result.output.partition(REQUESTS_START)
    before, header, rest = state.partition("# pxname,")
    table, end, rest = rest.partition("\n\n")
    if result.status or not header or not end:
        return Unknown("HAProxy did not answer on its socket")
    try:
        rows = _rows(table)
        connections = _connections(_rows(later.partition("# pxname,")[2]))
        connections.subtract(_connections(rows))
        slots = {
            (ServiceName(name[1]), int(name[2])): _slot(rows, ServiceName(name[1]), int(name[2]))
            for name in filter(None, map(_SLOT.fullmatch, rows))
        }
        certificates = {
            path: (_time(start), _time(end)) for path, start, end in _CERTIFICATE.findall(rest)
        }
    except KeyError, ValueError, csv.Error:
        return Unknown("the answer of HAProxy is invalid")
    servers = ObservedBalancer(slots=slots).servers
    is_saved = before.startswith(digest_of(servers)) if before else not servers
    working = {service for (service, _), slot in slots.items() if slot.is_up}
    sent = (one for one in requests if were_sent and one.service in working)
    answers = parse_answers(later, sent, connections)
    return Known(
        ObservedBalancer(
            slots=slots, is_saved=is_saved, certificates=certificates, answers=answers
        )
    )


def _rows(table: str) -> dict[str, Mapping[str, str]]:
    lines = csv.DictReader(f"pxname,{table}".splitlines(), restval="")
    return {f"{row['pxname']}/{row['svname']}": row for row in lines}


def _connections(rows: Mapping[str, Mapping[str, str]]) -> Counter[ServiceName]:
    """Return how many connections the servers of each service have got, without the checks."""
    found = Counter[ServiceName]()
    for row in rows.values():
        found[ServiceName(row["pxname"])] += int(row.get("stot") or 0)
    return found


def _time(text: str) -> datetime:
    return datetime.strptime(text, "%b %d %H:%M:%S %Y GMT").replace(tzinfo=UTC)


def _slot(rows: Mapping[str, Mapping[str, str]], service: ServiceName, index: int) -> Slot:
    replica, reserve = (rows[f"{service}/{slot}{index}"] for slot in (REPLICA, RESERVE))
    is_drained = replica["status"].startswith(("MAINT", "DRAIN"))
    if is_drained and reserve["status"].startswith("MAINT"):
        requests = int(replica["scur"])
        return Slot(requests=requests, age_s=int(replica["lastchg"]) if requests else 0)
    address, _, port = (reserve if is_drained else replica)["addr"].rpartition(":")
    return Slot(
        server=Server(
            service=service,
            index=index,
            address=str(ip_address(address.strip("[]").partition("%")[0])),
            port=int(port),
            is_drained=is_drained,
        ),
        is_up=replica["status"].startswith("UP"),
        requests=int(replica["scur"]),
        age_s=int(replica["lastchg"]),
        is_new=int(replica["lastchg"]) < _CHECKS_S,
    )


# Return the script that sends a request through each route of a balancer, and parse its output.

REQUESTS_START = "# Requests"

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


def requests_script(requests: Iterable[RouteRequest]) -> str:
    """Return a script that sends all requests at the same time, if the configuration admits them."""
    jobs = "".join(f"{{ {job}; }} &\n" for one in requests for job in _jobs(one))
    return (
        f"grep -qF '{REQUEST_NOTE}' {CONFIG_FILE} || exit 0\necho '{REQUESTS_START}'\n{jobs}wait"
    )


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
    """Return the result of a test request. Any web server on the port can pass this test."""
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
