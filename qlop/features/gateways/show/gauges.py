"""Gauges of VPN gateways and web application firewalls. They contain no names of peers."""

from qlop.model.observed.gateway import GatewayKind, GatewayStatus
from qlop.model.status import Status
from qlop.text.gauge import Series, StatusGauge, timestamp


def _vpns(status: Status) -> list[GatewayStatus]:
    return [one for one in status.gateways if one.kind is GatewayKind.VPN and one.report]


def _last_findings(status: Status) -> Series:
    for one in status.gateways:
        if one.report is not None:
            for name in one.modes:
                times = (cause.at for cause in one.report.causes if cause.service == name)
                yield (one.guest, name), timestamp(max(times, default=None))


GAUGES = (
    StatusGauge(
        "gateway_working",
        "1 if the VPN or WAF in a guest reports that it works. No series before its first report.",
        ("guest", "kind"),
        lambda status: [((one.guest, one.kind.value), one.is_working) for one in status.gateways],
    ),
    StatusGauge(
        "vpn_peers",
        "Peers that have access to a VPN.",
        ("guest",),
        lambda status: [
            ((one.guest,), sum(peer.has_access for peer in one.seen_peers))
            for one in _vpns(status)
        ],
    ),
    StatusGauge(
        "vpn_unwanted_peers",
        "Removed or expired peers that still have access.",
        ("guest",),
        lambda status: [
            ((one.guest,), len(one.unwanted_peers(status.at))) for one in _vpns(status)
        ],
    ),
    StatusGauge(
        "waf_finding_timestamp_seconds",
        "Time of the last finding of the web application firewall for a service, 0 if there is none.",
        ("guest", "service"),
        _last_findings,
    ),
)
