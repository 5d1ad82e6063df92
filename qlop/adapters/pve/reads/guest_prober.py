"""Run health checks inside a VM, for guests that only this VM can reach.

The guest agent of the VM starts ``curl``. Its report shows whether there was a connection, and
the status of the answer. curl speaks few of the protocols, so a ``ProtocolCheck`` only connects.
"""

from collections.abc import Mapping
from datetime import timedelta
from typing import override

from qlop.adapters.pve.reads import guest_agent
from qlop.model.guest.health import GOOD, Answer, HttpCheck, NetworkCheck, Reply
from qlop.model.guest.http_answers import PAGE_MAX, is_cached, is_file, missing_text
from qlop.model.ids import NodeName, VmId
from qlop.ports import Clock, CommandResult, PortError, Prober, PveApi

POLL = timedelta(seconds=0.5)

_AS_GATEWAY = """\
if [ -n "$1" ]; then
  card=$(ls /sys/class/net | grep -v '^lo$' | head -n 1)
  ip address replace "$1" dev "$card"
fi
shift
"""
"""Takes the address of the gateway, because guests answer to other networks only through it."""
_SCRIPT = f'{_AS_GATEWAY}exec curl "$@"\n'
_SEARCH = f"""{_AS_GATEWAY}\
text=$1
shift
curl "$@" | head -c {PAGE_MAX} | tr '\\n' '\\001' | LC_ALL=C grep -qF -e "$text"
"""
"""Succeeds if the page has the text, and keeps the page in the VM. grep needs both in one line."""
_REPORT = "%{http_code} %{time_connect}"
_HEADERS = ("content-length", "last-modified", "accept-ranges", "age", "x-cache", "x-cache-status")
"""They tell a start page, or a cached page, from the answer of an application."""
_HTTP_REPORT = _REPORT + "".join(f"|%header{{{name}}}" for name in _HEADERS)
_GREP_FINDS_NOTHING = 1


class GuestProber(Prober):
    """Checks guests from inside the VM ``runner``, which takes the gateway of each address."""

    def __init__(
        self,
        api: PveApi,
        clock: Clock,
        runner: tuple[NodeName, VmId],
        gateways: Mapping[str, str] | None = None,
    ) -> None:
        self._api = api
        self._clock = clock
        self._runner = runner
        self._gateways = gateways or {}

    @override
    async def probe(self, address: str, check: NetworkCheck) -> Answer:
        script, words = _SCRIPT, command(address, check)
        if text := _wanted_text(check):
            script, words = _SEARCH, (text.replace("\n", "\x01"), *words)
        gateway = self._gateways.get(address, "")
        try:
            ended = await self._run(("/bin/sh", "-c", script, "sh", gateway, *words), check)
        except PortError as error:
            text = f"guest {self._runner[1]} can't run the check: {error}"
            return Answer(reply=Reply.NOT_SENT, text=text)
        if ended is None:  # curl has its own time limit, so the runner is at fault.
            return self._too_slow()
        return answer_of(address, check, ended)

    async def connect(self, address: str, check: NetworkCheck) -> Answer:
        """Return whether the VM can connect. A slow agent or a proxy never decides the result."""
        try:
            ended = await self._run(
                ("curl", "-q", "--noproxy", "*", *command(address, check)), check
            )
        except PortError as error:
            return Answer(
                reply=Reply.NOT_SENT, text=f"guest {self._runner[1]} can't run curl: {error}"
            )
        if ended is None:
            return self._too_slow()
        return answer_of(address, check, ended)

    def _too_slow(self) -> Answer:
        return Answer(reply=Reply.NOT_SENT, text=f"guest {self._runner[1]} answers too slowly")

    async def _run(self, command: tuple[str, ...], check: NetworkCheck) -> CommandResult | None:
        """Return the result of a program, None if it takes much longer than the check.

        Raises:
            PortError: if the agent does not answer.
        """
        program = await guest_agent.start(self._api, self._runner, command, header_lines(check))
        await self._clock.sleep(POLL)
        polls = (2 * check.timeout + timedelta(seconds=5)) // POLL
        return await program.wait(self._clock, [POLL.total_seconds()] * polls)


def header_lines(check: NetworkCheck) -> str:
    """Return the input of ``curl``. As arguments, secret headers would be in the process list."""
    headers = check.headers if isinstance(check, HttpCheck) else ()
    return "".join(f"{name}: {value}\n" for name, value in headers)


def _wanted_text(check: NetworkCheck) -> str:
    return check.contains if isinstance(check, HttpCheck) else ""


def command(address: str, check: NetworkCheck) -> tuple[str, ...]:
    """Return the options of ``curl`` for a check."""
    host = f"[{address}]" if ":" in address else address
    limit = f"{check.timeout.total_seconds():g}"
    common: tuple[str, ...] = (
        "--silent",
        "--show-error",
        "--output",
        "-" if _wanted_text(check) else "/dev/null",
        "--max-time",
        limit,
    )
    fields = _HTTP_REPORT if isinstance(check, HttpCheck) else _REPORT
    report = ("--write-out", f"%{{stderr}}\\n{fields}" if _wanted_text(check) else fields)
    if not isinstance(check, HttpCheck):
        return (*common, *report, "--http0.9", f"http://{host}:{check.port}/")
    if check.headers:
        common += ("--header", "@-")
    url = f"{check.scheme}://{host}:{check.port}{check.path}"
    if not check.host:
        return (*common, *report, *(() if check.verify else ("--insecure",)), url)
    named = f"{check.scheme}://{check.host}:{check.port}{check.path}"
    target = ("--connect-to", f"::{host}:{check.port}")
    return (*common, *report, *target, *(() if check.verify else ("--insecure",)), named)


def answer_of(address: str, check: NetworkCheck, ended: CommandResult) -> Answer:
    """Return the result of a check from the report of ``curl``."""
    errors, report = ended.errors, ended.output
    if _wanted_text(check):
        errors, _, report = ended.errors.strip().rpartition("\n")
    numbers, *values = report.strip().split("|")
    status, _, connected = numbers.partition(" ")
    reason = errors.strip() or f"curl ended with status {ended.status}"
    try:
        is_connected, code = float(connected) > 0, int(status)
    except ValueError:
        return Answer(reply=Reply.NOT_SENT, text=reason)
    if not is_connected:
        return Answer(reply=Reply.SILENT, text=f"{address}:{check.port}: {reason}")
    if not isinstance(check, HttpCheck):
        return GOOD
    if not check.lowest <= code <= check.highest:
        return Answer(reply=Reply.WRONG, text=f"{check.path} answers {code}" if code else reason)
    if not check.contains or ended.status == 0:
        headers = _headers(values)
        return Answer(
            reply=Reply.GOOD, status=code, is_file=is_file(headers), is_cached=is_cached(headers)
        )
    if ended.status == _GREP_FINDS_NOTHING:
        return Answer(reply=Reply.WRONG, text=missing_text(check))
    return Answer(reply=Reply.NOT_SENT, text=f"the page could not be searched: {reason}")


def _headers(values: list[str]) -> dict[bytes, bytes]:
    """Return the headers in a report. Before version 7.84, curl prints the variables instead."""
    pairs = zip(_HEADERS, values, strict=False)
    return {
        name.encode(): value.lower().encode()
        for name, value in pairs
        if value and not value.startswith("%")
    }
