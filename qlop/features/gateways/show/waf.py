"""Show which rules of the web application firewalls have matched."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from qlop.features.gateways.show.gateways import summary_document, summary_row
from qlop.model.features.gateways import Cause, GatewayStatus, attack_of
from qlop.model.local_time import local_text
from qlop.text.json_value import Plain, json_value
from qlop.text.line import Line, Span, Tone, line, table


def waf_lines(gateways: Sequence[GatewayStatus], zone: str) -> Iterator[Line]:
    """Yield the state of each guest, and one table for all of them."""
    if not gateways:
        yield line("No service has a web application firewall. Add `waf: report` to `publish`.")
        return
    yield from table(map(summary_row, gateways))
    yield line()
    rows = [
        (
            one.service,
            one.count,
            one.rule,
            attack_of(one.rule),
            one.path,
            one.field,
            local_text(one.at, zone),
        )
        for one in _causes(gateways)
    ]
    if not rows:
        is_known = all(one.is_working for one in gateways)
        yield line("No findings." if is_known else "The findings are unknown.")
        return
    head = ("SERVICE", "REQUESTS", "RULE", "DETECTS", "PATH", "FIELD", "LAST")
    cells = (tuple(Span(str(value)) for value in row) for row in rows)
    yield from table([tuple(Span(text, Tone.DIM) for text in head), *cells])
    yield line()
    yield line("If a row is a false alarm, add its rule, path and field to `waf.exceptions`.")


def waf_document(gateways: Sequence[GatewayStatus]) -> Plain:
    """Return the same for JSON."""
    return {
        "guests": [*map(summary_document, gateways)],
        "findings": json_value(_causes(gateways)),
    }


def _causes(gateways: Sequence[GatewayStatus]) -> tuple[Cause, ...]:
    """Count each cause over all guests. Return the most frequent one first."""
    sums: dict[object, Cause] = {}
    for gateway in gateways:
        causes = gateway.report.causes if gateway.report is not None else ()
        for one in (cause for cause in causes if cause.service in gateway.modes):
            key = one.service, one.rule, one.path, one.field
            other = sums.get(key, replace(one, count=0))
            sums[key] = replace(one, count=one.count + other.count, at=max(one.at, other.at))
    return tuple(sorted(sums.values(), key=lambda one: (one.service, -one.count, one.rule)))
