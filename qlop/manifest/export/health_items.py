"""Write health checks as items of ``health``, each on one line."""

from collections.abc import Iterable, Mapping
from typing import cast

from qlop.manifest.export.text import OneLine
from qlop.manifest.yaml.positions import Yaml
from qlop.model import units
from qlop.model.guest.health import HttpCheck, NetworkCheck, ProtocolCheck, TcpCheck
from qlop.model.guest.protocols import PROTOCOLS


def item_of(check: NetworkCheck, *, report_only: bool = False) -> OneLine:
    """Return a check as people write it, without the values that are defaults."""
    default = TcpCheck(port=check.port)
    common = _differing(
        card=(check.card, default.card),
        interval=(units.format_span(check.interval), units.format_span(default.interval)),
        timeout=(units.format_span(check.timeout), units.format_span(default.timeout)),
        failures=(check.failures, default.failures),
        successes=(check.successes, default.successes),
        startPeriod=(
            units.format_span(check.start_period),
            units.format_span(default.start_period),
        ),
        reportOnly=(report_only, False),
    )
    match check:
        case ProtocolCheck():
            return OneLine(protocol=_protocol(check), **common)
        case HttpCheck():
            return OneLine(http=_http(check), **common)
        case _:
            return OneLine(tcp={"port": check.port}, **common)


def on_one_line(items: Iterable[Mapping[str, object]]) -> list[Yaml]:
    """Return items that have come from ``item_of``, perhaps by way of JSON."""
    return [OneLine(cast("Mapping[str, Yaml]", item)) for item in items]


def _protocol(check: ProtocolCheck) -> Yaml:
    details = _differing(
        port=(check.port, PROTOCOLS[check.protocol].port),
        host=(check.host, ""),
        verify=(check.verify, True),
    )
    return {"name": check.protocol.value, **details} if details else check.protocol.value


def _http(check: HttpCheck) -> Yaml:
    default = HttpCheck(port=check.port)
    headers: Yaml = [{"name": name, "value": str(value)} for name, value in check.headers]
    details = _differing(
        scheme=(check.scheme, default.scheme),
        path=(check.path, default.path),
        status=(_statuses(check), _statuses(default)),
        host=(check.host, default.host),
        verify=(check.verify, default.verify),
        contains=(check.contains, default.contains),
        headers=(headers, []),
    )
    return {"port": check.port, **details}


def _statuses(check: HttpCheck) -> Yaml:
    return check.lowest if check.lowest == check.highest else f"{check.lowest}-{check.highest}"


def _differing(**pairs: tuple[Yaml, Yaml]) -> dict[str, Yaml]:
    """Return the values that are not their default."""
    return {key: value for key, (value, default) in pairs.items() if value != default}
