"""Rules and probes get the right addresses."""

from pathlib import Path

import pytest

from qlop.features.firewall.plan import probe_paths
from qlop.model.guest.guest import Power
from qlop.model.ids import ServiceName
from qlop.rules.builder.plan_builder import PlanBuilder
from tests import builders as b
from tests.features.balancer.manifests import desired

WEB = ServiceName("web")
VPN = Path(__file__).parents[2] / "scenarios/vpn-peer-removed/desired/vpn.yaml"


@pytest.mark.parametrize(
    ("nat", "addresses"),
    [("true", ("10.0.20.5/32",)), ("false", ("10.0.20.5/32", "10.0.90.0/24"))],
)
def test_vpn_stands_for_its_gateway_and_without_nat_for_its_peers(
    nat: str, addresses: tuple[str, ...]
) -> None:
    site = desired(
        ("  publish:", "  allowFrom: [vpn]\n  publish:"),
        ("  guest:", "  guest:\n    allowFrom: []"),
        more=VPN.read_text().replace("  guest:", f"  nat: {nat}\n  guest:\n    allowFrom: []"),
    )
    allowed = {
        (str(name), one.title): one.addresses
        for name, service in site.services.items()
        if service.access
        for one in service.access.allowed
    }

    assert allowed["web", "vpn"] == allowed["lb", "vpn to 80/tcp"] == addresses
    assert [title for name, title in allowed if name == "vpn"] == ["internet to 51820/udp"]


@pytest.mark.parametrize(
    ("access", "power", "targets"),
    [
        ("mode: report", Power.RUNNING, []),
        ("probeAddresses: [10.0.5.1, 10.0.5.2]", Power.RUNNING, ["10.0.5.1", "10.0.5.2"]),
        ("probeAddresses: [10.0.5.1]", Power.STOPPED, []),
    ],
)
def test_probe_addresses_are_tried_while_a_guest_runs(
    access: str, power: Power, targets: list[str]
) -> None:
    site = desired(("  publish:", f"  allowFrom: []\n  access: {{{access}}}\n  # publish:"))
    declared = site.services[WEB].access
    wanted = b.desired(b.desired_guest(WEB))
    builder = PlanBuilder(
        b.plan_input(
            wanted, b.observed(b.guest(b.WEB_VMID, config=b.config(b.mark()), power=power))
        )
    )
    assert declared is not None

    paths, _ = probe_paths.choose(builder, wanted.services[WEB], declared)

    assert [path.address for path in paths] == targets
