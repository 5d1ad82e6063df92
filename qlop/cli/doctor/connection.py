"""Check the connection to each endpoint: name, port, certificate, API token, clock and version."""

import asyncio
from collections.abc import Sequence
from datetime import UTC, datetime

from qlop.adapters.pve import versions
from qlop.adapters.settings.connections import ApiSettings
from qlop.adapters.settings.values import DEFAULT_API_PORT, Address
from qlop.model.messages.check_result import CheckResult, failure, passed, warning
from qlop.model.times.local_time import utc_text
from qlop.model.value_class import value_class
from qlop.reporting.telemetry.clock import SystemClock
from qlop.upkeep.cluster_clock import ClusterClock
from qlop.upkeep.early_warnings import endpoints
from qlop.upkeep.early_warnings.endpoints import Answer


@value_class
class Connection:
    """The answers of all endpoints, and the results of the checks."""

    answers: tuple[Answer, ...]
    results: tuple[CheckResult, ...]

    @property
    def version(self) -> tuple[int, int, int] | None:
        """Return the oldest version of the nodes that answered, None if none did."""
        return min((answer.version for answer in self.answers if answer.version), default=None)

    def only_usable(self, settings: ApiSettings) -> ApiSettings:
        """Return the settings with only the endpoints that have answered."""
        usable = tuple(answer.endpoint for answer in self.answers if answer.version is not None)
        return settings.model_copy(update={"endpoints": usable})


async def check(settings: ApiSettings) -> Connection:
    """Ask all endpoints at the same time, and return the results."""
    clock = ClusterClock(SystemClock())
    answers = await asyncio.gather(
        *(endpoints.ask(settings, endpoint, clock) for endpoint in settings.endpoints)
    )
    found = Connection(answers=tuple(answers), results=())
    results = [
        _result(answer, settings, is_usable=found.version is not None) for answer in answers
    ]
    if found.version is not None:
        results += _clock_results(clock)
        results += _version_results(answers)
    return Connection(answers=found.answers, results=tuple(results))


def _result(answer: Answer, settings: ApiSettings, *, is_usable: bool) -> CheckResult:
    """Return the result for one endpoint. If another one answers, a problem is only a warning."""
    report = warning if is_usable and not answer.is_refused else failure
    if found := endpoints.warnings(answer, settings, datetime.now(UTC)):
        return report(found[0].message, found[0].hint)
    if answer.error is None and settings.addresses.is_unresolved(answer.endpoint.host):
        return warning(
            f"The name of {answer.endpoint.url} can't be resolved. qlop uses its last address.",
            "Check the name server, and its record of this name.",
        )
    if answer.error is None:
        return _certificate_result(answer, is_pinned=bool(settings.fingerprints))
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


def _certificate_result(answer: Answer, *, is_pinned: bool) -> CheckResult:
    version = ".".join(map(str, answer.version or ()))
    if answer.certificate is None:
        return passed(f"{answer.endpoint.url} answers: PVE {version}")
    certificate = "pinned certificate" if is_pinned else "certificate"
    text = f"{answer.endpoint.url} answers: PVE {version}, {certificate}"
    first = answer.ending_ca or answer.certificate
    return passed(f"{text} valid until {utc_text(first.expires_at)}")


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
