"""`qlop failback` keeps old disks for a silent guest agent only if that agent has answered before."""

from dataclasses import replace
from uuid import UUID

import pytest

from tests.inherited.site import adopted, part, watched
from tests.inherited.test_failback import (
    FAILBACK,
    back_up,
    flat,
    lose_node,
    pasted,
    restore_by_hand,
    volumes,
)
from tests.inherited.test_failback import guests as places

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.timeout(300)]  # Each has a daemon.

IN_SCRIPT = f"{FAILBACK} --yes --free-old-disks --allow-restarts"


def replace_after_node_death(site):
    """Return the VMID of the guest that runs in place of guest 104."""
    lose_node(site)
    if site.is_watched:
        restore_by_hand(site)
    site.do("node pve2 up", wait_s=120)
    back_up(site)
    return max(site.cluster.world.guests)


def assert_old_guest_is_kept(site, vmid):
    said = flat(site.type(f"{IN_SCRIPT} --no-wait", terminal=False))
    assert site.exit_code == 3
    assert f"`--works {vmid}`" in said
    assert "qm destroy" not in said


@pytest.mark.parametrize("enter", [watched, adopted])
def test_guest_whose_agent_was_never_installed_comes_home(tmp_path, enter):
    spec = part("erp-app")
    spec = replace(spec, guests=[replace(guest, os="plain") for guest in spec.guests])
    with enter(tmp_path, spec=spec) as site:
        replace_after_node_death(site)

        said = site.type(f"{IN_SCRIPT} --no-wait", terminal=False)
        assert site.exit_code == 0, said
        assert pasted(site, said).status == 0
        site.type(IN_SCRIPT, terminal=False)

        assert site.exit_code == 0
        assert places(site) == [("erp-app", "pve2", True)]
        assert volumes(site, 104) == []


@pytest.mark.parametrize("has_new_uuid", [False, True])
def test_hung_successor_keeps_the_disks_of_a_guest_that_answered(tmp_path, has_new_uuid):
    with watched(tmp_path, "erp-app") as site:
        lose_node(site)
        site.stop_daemon()  # Only the command sees the successor.
        restore_by_hand(site)
        if has_new_uuid:
            site.cluster.world.guests[130].config["smbios1"] = f"uuid={UUID(int=130)}"
        site.do("guest 130 hang")
        site.do("node pve2 up", wait_s=120)
        back_up(site)

        assert_old_guest_is_kept(site, 130)


def test_damaged_memory_of_the_agents_frees_nothing(tmp_path):
    with adopted(tmp_path, "erp-app") as site:
        vmid = replace_after_node_death(site)
        site.do(f"guest {vmid} hang")
        site.stop_daemon()
        (file,) = site.root.rglob("guests.json")
        file.write_text("{")

        assert_old_guest_is_kept(site, vmid)
