"""What "Are we safe?" promises comes back from a dead node, and one command ends the incident."""

from dataclasses import replace

import pytest

from tests.inherited.site import part
from tests.laws.untidy import drawing, law
from tests.laws.untidy.drawing import USER, VICTIM, Layout

pytestmark = [pytest.mark.real, pytest.mark.slow(reason="runs a daemon")]

DAY_S = 86400


@pytest.mark.parametrize("number", range(4))
def test_drawn_site_keeps_its_promises_and_ends_as_before(tmp_path, pytestconfig, number):
    seed = int(pytestconfig.option.hypothesis_seed)

    result = law.play(tmp_path, drawing.draw(seed, number))

    assert result.faults == [], result.text()


def test_return_of_a_node_with_nine_guests_takes_three_steps_at_most(tmp_path):
    """Five guests need their backups, one its replica, and PVE HA takes one. Two are unmanaged."""
    managed = ["erp-db", "lis", "billing", "pharmacy", "zabbix", "intranet", "wiki"]
    unmanaged = ["mail", "helpdesk"]
    guests = []
    for guest in part().guests:
        node = "pve2" if guest.node == VICTIM else guest.node
        if drawing.name_of(guest) in managed + unmanaged:
            node = VICTIM
        guests.append(replace(guest, node=node))
    rule = "--rule erp --type node-affinity --resources vm:103 --nodes pve2,pve3 --strict 1"
    layout = Layout(
        spec=replace(part(), guests=tuple(guests)),
        by_root=[
            f"pvesh create /cluster/ha/rules {rule}",
            f"pveum acl modify /vms/108 --users {USER} --roles PVEVMUser",
        ],
        unmanaged=unmanaged,
        away_s=2 * DAY_S,
    )

    result = law.play(tmp_path, layout)

    print(result.text(), dict(result.counts), sep="\n")  # noqa: T201 - for `pytest -s`
    assert result.faults == []
    assert result.counts["promised"] == len(managed)
    assert result.counts["back with a flag, or by hand"] == len(unmanaged)
    assert result.counts["steps of the return"] <= 3
