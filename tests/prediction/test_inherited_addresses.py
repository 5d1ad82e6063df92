"""A plan warns if a clone would share the fixed address of its template with another guest."""

from dataclasses import replace

import pytest

from qlop.model.desired.state import DesiredNic
from qlop.model.guest.guest import GuestKind
from qlop.model.reading import Known
from qlop.prediction import manifest_warnings
from tests import builders as b
from tests.cycle.planner import planning

CT = GuestKind.CONTAINER
CONFIG = b.config(disks=[b.disk("rootfs")], nics=[b.container_nic(ip="10.0.0.9/24")])
TEMPLATE = replace(b.template(), kind=CT, config=Known(CONFIG))
OTHER = b.guest(200, kind=CT, name="printer", config=CONFIG)


def card(address: str) -> dict[str, object]:
    return {
        "nics": (DesiredNic(slot="net0", mac=None, properties={"bridge": "vmbr0", "ip": address}),)
    }


@pytest.mark.parametrize(
    ("replicas", "declared", "others", "who"),
    [
        pytest.param(1, {}, (), "", id="only-clone"),
        pytest.param(2, {}, (), "web-1 and web-2", id="replicas"),
        pytest.param(1, {}, (OTHER,), "printer (200) and web-1", id="existing-guest"),
        pytest.param(2, card("dhcp"), (), "", id="own-address"),
        pytest.param(1, card("10.0.0.9/24"), (OTHER,), "", id="declared-address-is-held-instead"),
        pytest.param(2, {"networks_declared": True}, (), "", id="card-is-removed"),
    ],
)
def test_warning_names_the_guests_with_the_address(replicas, declared, others, who):
    clones = [
        b.desired_guest(index=index, name=f"web-{index}", kind=CT, **declared)
        for index in range(1, replicas + 1)
    ]
    have = b.observed(TEMPLATE, *others, with_template=False)
    source = planning.source_of(b.desired(*clones), have)

    findings = manifest_warnings.findings(source, planning.audited(source), ())

    assert "".join(found.text.partition(" would have")[0] for found in findings) == who
