"""Of two guests that must be apart, qlop moves the one whose users notice less."""

import pytest

from tests.inherited.site import adopted

pytestmark = [pytest.mark.real, pytest.mark.slow]  # Each runs a daemon in virtual time.


def moves(site, name):
    return [task for task in site.tasks(name) if "migrate" in task.type]


@pytest.mark.parametrize(
    ("moved", "stays"),
    [
        pytest.param("intranet", "proxy", id="vm-before-container"),
        pytest.param("old-his", "print", id="stopped-before-container"),
        pytest.param("test", "zabbix", id="stopped-before-running-vm"),
        pytest.param("intranet", "erp-app", id="later-name-of-equal-guests"),
    ],
)
def test_guest_with_less_impact_moves_alone(tmp_path, moved, stays):
    with adopted(tmp_path, moved, stays) as site:
        home = site.guest(stays).node
        assert site.guest(moved).node == home

        site.add(stays, f"placement: {{apartFrom: [{moved}]}}")
        site.sleep_through(1800)

        assert site.guest(moved).node != home
        assert len(moves(site, moved)) == 1
        assert (site.guest(stays).node, site.tasks(stays)) == (home, [])
        assert not site.told("qlop approve")


@pytest.mark.parametrize(
    "tie", ["placement: {nodes: [pve2]}", "changes: {fields: {placement: ignore}}"]
)
def test_container_moves_if_the_vm_has_to_stay(tmp_path, tie):
    with adopted(tmp_path, "intranet", "proxy") as site:
        site.add("intranet", tie)
        site.add("proxy", "placement: {apartFrom: [intranet]}")

        site.type("qlop approve proxy")
        site.sleep_through(600)

        assert site.guest("proxy").node != site.guest("intranet").node
        assert site.tasks("intranet") == []
