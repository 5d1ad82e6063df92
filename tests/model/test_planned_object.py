"""The guests whose users a change of firewall rules may cut off."""

import pytest

from qlop.model.features.firewall import (
    AccessChange,
    FirewallQuestion,
    GroupContent,
    GuestEdit,
    GuestFirewall,
    ServiceFirewall,
    Version,
)
from qlop.model.guest.guest import GuestKind, GuestPlace, Power
from qlop.model.guest.impact import Impact
from qlop.model.plan.plan import PlannedObject
from qlop.model.reading import NOT_READ
from tests import builders as b

EDITED, IN_GROUP, ONLY_MARKED, DELETED = 101, 102, 103, 104
NEW_RULES = GroupContent(version=Version(), rules=(), sets={})
OBSERVED = b.observed(
    b.guest(EDITED),
    b.guest(IN_GROUP, config=NOT_READ),
    b.guest(ONLY_MARKED),
    b.guest(105, power=Power.STOPPED),
    b.guest(106, config=b.config(b.mark("mail", vmid=106))),
)


@pytest.mark.parametrize(
    ("content", "impact", "vmids"),
    [
        pytest.param(NEW_RULES, Impact.HOT, [], id="harmless"),
        pytest.param(None, Impact.DISCONNECT, [EDITED], id="one-guest"),
        pytest.param(NEW_RULES, Impact.DISCONNECT, [EDITED, IN_GROUP, ONLY_MARKED], id="group"),
    ],
)
def test_new_rules_reach_each_running_guest_of_the_service(content, impact, vmids):
    place = GuestPlace(vmid=EDITED, kind=GuestKind.VM, node=b.PVE1)
    firewalls = {IN_GROUP: GuestFirewall(), DELETED: GuestFirewall()}
    change = AccessChange(
        question=FirewallQuestion(service=b.WEB),
        found=ServiceFirewall(is_cluster_on=True, guests=firewalls),
        mark="",
        content=content,
        guests=(GuestEdit(place=place, mark=None, hardware_id=""),),
    )
    planned = PlannedObject(
        id="a", action=None, reason="", found=None, access=change, impact=impact
    )

    assert [guest.vmid for guest in planned.disconnected(OBSERVED)] == vmids
