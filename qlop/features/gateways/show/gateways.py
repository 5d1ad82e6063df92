"""Show VPN gateways and web application firewalls in the status."""

from collections.abc import Iterator
from datetime import datetime

from qlop.model.features.gateways import GatewayKind, GatewayStatus
from qlop.model.finding import Finding, titled_warning
from qlop.model.status import Status
from qlop.model.text import names_text
from qlop.model.units import counted
from qlop.text.json_value import Document
from qlop.text.line import Span, Tone

FAILING, UNWANTED_PEER = "gateway-failing", "vpn-peer-not-removed"


def findings_of(gateway: GatewayStatus, now: datetime) -> Iterator[Finding]:
    """Yield the warnings about a gateway."""
    if gateway.problem:
        yield titled_warning(
            FAILING,
            title=f"The {gateway.kind.name} in guest {gateway.guest} has a problem",
            detail=gateway.problem,
            hint=f"If the guest runs, see `journalctl -u qlop-{gateway.kind.value}` in it.",
        )
    if names := [peer.name for peer in gateway.unwanted_peers(now)]:
        yield titled_warning(
            UNWANTED_PEER,
            title=f"Removed or expired peers still have access to {gateway.guest}",
            detail=names_text(names),
            hint=f"If this lasts longer than a minute, run `qlop explain {gateway.guest}`.",
        )


def summary_rows(status: Status) -> list[tuple[Span, ...]]:
    """Return one row for each gateway."""
    return [summary_row(one) for one in status.gateways]


def summary_row(gateway: GatewayStatus) -> tuple[Span, ...]:
    """Return the guest, the kind and the state of a gateway."""
    return Span(gateway.guest), Span(gateway.kind.name), _state(gateway)


def summary_document(gateway: GatewayStatus) -> Document:
    """Return the same for JSON."""
    return {
        "guest": gateway.guest,
        "kind": gateway.kind.value,
        "working": gateway.is_working,
        "state": _state(gateway).text,
    }


def _state(gateway: GatewayStatus) -> Span:
    report = gateway.report
    if gateway.problem:
        return Span(gateway.problem, Tone.BAD)
    if report is None:
        return Span("no report yet", Tone.WARN)
    if report.is_waiting:
        return Span(
            "accepts no peers until qlop confirms its peers, for at most 6 minutes", Tone.WARN
        )
    if gateway.kind is GatewayKind.VPN:
        number = sum(peer.has_access for peer in report.peers)
        return Span(f"{counted(number, 'peer')} with access", Tone.GOOD)
    modes = {name: report.modes.get(name, "not protected") for name in gateway.modes}
    text = ", ".join(f"{name}: {mode}" for name, mode in modes.items())
    return Span(text, Tone.GOOD if modes == gateway.modes else Tone.WARN)
