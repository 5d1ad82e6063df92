"""Check the connection to each endpoint: name, port, certificate, API token, clock and version."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from qlop.controller.cluster_clock import ClusterClock
from qlop.model.check_result import CheckResult, failure, passed, warning
from qlop.model.local_time import utc_text
from qlop.model.reading import Unknown
from qlop.ports import ErrorKind, PortError
from qlop.pve import versions
from qlop.pve.calls import read_calls
from qlop.pve.http import certificate
from qlop.pve.http.client import ProxmoxerApi
from qlop.pve.parsers import parse
from qlop.settings.connections import ApiSettings
from qlop.settings.values import DEFAULT_API_PORT, Address
from qlop.telemetry.clock import SystemClock

TIMEOUT = timedelta(seconds=6)
"""PVE answers a wrong token after three seconds. All other answers take milliseconds."""
RENEWAL = timedelta(days=10)
"""PVE renews its certificates two weeks before their end."""
UNAUTHORIZED = 401

REFUSED = (
    "PVE refuses the API token: its secret is wrong, or the token or its user is disabled,"
    " expired or deleted"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """What one endpoint has answered. ``version`` is None if there was an ``error``."""

    endpoint: Address
    version: tuple[int, int, int] | None = None
    error: PortError | None = None
    expires_at: datetime | None = None

    @property
    def is_refused(self) -> bool:
        """Return whether PVE has refused the API token."""
        return self.error is not None and self.error.status == UNAUTHORIZED


@dataclass(frozen=True, slots=True, kw_only=True)
class Connection:
    """The answers of all endpoints, and the results of the checks."""

    answers: tuple[Answer, ...]
    results: tuple[CheckResult, ...]

    @property
    def version(self) -> tuple[int, int, int] | None:
        """Return the oldest version of the nodes that answered, None if none did."""
        return min((answer.version for answer in self.answers if answer.version), default=None)


async def check(settings: ApiSettings) -> Connection:
    """Ask all endpoints at the same time, and return the results."""
    clock = ClusterClock(SystemClock())
    answers = await asyncio.gather(
        *(ask(settings, endpoint, clock) for endpoint in settings.endpoints)
    )
    found = Connection(answers=tuple(answers), results=())
    results = [_result(answer, is_usable=found.version is not None) for answer in answers]
    if found.version is not None:
        results += _clock_results(clock)
        results += _version_results(answers)
    return Connection(answers=found.answers, results=tuple(results))


async def ask(settings: ApiSettings, endpoint: Address, clock: ClusterClock) -> Answer:
    """Return the answer of one endpoint to a request with the API token."""
    only = settings.model_copy(update={"endpoints": (endpoint,), "timeout": TIMEOUT})
    try:
        api = ProxmoxerApi(only)
    except OSError as error:
        message = f"api.ca_file {settings.ca_file}: {error.strerror or error}"
        return Answer(endpoint=endpoint, error=PortError(ErrorKind.INVALID, message))
    api.on_date = clock.note
    try:
        async with asyncio.timeout(TIMEOUT.total_seconds()):
            found = parse.parse_version(await api.call(read_calls.version()))
    except PortError as error:
        return Answer(endpoint=endpoint, error=error)
    except TimeoutError:
        silent = PortError(ErrorKind.TRANSIENT, f"{endpoint.authority}: no answer in time")
        return Answer(endpoint=endpoint, error=silent)
    finally:
        api.close()
    if isinstance(found, Unknown):
        return Answer(endpoint=endpoint, error=PortError(ErrorKind.INVALID, found.reason))
    return Answer(endpoint=endpoint, version=found.value, expires_at=await _expiry(endpoint))


async def _expiry(endpoint: Address) -> datetime | None:
    try:
        return (await asyncio.to_thread(certificate.fetch, endpoint)).expires_at
    except (OSError, ValueError):
        return None


def _result(answer: Answer, *, is_usable: bool) -> CheckResult:
    """Return the result for one endpoint. If another one answers, a problem is only a warning."""
    if answer.error is None:
        return _certificate_result(answer)
    if answer.is_refused:
        return failure(
            f"{answer.endpoint.url}: {REFUSED}",
            f"Create a new token and store its secret: qlop setup {answer.endpoint.host}",
        )
    report = warning if is_usable else failure
    return report(
        f"{answer.endpoint.url} can't be used: {answer.error}",
        "qlop uses the other endpoints meanwhile."
        if is_usable
        else "Check api.endpoints in the settings, the network, and that pveproxy runs on the node."
        + port_hint(answer.endpoint),
    )


def port_hint(endpoint: Address) -> str:
    """Return a sentence for an endpoint that does not answer on the default port, else nothing."""
    if endpoint.port != DEFAULT_API_PORT:
        return ""
    proxy = endpoint.model_copy(update={"port": 443})
    return (
        f" Without a port, qlop uses {DEFAULT_API_PORT}. For a reverse proxy, write {proxy.url}."
    )


def _certificate_result(answer: Answer) -> CheckResult:
    version = ".".join(map(str, answer.version or ()))
    if answer.expires_at is None:
        return passed(f"{answer.endpoint.url} answers: PVE {version}")
    text = f"{answer.endpoint.url} answers: PVE {version}, certificate valid until"
    text = f"{text} {utc_text(answer.expires_at)}"
    if answer.expires_at - datetime.now(UTC) < RENEWAL:
        return warning(text, "Renew it on that node: pvecm updatecerts --force")
    return passed(text)


def _clock_results(clock: ClusterClock) -> list[CheckResult]:
    findings = clock.findings()
    if findings:
        return [warning(finding.message, finding.hint) for finding in findings]
    return [passed("The clocks of this machine and of the cluster agree.")]


def _version_results(answers: Sequence[Answer]) -> list[CheckResult]:
    found = sorted({answer.version for answer in answers if answer.version is not None})
    remarks = {remark: None for version in found if (remark := versions.remark_on(version))}
    if remarks:
        return [warning(f"{remark}.") for remark in remarks]
    return [passed("This version of qlop supports the version of PVE.")]
